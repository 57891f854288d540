//! Tests of jobs that run to completion.

use std::time::Duration;

use stint_core::{AttemptEnd, Event, JobSpec, Status, Stream};

use crate::harness::{
    TestCluster, action, attempt_end, capacity, eventually, finished, lines, next, output_lines,
    shell, spec, spec_with, stop, submit, wait_for_job,
};

#[tokio::test(flavor = "multi_thread")]
async fn job_output_is_stored_line_by_line() {
    let script = "echo one; echo two >&2; printf 'caf\\351\\nlast'";
    let (cluster, worker) = TestCluster::with(&[("talk", script)]).await;
    let job = submit(&cluster.replica, spec("talk"), 0).await;
    let job = finished(&cluster.replica, job).await;
    assert_eq!(job.status, Status::Done);
    assert_eq!(attempt_end(&job), AttemptEnd::Exited(0));
    // Order is kept within each stream, but not between them.
    let lines = lines(&cluster.replica, &job).await;
    let of = |stream| -> Vec<_> {
        let lines = lines.iter().filter(|line| line.stream == stream);
        lines.map(|line| line.text.as_str()).collect()
    };
    assert_eq!(of(Stream::Out), ["one", r"caf\xe9", "last"]);
    assert_eq!(of(Stream::Err), ["two"]);
    stop(worker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_gets_a_clean_environment() {
    let cluster = TestCluster::new().await;
    let mut config = cluster.config(&[]);
    let mut print = action(&["sh", "-c", "env; pwd; echo \"$@\"", "print", "<{param:who}>"]);
    print.environment.insert("GREETING".to_owned(), "hello".to_owned());
    print.working_dir = Some("/tmp".into());
    config.actions.insert("print".to_owned(), print);
    let worker = cluster.start_worker(config);
    let spec = spec_with("print", &[("who", "you; exit 9")]);
    let job = submit(&cluster.replica, spec, 0).await;
    let job = finished(&cluster.replica, job).await;
    assert_eq!(attempt_end(&job), AttemptEnd::Exited(0));
    let output_lines = output_lines(&cluster.replica, &job).await;
    let attempt = job.extra().attempts.last().expect("the job has no attempt");
    for expected in [
        "GREETING=hello".to_owned(),
        "STINT_ACTION=print".to_owned(),
        "STINT_ATTEMPT=1".to_owned(),
        format!("STINT_JOB_ID={}", job.id),
        format!("STINT_LEASE={}", attempt.lease),
        "STINT_PARAM_WHO=you; exit 9".to_owned(),
        "STINT_WORKER_ID=000000000001".to_owned(),
        "/tmp".to_owned(),
        "<you; exit 9>".to_owned(),
    ] {
        assert!(output_lines.contains(&expected), "{expected} is not in {output_lines:?}");
    }
    // The shell adds variables such as PWD, but none of the worker's are inherited.
    assert!(!output_lines.iter().any(|text| text.starts_with("CARGO")), "{output_lines:?}");
    stop(worker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_job_is_retried() {
    let (cluster, worker) = TestCluster::with(&[("fail", "exit 3"), ("die", "kill -9 $$")]).await;
    let first = submit(&cluster.replica, spec("fail"), 1).await;
    let first = finished(&cluster.replica, first).await;
    assert_eq!((first.status, attempt_end(&first)), (Status::Error, AttemptEnd::Exited(3)));
    let filter = stint_core::Filter { action: Some("fail".into()), ..Default::default() };
    let all = stint_consensus::List { filter, limit: 10, ..Default::default() };
    let retry = eventually("the retry has finished", || async {
        let (jobs, _) = cluster.replica.list_jobs(&all).await.expect("a list");
        jobs.into_iter().find(|job| job.id != first.id && job.status == Status::Error)
    });
    let retry = retry.await;
    assert_eq!((retry.retry_from, retry.retries_left), (first.id, 0));

    let killed = submit(&cluster.replica, spec("die"), 0).await;
    let killed = finished(&cluster.replica, killed).await;
    assert_eq!((killed.status, attempt_end(&killed)), (Status::Error, AttemptEnd::Signaled(9)));
    stop(worker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_start_reports_its_reason() {
    let cluster = TestCluster::new().await;
    let mut config = cluster.config(&[]);
    config.actions.insert("absent".to_owned(), action(&["no-such-program"]));
    config.actions.insert("greet".to_owned(), action(&["echo", "{param:who}"]));
    let worker = cluster.start_worker(config);
    for (spec, expected) in [
        (spec("absent"), "cannot start \"no-such-program\": no such program in the PATH"),
        (
            spec_with("greet", &[("who", "-n")]),
            "the parameter \"who\": its value begins with \"-\"",
        ),
        (spec_with("sleep", &[("seconds", "x")]), "the parameter \"seconds\" is \"x\""),
    ] {
        let job = submit(&cluster.replica, spec, 0).await;
        let job = finished(&cluster.replica, job).await;
        let AttemptEnd::CouldNotStart(reason) = attempt_end(&job) else { panic!("{job:?}") };
        assert!(reason.starts_with(expected), "{reason}");
        assert_eq!(job.status, Status::Error);
    }
    stop(worker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn built_in_actions_need_no_configuration() {
    let (cluster, worker) = TestCluster::with(&[]).await;
    for (spec, status, expected) in [
        (spec("noop"), Status::Done, AttemptEnd::Exited(0)),
        (spec("false"), Status::Error, AttemptEnd::Exited(1)),
        (spec_with("sleep", &[("seconds", "0.1")]), Status::Done, AttemptEnd::Exited(0)),
    ] {
        let job = submit(&cluster.replica, spec, 0).await;
        let job = finished(&cluster.replica, job).await;
        assert_eq!((job.status, attempt_end(&job)), (status, expected));
    }
    stop(worker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn jobs_share_the_capacity_of_their_worker() {
    let cluster = TestCluster::new().await;
    let mut config = cluster.config(&[("scan", "echo $$; sleep 0.1")]);
    config.capacity = capacity(&[("scan", 1)]);
    let worker = cluster.start_worker(config);
    let mut jobs = Vec::new();
    for _ in 0..4 {
        let need = Some(capacity(&[("scan", 1)]));
        let spec = JobSpec { capacity_map: need, ..spec("scan") };
        jobs.push(submit(&cluster.replica, spec, 0).await);
    }
    let mut spans = Vec::new();
    for job in jobs {
        let job = finished(&cluster.replica, job).await;
        let attempt = job.extra().attempts.last().expect("the job has no attempt");
        spans.push((attempt.started_at, attempt.end.as_ref().expect("no end was observed").0));
    }
    spans.sort();
    for pair in spans.windows(2) {
        let [(_, end), (start, _)] = pair else { panic!("expected a pair") };
        assert!(end <= start, "two ran at once: {spans:?}");
    }
    stop(worker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn runs_max_limits_concurrent_runs() {
    let cluster = TestCluster::new().await;
    // A third concurrent job finds no free slot, and fails.
    let script = format!(
        "cd {}; for place in a b; do mkdir $place && sleep 0.2 && rmdir $place && exit 0; done; \
         exit 9",
        cluster.node.dir.path().display()
    );
    let mut config = cluster.config(&[("wait", &script)]);
    config.runs_max = 2;
    let worker = cluster.start_worker(config);
    let mut jobs = Vec::new();
    for _ in 0..8 {
        jobs.push(submit(&cluster.replica, spec("wait"), 0).await);
    }
    for job in jobs {
        let job = finished(&cluster.replica, job).await;
        assert_eq!(attempt_end(&job), AttemptEnd::Exited(0));
    }
    stop(worker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chatty_job_loses_no_line() {
    let (cluster, worker) = TestCluster::with(&[("count", "seq 1 20000")]).await;
    let job = submit(&cluster.replica, spec("count"), 0).await;
    let job = finished(&cluster.replica, job).await;
    let expected: Vec<_> = (1..=20_000).map(|number| number.to_string()).collect();
    assert!(
        output_lines(&cluster.replica, &job).await == expected,
        "lines are missing or out of order"
    );
    stop(worker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn excess_output_is_truncated_with_a_note() {
    let cluster = TestCluster::new().await;
    let mut config = cluster.config(&[]);
    let mut count = shell("seq 1 1000");
    count.output.lines_max = 3;
    config.actions.insert("count".to_owned(), count);
    let worker = cluster.start_worker(config);
    let job = submit(&cluster.replica, spec("count"), 0).await;
    let job = finished(&cluster.replica, job).await;
    assert_eq!(job.status, Status::Done);
    let note = "the output has reached its limit of 3 lines; the rest is dropped";
    assert_eq!(output_lines(&cluster.replica, &job).await, ["1", "2", "3", note]);
    stop(worker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_worker_is_woken_by_a_job() {
    let cluster = TestCluster::new().await;
    let mut config = cluster.config(&[]);
    // With this TTL, no renewal wakes the worker for three minutes.
    config.ttl = Duration::from_mins(10);
    let worker = cluster.start_worker(config);
    for _ in 0..20 {
        let job = submit(&cluster.replica, spec("noop"), 0).await;
        assert_eq!(finished(&cluster.replica, job).await.status, Status::Done);
    }
    stop(worker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_jobs_are_claimed_and_reported_in_batches() {
    const JOBS: usize = 100;
    let cluster = TestCluster::new().await;
    let go = cluster.node.dir.path().join("go");
    let script = format!("while [ ! -e {} ]; do sleep 0.01; done", go.display());
    let mut config = cluster.config(&[("hold", &script)]);
    config.capacity = capacity(&[("slot", 100)]);
    let worker = cluster.start_worker(config);
    let needs = |action, amount| JobSpec {
        capacity_map: Some(capacity(&[("slot", amount)])),
        ..spec(action)
    };
    let hold = submit(&cluster.replica, needs("hold", 100), 0).await;
    wait_for_job(&cluster.replica, hold, |job| job.status == Status::Running).await;
    for _ in 0..JOBS {
        submit(&cluster.replica, needs("noop", 1), 0).await;
    }
    let mut events = cluster.replica.events(None);
    std::fs::write(&go, "").expect("cannot write a file");
    let (mut claimed, mut ended) = (Vec::new(), Vec::new());
    while ended.iter().sum::<usize>() < 1 + JOBS {
        for entry in next(&mut events).await {
            let count = |is_one: fn(&&Event) -> bool| entry.events.iter().filter(is_one).count();
            claimed.push(count(|event| matches!(event, Event::Claimed(_))));
            ended.push(count(|event| matches!(event, Event::Ended(_))));
        }
    }
    claimed.retain(|count| *count > 0);
    ended.retain(|count| *count > 0);
    // Claims ramp up, and the jobs of each claim are reported together.
    assert!(claimed.len() <= JOBS / 10, "{claimed:?}");
    assert!(ended.len() <= 1 + claimed.len(), "{claimed:?} {ended:?}");
    stop(worker).await;
}
