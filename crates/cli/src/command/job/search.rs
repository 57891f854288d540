//! Lists jobs, and reports the progress of a search that takes many pages.

use std::io::{IsTerminal as _, stderr};
use std::time::{Duration, Instant, SystemTime};

use stint_client::{Client, Error, Timestamp, v0};
use stint_console::local;

use crate::limits::SEARCH_PROGRESS_INTERVAL;
use crate::print;

pub(super) async fn run(
    client: &Client,
    request: v0::ListJobsRequest,
) -> Result<Vec<v0::Job>, Error> {
    let mut reported_at = Instant::now();
    let report = |found: usize, cursor: &str| {
        if reported_at.elapsed() >= SEARCH_PROGRESS_INTERVAL && stderr().is_terminal() {
            reported_at = Instant::now();
            print::note(&progress(found, cursor));
        }
    };
    client.list_jobs_with(request, report).await
}

fn progress(found: usize, cursor: &str) -> String {
    let place = scheduled_time(cursor).map(|at| format!(" the jobs of {}", local::full(&at)));
    format!("searching{}: {found} found so far", place.unwrap_or_default())
}

/// Returns the time that a cursor has reached, or `None` if another version has encoded it differently.
fn scheduled_time(cursor: &str) -> Option<Timestamp> {
    let ms = cursor.split_once('.')?.0.parse().ok()?;
    SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(ms)).map(Timestamp::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_shows_the_time_of_a_known_cursor() {
        let at = local::full(&Timestamp { seconds: 1_700_000_000, nanos: 0 });
        let expected = format!("searching the jobs of {at}: 2 found so far");
        assert_eq!(progress(2, "1700000000000.an-id"), expected);
        assert_eq!(progress(0, "opaque"), "searching: 0 found so far");
    }
}
