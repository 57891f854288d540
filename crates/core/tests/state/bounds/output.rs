//! Compressed output, and the last lines that accompany a result.

use stint_core::{
    Command, Epoch, Event, Finished, Job, LineBatch, NewLines, OutputChunk, Refusal, Reply, Status,
};

use super::cluster::{Cluster, exit, new_job, worker};

fn running() -> (Cluster, Job) {
    let mut cluster = Cluster::with_worker(&[]);
    cluster.submit(new_job(1));
    let job = Job::clone(&cluster.claim(1).remove(0));
    (cluster, job)
}

fn chunk(line_count: u32) -> LineBatch {
    LineBatch::Compressed(OutputChunk {
        line_count,
        text_bytes: u32::MAX,
        data: b"never read".into(),
    })
}

#[test]
fn a_chunk_is_appended_whole_or_not_at_all() {
    let (mut cluster, run) = running();
    let (job, lease) = (run.id, run.lease().unwrap());
    let ten = Ok(Reply::LinesAppended { line_count: 10 });
    let gap = |got| Err(Refusal::LineGap { job, expected: 10, got });
    for (first, count, reply, events) in [
        (0, 10, ten.clone(), 1),
        (0, 10, ten, 0),
        (5, 10, gap(5), 0),
        (11, 10, gap(11), 0),
        (10, u32::MAX, Err(Refusal::TooManyLines { job }), 0),
    ] {
        let (worker, epoch, lines) = (worker(1), Epoch(1), chunk(count));
        let command = Command::AppendLines { worker, epoch, job, lease, first, lines };
        let outcome = cluster.apply(command);
        assert_eq!((outcome.reply, outcome.events.len()), (reply, events), "{first}");
    }
}

#[test]
fn a_run_ends_whether_or_not_its_last_lines_fit() {
    for (first, line_count) in [(0, 3), (1, 0)] {
        let (mut cluster, run) = running();
        let (job, lease) = (run.id, run.lease().unwrap());
        let output = Some(Box::new(NewLines { first, lines: chunk(3) }));
        let runs = vec![Finished {
            result_encoding: None,
            job,
            lease,
            exit: exit(0),
            result: None,
            usage: None,
            output,
            error_line: None,
        }];
        let command = Command::Finish { worker: worker(1), epoch: Epoch(1), runs, claim: None };
        let events = cluster.apply(command.clone()).events;
        let Some(Event::Ended(job)) = events.last() else { panic!("{events:?}") };
        assert_eq!((job.status, job.extra().line_count), (Status::Done, line_count));
        assert_eq!(cluster.apply(command).events, []);
    }
}
