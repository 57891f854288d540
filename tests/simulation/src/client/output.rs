//! Checks during faults that a replica that shows a job as finished also returns all of its output.

use http::{Method, StatusCode};
use serde_json::Value;
use stint_core::{Event, JobId};

use super::{Client, send};

impl Client {
    pub(super) async fn check_output(&self, host: &str, id: JobId) {
        let response = send(host, Method::GET, &format!("/jobs/{id}/logs"), None, None).await;
        let Ok((StatusCode::OK, Value::Array(lines))) = response else { return };
        let found: Vec<_> = lines.iter().filter_map(|line| line.get("data")?.as_str()).collect();
        // A snapshot has no output, and the peers that have it may be unreachable.
        let is_reported_missing = found.iter().any(|line| line.contains("no reachable replica"))
            && self.trace.observations().faults.contains_key("snapshot installed");
        let Some(logged) = self.logged_lines(id).filter(|_| !is_reported_missing) else { return };
        self.trace.count("finished output read");
        if found != logged {
            self.trace.violation(format!(
                "output: {host} has {found:?} for job {id}, expected {logged:?}"
            ));
        }
    }

    /// Returns a job's lines according to the log, or `None` if it was deleted.
    fn logged_lines(&self, id: JobId) -> Option<Vec<String>> {
        let mut logged = Vec::new();
        for event in
            self.trace.observations().entries.values().flat_map(|entry| entry.events.iter())
        {
            match event {
                Event::LinesAppended { job, lines, .. } if job.id == id => {
                    logged.extend(
                        lines.as_plain().into_iter().flatten().map(|line| line.text.clone()),
                    );
                }
                Event::Deleted(deleted) if *deleted == id => return None,
                Event::Compacted(removed) if removed.contains(&id) => return None,
                _ => {}
            }
        }
        Some(logged)
    }
}
