//! Work that outlasts its tries: current defaults, moving a waiting job, and dependants of a failure.

use std::sync::Arc;

use stint_core::{
    ActionOffer, After, Command, Epoch, Event, Job, JobId, JobOptions, JobSpec, Level, NewJob,
    Offer, Policy, Predecessor, Refusal, Span, Start, Timeout, Timestamp, When, limits,
};

use super::cluster::{ACTION, Cluster, amounts, exit, job, new_job, number, worker};

const HOUR_MS: u64 = 3_600_000;

fn options(deadline: &str, retries: u32, slots: u64) -> JobOptions {
    JobOptions {
        deadline: Timeout::parse(deadline).expect("a duration"),
        retries: Some(retries).filter(|it| *it > 0),
        capacity_map: Some(amounts(&[("slots", slots)])),
        stop_timeout: None,
    }
}

impl Cluster {
    fn offer_defaults(&mut self, defaults: JobOptions) {
        self.ok(Command::Offer(Box::new(Offer {
            worker: worker(1),
            epoch: Epoch(1),
            number: self.state.sequence(),
            capacity: amounts(&[("slots", 2)]),
            actions: [(ACTION.into(), ActionOffer { defaults, ..ActionOffer::default() })].into(),
            declared: None,
            profile: None,
        })));
    }

    fn options_of(&self, id: JobId) -> JobOptions {
        let job = self.state.job(id).expect("an unfinished job");
        job.spec.options(Some(job.retries_total).filter(|it| *it > 0))
    }

    /// Fails the next job, and returns its final record.
    fn fail_next(&mut self) -> Arc<Job> {
        let run = self.claim(1).remove(0);
        let ended = |event| if let Event::Ended(job) = event { Some(job) } else { None };
        self.finish(&run, exit(1)).into_iter().find_map(ended).expect("the job has ended")
    }

    fn retry_by_hand(&mut self, failed: &Job, id: JobId) -> Arc<Job> {
        self.submit(self.state.retry_of(failed, id, self.state.sequence(), self.state.now()))
    }

    fn in_an_hour(&self, new: NewJob) -> NewJob {
        NewJob { scheduled_at: Some(Timestamp::from_ms(self.now_ms + HOUR_MS)), ..new }
    }
}

fn after(number: u64, predecessors: &[u64]) -> NewJob {
    let jobs = predecessors.iter().map(|it| Predecessor { job: job(*it), conclusion: None });
    let after = After { jobs: jobs.collect(), when: When::Success };
    NewJob { start: Some(Box::new(Start::After(after))), ..new_job(number) }
}

fn keyed(number: u64) -> NewJob {
    let policy = Policy { unique_key: Some("row".to_owned()), ..Policy::default() };
    NewJob { policy, ..new_job(number) }
}

#[test]
fn each_kind_of_try_takes_the_current_defaults() {
    let mut cluster = Cluster::with_worker(&[]);
    cluster.offer_defaults(options("1s", 0, 1));
    cluster.submit(new_job(1));
    let failed = cluster.fail_next();
    cluster.offer_defaults(options("2s", 1, 1));
    cluster.submit(new_job(2));
    let running = cluster.claim(1).remove(0);
    cluster.submit(new_job(3));
    let spec = JobSpec { deadline: options("2s", 0, 1).deadline, ..JobSpec::of(ACTION) };
    cluster.submit(NewJob { spec, retries: Some(0), ..new_job(4) });

    let new = options("10m", 3, 2);
    cluster.offer_defaults(new.clone());
    assert_eq!(cluster.options_of(job(2)), options("2s", 1, 1), "a running job");
    assert_eq!(cluster.options_of(job(3)), new, "a waiting job");
    assert_eq!(cluster.options_of(job(4)), options("2s", 0, 2), "a job with its own options");
    cluster.finish(&running, exit(1));
    let retry = cluster.state.jobs().find(|it| it.retry_from == job(2)).expect("a retry");
    assert_eq!((cluster.options_of(retry.id), retry.retries_left), (new.clone(), 2));
    cluster.retry_by_hand(&failed, job(5));
    assert_eq!(cluster.options_of(job(5)), new, "a manual retry");
    cluster.check();
}

