//! Work that outlasts its tries: current defaults, moving a waiting job, and dependants of a failure.

use std::sync::Arc;

use stint_core::{
    ActionOffer, After, Command, DefaultedFields, Epoch, Event, Job, JobId, JobOptions, JobSpec,
    Level, NewJob, NewJobExtra, Offer, Parameters, Parent, Policy, Predecessor, Refusal, Span,
    Start, Status, Timeout, Timestamp, When, limits,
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

    /// Starts job 1, with a child 2 and a child 3 that runs after it. Returns the run of job 1.
    fn start_family(&mut self) -> Arc<Job> {
        self.submit(new_job(1));
        let run = self.claim(1).remove(0);
        let parent = run.lease().map(|lease| Parent { job: run.id, lease });
        for new in [new_job(2), after(3, &[2])] {
            self.submit(NewJob { parent, ..new });
        }
        run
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

/// Makes job 1 due now. It may get one parameter instead of none.
fn update(name: Option<&str>, key: Option<JobId>) -> Command {
    let parameters = name.map(|name| Parameters::from([(name.to_owned(), String::new())]));
    let replaces = name.map(|_| Parameters::new().fingerprint());
    let (delay, defaulted) = (Some(Span::ZERO), DefaultedFields::default());
    Command::Update { job: job(1), parameters, at: None, delay, replaces, key, defaulted }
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
fn a_retry_from_level_nine_follows_its_first_try() {
    let mut cluster = Cluster::at_level(Level::new(9), 1_000_000, &[]);
    cluster.offer_defaults(options("1s", 1, 1));
    let spec = JobSpec { capacity_map: Some(amounts(&[("slots", 2)])), ..JobSpec::of(ACTION) };
    cluster.submit(NewJob { spec, ..new_job(1) });
    let first = cluster.fail_next();
    let (job, defaulted) = (first.extra().retried_by.expect("a retry"), first.defaulted);
    // The action's capacity now equals the one that the submission has set.
    cluster.offer_defaults(options("5s", 1, 2));
    cluster.ok(Command::RaiseLevel { to: Level::NEWEST });
    let (parameters, at, delay, replaces, key) = Default::default();
    cluster.ok(Command::Update { job, parameters, at, delay, replaces, key, defaulted });
    assert_eq!(cluster.options_of(job), options("5s", 1, 2));
    cluster.offer_defaults(options("10m", 2, 1));
    assert_eq!(cluster.options_of(job), options("10m", 2, 2));
    cluster.check();
}

#[test]
fn a_moved_job_still_matches_its_submission() {
    let mut cluster = Cluster::with_worker(&[]);
    let new = cluster.in_an_hour(new_job(1));
    cluster.submit(new.clone());
    let now = update(None, None);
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
fn a_restricted_user_moves_only_their_own_job() {
    for (user, claimed) in [("bob", 0), ("ann", 1)] {
        let mut cluster = Cluster::with_worker(&[]);
        for (user, new) in [("ann", cluster.in_an_hour(keyed(1))), (user, keyed(2))] {
            let mut command = Command::Submit(new);
            command.set_submitter(user, true);
            cluster.ok(command);
        }
        assert_eq!(cluster.claim(1).len(), claimed, "{user}");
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

#[test]
fn an_update_replaces_only_the_parameters_it_has_read() {
    let mut cluster = Cluster::with_worker(&[]);
    cluster.submit(new_job(1));
    cluster.ok(update(Some("a"), None));
    assert_eq!(cluster.apply(update(Some("b"), None)).reply, Err(Refusal::AlreadyHandled(job(1))));
    assert!(cluster.claim(1)[0].spec.parameters.as_ref().is_some_and(|all| all.keys().eq(["a"])));
}

#[test]
fn an_update_with_a_key_takes_effect_once() {
    let mut cluster = Cluster::with_worker(&[]);
    cluster.submit(new_job(1));
    cluster.ok(update(None, Some(job(8))));
    let delay = Some(Span::from_ms(HOUR_MS));
    cluster.ok(Command::Update {
        job: job(1),
        parameters: None,
        at: None,
        delay,
        replaces: None,
        key: None,
        defaulted: DefaultedFields::default(),
    });
    for (key, claimed) in [(8, 0), (9, 1)] {
        cluster.ok(update(None, Some(job(key))));
        assert_eq!(cluster.claim(1).len(), claimed, "key {key}");
    }
    cluster.check();
}

#[test]
fn a_deletion_excludes_a_simultaneous_retry() {
    let mut cluster = Cluster::with_worker(&[]);
    cluster.submit(new_job(1));
    let failed = cluster.fail_next();
    let state = &cluster.state;
    let extra = Some(Box::new(NewJobExtra { is_only_retry: true, ..NewJobExtra::default() }));
    let retry = NewJob { extra, ..state.retry_of(&failed, job(2), state.sequence(), state.now()) };
    cluster.ok(Command::Delete { job: job(1) });
    assert_eq!(cluster.apply(Command::Submit(retry)).reply, Err(Refusal::AlreadyHandled(job(1))));
}

#[test]
fn a_failing_family_leaves_its_dependants_undone() {
    for (code, predecessor) in [(0, 1), (1, 3)] {
        let mut cluster = Cluster::with_worker(&[]);
        let run = cluster.start_family();
        cluster.submit(after(4, &[predecessor]));
        cluster.finish(&run, exit(code));
        if code == 0 {
            cluster.fail_next();
        }
        let expected = (job(predecessor), job(4));
        assert!(
            cluster.state.undone_dependants(None).any(|pair| pair == expected),
            "exit code {code}"
        );
        cluster.check();
    }
}

#[test]
fn a_returned_child_belongs_to_its_parent() {
    let mut cluster = Cluster::with_worker(&[]);
    let run = cluster.start_family();
    let failed = cluster.fail_next();
    cluster.retry_by_hand(&failed, job(4));
    let returning = |id, of| {
        let extra = NewJobExtra { returns_to: Some(job(1)), ..NewJobExtra::default() };
        NewJob { retry_from: Some(job(of)), extra: Some(Box::new(extra)), ..after(id, &[4]) }
    };
    cluster.submit(returning(5, 3));
    cluster.check();
    cluster.finish(&run, exit(0));
    let parent = cluster.state.job(job(1)).expect("it waits for its child");
    let children = &parent.extra().children;
    assert_eq!(
        (parent.status, children.total, children.left, children.failed),
        (Status::Running, 2, 1, 1)
    );
    cluster.ok(Command::Cancel { job: job(1) });
    assert!(cluster.state.jobs().map(|it| it.id).eq([job(4)]));
    assert_eq!(
        cluster.apply(Command::Submit(returning(6, 2))).reply,
        Err(Refusal::NoSuchJob(job(1)))
    );
    cluster.check();
}
