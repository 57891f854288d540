//! Truncates lists to the default maximum message size of gRPC clients.

use prost::Message;
use stint_proto::v0;

use crate::api::{JobView, cursor_after};
use crate::{limits, shape};

/// The overhead of a nested message: its tag and length.
const FIELD_BYTES_MAX: usize = 6;

/// Builds a page of jobs that fits into one message.
#[derive(Default)]
pub(super) struct JobsPage {
    jobs: Vec<v0::Job>,
    bytes: usize,
    /// The cursor after the last job added.
    pub(super) cursor: Option<String>,
}

impl JobsPage {
    /// Adds jobs. Returns false if some did not fit.
    pub(super) fn add(&mut self, views: &[JobView]) -> bool {
        for view in views {
            let job = shape::job(view);
            self.bytes += job.encoded_len() + FIELD_BYTES_MAX;
            if self.bytes > limits::GRPC_LIST_BYTES_MAX && !self.jobs.is_empty() {
                return false;
            }
            self.jobs.push(job);
            self.cursor = Some(cursor_after(&view.job));
        }
        true
    }

    pub(super) fn end(self, next: Option<String>, watch_from: Option<u64>) -> v0::ListJobsResponse {
        v0::ListJobsResponse { jobs: self.jobs, next: next.unwrap_or_default(), watch_from }
    }
}

/// Returns the items that fit into one message and, if some do not, the name of the last one that does.
pub(super) fn take_page<T: Message>(
    items: impl Iterator<Item = T>,
    name: impl Fn(&T) -> &String,
) -> (Vec<T>, String) {
    take_page_with_overhead(0, items, name)
}

/// Does the same for a message whose other fields already take `bytes`.
pub(super) fn take_page_with_overhead<T: Message>(
    mut bytes: usize,
    items: impl Iterator<Item = T>,
    name: impl Fn(&T) -> &String,
) -> (Vec<T>, String) {
    let mut part: Vec<T> = Vec::new();
    for item in items {
        bytes += item.encoded_len() + FIELD_BYTES_MAX;
        if bytes > limits::GRPC_LIST_BYTES_MAX
            && let Some(last) = part.last().map(&name)
        {
            let next = last.clone();
            return (part, next);
        }
        part.push(item);
    }
    (part, String::new())
}

#[cfg(test)]
mod tests {
    use prost_types::Timestamp as ProtoTimestamp;
    use stint_core::limits as core;

    use super::*;
    use crate::limits::LAST_SECOND;

    #[test]
    fn largest_unpaged_lists_fit_in_one_message() {
        let text = |bytes: usize| "x".repeat(bytes);
        let at = Some(ProtoTimestamp { seconds: LAST_SECOND, nanos: 999_999_999 });
        let secret = v0::Secret {
            name: text(core::NAME_BYTES_MAX),
            team: text(core::NAME_BYTES_MAX),
            updated_at: at,
            updated_by: text(core::NAME_BYTES_MAX),
            is_lost: true,
        };
        let attempt = v0::Attempt {
            number: u32::MAX,
            worker_id: text(12),
            worker_host: text(core::LABEL_BYTES_MAX),
            lease: u64::MAX,
            disconnect_timeout: text(16),
            started_at: at,
            ended_at: at,
            end: text(32),
            exit_code: Some(-1),
            signal: Some(-1),
            reason: text(2 * core::REASON_BYTES_MAX),
            cpu_seconds: Some(f64::MAX),
            peak_memory_bytes: Some(u64::MAX),
            read_bytes: Some(u64::MAX),
            written_bytes: Some(u64::MAX),
        };
        let secrets = usize::try_from(core::SECRETS_MAX).unwrap();
        let attempts = usize::try_from(core::ATTEMPTS_MAX).unwrap();
        for bytes in [
            (secret.encoded_len() + FIELD_BYTES_MAX) * secrets,
            (attempt.encoded_len() + FIELD_BYTES_MAX) * attempts,
        ] {
            assert!(bytes <= limits::GRPC_LIST_BYTES_MAX, "{bytes}");
        }
    }
}
