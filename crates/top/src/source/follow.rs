//! Follows the output of the selected job.

use std::time::Duration;

use stint_client::v0::LogLine;
use stint_client::{Client, Error, LogRange, Logs};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, timeout_at};

use super::send;
use crate::app::Query;
use crate::data::{Topic, Update};
use crate::limits;

/// Lines that arrive within this time are sent as one batch.
const BATCH_WINDOW: Duration = Duration::from_millis(50);
/// Maximum lines in one batch.
const BATCH_LINES_MAX: usize = 2_000;

/// Follows whichever job's output is open.
pub(super) async fn follow(
    client: Client,
    mut query: watch::Receiver<Query>,
    sender: mpsc::Sender<Update>,
) {
    loop {
        let output = query.borrow_and_update().output.clone();
        let streaming = async {
            if let Some(job) = &output {
                lines(&client, job, &sender).await;
            }
            std::future::pending::<()>().await;
        };
        tokio::select! {
            changed = query.wait_for(|now| now.output != output) => if changed.is_err() { return },
            () = streaming => {}
        }
    }
}

/// Streams one job's output to its end, starting a few screens before the current last line.
async fn lines(client: &Client, job: &str, sender: &mpsc::Sender<Update>) {
    let mut offset = None;
    loop {
        let outcome = async {
            let from = match offset {
                Some(offset) => offset,
                None => client.get_job(job).await?.line_count.saturating_sub(limits::LINES_BEFORE),
            };
            offset = Some(from);
            let range = LogRange { follow: true, offset: from, limit: 0 };
            let mut logs = client.job_logs(job, range);
            while let Some(lines) = next_batch(&mut logs).await? {
                offset = lines.last().map(|line| line.line_num + 1).or(offset);
                send(sender, Update::Lines(job.to_owned(), lines)).await;
            }
            Ok::<_, Error>(())
        };
        match outcome.await {
            Ok(()) => return send(sender, Update::OutputEnded(job.to_owned())).await,
            Err(error) => {
                send(sender, Update::Failed(Topic::Output, error.to_string())).await;
                if error.code().is_some() {
                    return;
                }
                sleep(limits::RETRY_DELAY).await;
            }
        }
    }
}

/// Waits for the next line, and batches it with those that follow immediately.
async fn next_batch(logs: &mut Logs) -> Result<Option<Vec<LogLine>>, Error> {
    let Some(first) = logs.next().await? else { return Ok(None) };
    let mut lines = vec![first];
    let until = Instant::now() + BATCH_WINDOW;
    while lines.len() < BATCH_LINES_MAX {
        match timeout_at(until, logs.next()).await {
            Ok(Ok(Some(line))) => lines.push(line),
            // The next call sees the end or the error again.
            Ok(Ok(None) | Err(_)) | Err(_) => break,
        }
    }
    Ok(Some(lines))
}
