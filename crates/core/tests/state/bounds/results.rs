//! Job results.

use std::sync::Arc;

use stint_core::{
    Command, Epoch, Exit, ExitCause, Finished, Job, JobResult, NewJob, Parent, Refusal, Reply,
    limits,
};

use super::cluster::{Cluster, exit, job, new_job, worker};

fn finish(job: &Job, exit: Exit, bytes: usize) -> Command {
    let result = Some(Arc::new(JobResult::Inline("x".repeat(bytes).into())));
    let runs = vec![Finished {
        result_encoding: None,
        job: job.id,
        lease: job.lease().expect("the job is running"),
        exit,
        result,
        usage: None,
        output: None,
        error_line: None,
    }];
    Command::Finish { worker: worker(1), epoch: Epoch(1), runs, claim: None }
}

#[test]
fn a_bounded_result_survives_waiting_for_children() {
    let (mut cluster, most) = (Cluster::with_worker(&[]), limits::LARGE_RESULT_BYTES_MAX);
    cluster.submit(new_job(1));
    let run = cluster.claim(1).remove(0);
    let parent = Some(Parent { job: job(1), lease: run.lease().unwrap() });
    cluster.submit(NewJob { parent, ..new_job(2) });
    let (Reply::Finished { runs: answers, .. }, _) = cluster.ok(finish(&run, exit(0), most + 1))
    else {
        panic!("unexpected reply")
    };
    assert!(matches!(answers[..], [Err(Refusal::OverLimit { .. })]), "{answers:?}");
    cluster.ok(finish(&run, exit(0), most));
    cluster.check();
    let child = cluster.claim(1).remove(0);
    let (_, events) = cluster.ok(finish(&child, exit(0), 2));
    let results = events.iter().filter_map(|event| event.job()?.extra().result.as_deref());
    assert!(results.map(JobResult::text_bytes).eq([2, most]));
    cluster.check();
}

#[test]
fn no_later_run_inherits_a_result() {
    let mut cluster = Cluster::with_worker(&[]);
    cluster.submit(NewJob { retries: Some(1), ..new_job(1) });
    for exit in [Exit { cause: ExitCause::Shutdown, ..exit(1) }, exit(1)] {
        let run = cluster.claim(1).remove(0);
        cluster.ok(finish(&run, exit, 5));
        assert_eq!(cluster.state.jobs().next().unwrap().extra().result, None);
        cluster.check();
    }
}
