//! `stint dev --apply`: prints the outcome and the last output of each finished job.
//!
//! A burst is counted instead of printed. Successes and failures have separate limits, so that many successes cannot
//! hide a failure.

use std::convert::Infallible;
use std::pin::pin;

use futures_util::TryStreamExt as _;
use stint_client::{Client, LogRange, Timestamp, WatchRange, v0};
use stint_console::local;
use tokio::time::{Instant, sleep, sleep_until};

use crate::limits::{
    OUTCOME_LINES_SHOWN, OUTCOMES_INTERVAL, OUTCOMES_SHOWN, RESULT_LINE_CHARS_SHOWN,
};
use crate::print::{self, counted};

/// Prints the jobs that finish at log index `from` or later. Only returns if standard output fails.
pub(super) async fn follow(client: &Client, from: u64) -> anyhow::Result<Infallible> {
    let mut from = Some(from);
    loop {
        let Err(error) = watch(client, from.take()).await;
        let error = error.downcast::<stint_client::Error>()?;
        print::note(&format!("some finished jobs may not be shown: {error}"));
        sleep(OUTCOMES_INTERVAL).await;
    }
}

async fn watch(client: &Client, from: Option<u64>) -> anyhow::Result<Infallible> {
    let range = WatchRange { from, kinds: vec!["jobs".to_owned()] };
    let mut events = pin!(client.watch(range).into_stream());
    loop {
        let (mut done, mut failed) = (0_usize, 0_usize);
        let mut end = Instant::now() + OUTCOMES_INTERVAL;
        while Instant::now() < end {
            let event = tokio::select! {
                event = events.try_next() => event?,
                () = sleep_until(end) => break,
            };
            let ended = event.filter(|it| matches!(it.kind.as_str(), "job_ended" | "job_expired"));
            let Some(job) = ended.and_then(|event| event.job) else { continue };
            let count = if job.status == "done" { &mut done } else { &mut failed };
            *count += 1;
            if *count <= OUTCOMES_SHOWN {
                let began = Instant::now();
                let output = last_output(client, &job).await;
                let output = output
                    .unwrap_or_else(|error| vec![format!("(cannot read the output: {error})")]);
                print::line(&[vec![headline(&job)], output].concat().join("\n    "))?;
                // Slow reads of output must leave time to catch up with the events.
                end += began.elapsed();
            }
        }
        let [done, failed] = [done, failed].map(|count| count.saturating_sub(OUTCOMES_SHOWN));
        if done + failed > 0 {
            let more = counted(done + failed, "more job");
            print::line(&format!(
                "{more} finished, {failed} without success; see `stint job list`"
            ))?;
        }
    }
}

fn headline(job: &v0::Job) -> String {
    let at = job.last_updated.map_or_default(|at| local::full(&Timestamp { nanos: 0, ..at }));
    let attempt = job.attempts.last().filter(|_| job.status != "done");
    let reason = attempt.map_or(&job.end_detail, |attempt| &attempt.reason);
    let reason = if reason.is_empty() { String::new() } else { format!(": {reason}") };
    printable(&format!("{at}  {} {}{reason}  (job {})", job.action, job.status, job.id))
}

async fn last_output(client: &Client, job: &v0::Job) -> Result<Vec<String>, stint_client::Error> {
    let offset = job.line_count.saturating_sub(OUTCOME_LINES_SHOWN);
    let mut lines = Vec::new();
    if offset > 0 {
        lines.push(format!("({}: stint job logs {})", counted(offset, "earlier line"), job.id));
    }
    let mut logs =
        client.job_logs(&job.id, LogRange { follow: false, offset, limit: OUTCOME_LINES_SHOWN });
    while let Some(line) = logs.next().await? {
        lines.push(printable(&line.data));
    }
    Ok(lines)
}

/// Shortens a line and replaces its control characters, so that it cannot overwrite other lines.
fn printable(line: &str) -> String {
    let mut chars = line.trim_end().chars();
    let mut shown: String = chars.by_ref().take(RESULT_LINE_CHARS_SHOWN).collect();
    shown.extend(chars.next().map(|_| '…'));
    print::plain(&shown.replace('\t', "    "))
}
