//! The claims of a busy worker.

use stint_core::{
    ActionOffer, ClaimScope, Command, Epoch, Event, Exemption, JobSpec, NewJob, Registration,
};

use super::cluster::{Cluster, exit, new_job, registration, worker};

/// Returns a cluster whose queue has one job for each letter, which names its action.
fn with_queue(letters: &str) -> Cluster {
    let mut cluster = Cluster::default();
    let actions = ["a", "b", "c"].map(|name| (name.into(), ActionOffer::default())).into();
    cluster.ok(Command::Register(Registration { actions, ..registration(1) }));
    cluster.ok(Command::Confirm { worker: worker(1), epoch: Epoch(1) });
    for (number, letter) in (1..).zip(letters.chars()) {
        cluster.submit(NewJob { spec: JobSpec::of(letter.to_string()), ..new_job(number) });
    }
    cluster
}

fn claim_exempt(cluster: &mut Cluster, first_runs_max: u32) -> String {
    let exemption = Exemption { max: 100, first_runs_max };
    let (_, events) = cluster.ok(Command::Claim {
        worker: worker(1),
        epoch: Epoch(1),
        scope: ClaimScope::Exempt(exemption),
    });
    cluster.check();
    events.iter().filter_map(Event::job).map(|job| job.spec.action.as_str()).collect()
}

fn run_first(cluster: &mut Cluster, ms: u64, code: i32) {
    let job = cluster.claim(1).remove(0);
    cluster.now_ms += ms;
    cluster.finish(&job, exit(code));
}

#[test]
fn only_the_first_run_of_an_action_is_exempt() {
    let mut cluster = with_queue("aaabbcc");
    cluster.claim(1);
    assert_eq!([0, 1, 9, 9].map(|max| claim_exempt(&mut cluster, max)), ["", "b", "c", ""]);
}

#[test]
fn short_jobs_pass_long_ones() {
    for (ms, code, expected) in [(10_000, 0, "aaaa"), (10_001, 0, ""), (1, 1, "")] {
        let mut cluster = with_queue("abbbaaaaaa");
        run_first(&mut cluster, ms, code);
        cluster.claim(1);
        assert_eq!(claim_exempt(&mut cluster, 0), expected, "{ms} ms, code {code}");
        assert_eq!(claim_exempt(&mut cluster, 0), "");
    }
}

#[test]
fn a_backlog_of_one_short_action_is_not_exempt() {
    let mut cluster = with_queue("aaaaaa");
    run_first(&mut cluster, 1, 0);
    assert_eq!([9, 9].map(|max| claim_exempt(&mut cluster, max)), ["a", ""]);
}

#[test]
fn an_action_is_long_once_a_run_takes_long() {
    let mut cluster = with_queue("abaaa");
    run_first(&mut cluster, 1, 0);
    cluster.claim(1);
    let long = cluster.claim(1).remove(0);
    cluster.now_ms += 10_001;
    assert_eq!(claim_exempt(&mut cluster, 0), "");
    cluster.finish(&long, exit(0));
    assert_eq!(claim_exempt(&mut cluster, 0), "");
}