#[test]
fn a_long_queue_takes_new_defaults_over_several_entries() {
    let mut cluster = Cluster::with_worker(&[]);
    cluster.offer_defaults(options("1s", 0, 3));
    let last = number(2 * limits::REFRESHED_PER_ENTRY_MAX + 1);
    cluster.ok(Command::SubmitAll((1..=last).rev().map(new_job).collect()));
    assert!(cluster.claim(1).is_empty());
    cluster.offer_defaults(options("1s", 0, 1));
    cluster.check();
    for _ in 0..2 {
        assert_eq!(cluster.options_of(job(last)), options("1s", 0, 3));
        assert_eq!(cluster.state.next_deadline(), Some(cluster.state.now()));
        cluster.ok(Command::Tick);
    }
    assert_eq!(cluster.claim(1)[0].id, job(last));
    assert_eq!(cluster.state.next_deadline(), None);
}

#[test]
fn a_retry_from_level_nine_follows_the_defaults() {
    let mut cluster = Cluster::at_level(Level::new(9), 1_000_000, &[]);
    cluster.offer_defaults(options("1s", 1, 1));
    let spec = JobSpec { capacity_map: Some(amounts(&[("slots", 2)])), ..JobSpec::of(ACTION) };
    cluster.submit(NewJob { spec, ..new_job(1) });
    let retry = cluster.fail_next().extra().retried_by.expect("a retry");
    cluster.ok(Command::RaiseLevel { to: Level::NEWEST });
    cluster.offer_defaults(options("10m", 2, 1));
    assert_eq!(cluster.options_of(retry), options("10m", 2, 2));
    cluster.check();
}

#[test]
fn a_moved_job_still_matches_its_submission() {
    let mut cluster = Cluster::with_worker(&[]);
    let new = cluster.in_an_hour(new_job(1));
    cluster.submit(new.clone());
    let now = Command::Update { job: job(1), parameters: None, at: None, delay: Some(Span::ZERO) };
    cluster.ok(now.clone());
    cluster.check();
    let run = cluster.claim(1).remove(0);
    assert_eq!(run.scheduled_at, cluster.state.now());
    assert!(run.matches_submission(&new));
    assert_eq!(cluster.apply(now).reply, Err(Refusal::NoSuchJob(job(1))));
}

#[test]
fn a_unique_key_only_brings_its_job_forward() {
    for submit in [Command::Submit, |new| Command::SubmitAll(vec![new])] {
        let mut cluster = Cluster::with_worker(&[]);
        cluster.submit(cluster.in_an_hour(keyed(1)));
        cluster.ok(submit(keyed(2)));
        cluster.ok(submit(cluster.in_an_hour(keyed(3))));
        cluster.check();
        assert!(cluster.claim(3).iter().map(|run| run.id).eq([job(1)]));
    }
}

#[test]
fn only_a_failure_leaves_its_dependants_undone() {
    let mut cluster = Cluster::with_worker(&[]);
    for new in [new_job(1), after(2, &[1]), after(3, &[2]), new_job(4), after(5, &[4])] {
        cluster.submit(new);
    }
    cluster.fail_next();
    cluster.ok(Command::Cancel { job: job(4) });
    assert!(cluster.state.undone_dependants(None).eq([(job(1), job(2)), (job(2), job(3))]));
    assert_eq!(cluster.state.unresolved_counts()[ACTION], 3);
    cluster.check();
}

#[test]
fn a_blocked_job_waits_for_a_manual_retry() {
    let mut cluster = Cluster::with_worker(&[]);
    for new in [new_job(1), new_job(2), after(3, &[1, 2])] {
        cluster.submit(new);
    }
    let failed = cluster.fail_next();
    cluster.retry_by_hand(&failed, job(4));
    cluster.check();
    for expected in [2, 4, 3] {
        let runs = cluster.claim(1);
        assert!(runs.iter().map(|run| run.id).eq([job(expected)]));
        cluster.finish(&runs[0], exit(0));
    }
}
