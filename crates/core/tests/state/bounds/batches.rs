//! A batch has the same effect as its submissions in order, or no effect at all.

use stint_core::{Accepted, Command, NewJob, Parent, Parts, Refusal, Reply, limits};
use stint_test_rng::Rng;

use super::cluster::{ACTION, Cluster, job, needing, new_job, number};
use super::fleet::placed;

#[test]
fn a_batch_equals_its_submissions_or_has_no_effect() {
    let mut refused = 0;
    for seed in 0..300 {
        let (mut cluster, mut rng) = (Cluster::fleet(&[]), Rng::new(seed));
        let mut draw = |_| {
            let n = rng.below(12);
            let mut new = placed(n, if rng.one_in(8) { "gpu" } else { "" }, None);
            new.policy.unique_key = (n > 7).then(|| (n % 2).to_string());
            new.retries = rng.one_in(30).then_some(u32::MAX);
            new
        };
        for n in 0..4 {
            cluster.apply(Command::Submit(draw(n)));
        }
        cluster.apply(Command::Cancel { job: job(1) });
        let (jobs, before): (Vec<_>, _) = ((0..8).map(draw).collect(), cluster.state.parts());
        let (mut single, mut events) =
            (Cluster { state: cluster.state.clone(), ..cluster }, Vec::new());
        let answers = jobs.iter().enumerate().map(|(index, new)| {
            let outcome = single.apply(Command::Submit(new.clone()));
            let reply =
                outcome.reply.map_err(|no| Refusal::InBatch { index, refusal: no.into() })?;
            let id = if let Reply::Submitted(job) = reply { job.id } else { new.id };
            events.extend_from_slice(&outcome.events);
            Ok(Accepted { id, is_new: !outcome.events.is_empty() })
        });
        let reply = answers.collect::<Result<_, _>>().map(Reply::SubmittedAll);
        refused += usize::from(reply.is_err());
        let (parts, events) =
            if reply.is_ok() { (single.state.parts(), events) } else { (before, vec![]) };
        let outcome = cluster.apply(Command::SubmitAll(jobs));
        assert_eq!((outcome.reply, outcome.events), (reply, events), "seed {seed}");
        assert_eq!(
            Parts { sequence: parts.sequence, ..cluster.state.parts() },
            parts,
            "seed {seed}"
        );
    }
    assert!((50..250).contains(&refused), "{refused} were refused");
}

#[test]
fn a_batch_counts_against_limits_as_a_whole() {
    let mut cluster = Cluster::with_worker(&[]);
    cluster.submit(new_job(0));
    let parent = Some(Parent { job: job(0), lease: cluster.claim(1)[0].lease().unwrap() });
    let all = || 1..=number(limits::BATCH_MAX);
    let (shapes, limit) = (limits::SHAPES_PER_ACTION_MAX, limits::DESCENDANTS_MAX);
    for (jobs, index, refusal) in [
        (
            all().map(|n| needing(n, &[("cpu", n)])).collect(),
            shapes - 1,
            Refusal::TooManyShapes { action: ACTION.into(), limit: shapes },
        ),
        (
            all().map(|n| NewJob { parent, ..new_job(n) }).collect(),
            limit,
            Refusal::TooManyChildren { root: job(0), limit },
        ),
    ] {
        let reply = cluster.apply(Command::SubmitAll(jobs)).reply;
        assert_eq!(reply, Err(Refusal::InBatch { index, refusal: refusal.into() }));
    }
    cluster.assert_over_limit("batch", Command::SubmitAll(all().chain([0]).map(new_job).collect()));
    cluster.ok(Command::SubmitAll(all().map(new_job).collect()));
    assert_eq!(cluster.state.due_count_of(ACTION), limits::BATCH_MAX);
    cluster.check();
}
