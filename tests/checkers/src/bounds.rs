//! Checks resource bounds: the state stays within its limits at every log index, finished jobs leave it, and
//! oversized requests are rejected.

use stint_core::limits;

use crate::{CallKind, CallResult, History};

/// Maximum size of the state's debug output when it has no live jobs (workers, crons and so on remain).
const IDLE_STATE_BYTES_MAX: usize = 96 * 1024;

pub(crate) fn check(history: &History) -> Vec<String> {
    let mut violations = Vec::new();
    for (index, entry) in &history.entries {
        let sizes = entry.sizes;
        let is_within_limits = sizes.live <= limits::LIVE_JOBS_MAX
            && sizes.parameter_bytes <= limits::LIVE_PARAMETER_BYTES_MAX
            && sizes.recently_ended <= limits::RECENTLY_ENDED_MAX
            && sizes.tick_records <= limits::TICK_RECORDS_KEPT;
        if !is_within_limits {
            violations.push(format!("entry {index}: {sizes:?}"));
        }
        if sizes.live == 0 && sizes.debug_bytes > IDLE_STATE_BYTES_MAX {
            violations.push(format!(
                "entry {index}: {} bytes remain with no live jobs",
                sizes.debug_bytes
            ));
        }
    }
    for call in &history.calls {
        let is_valid = match (&call.kind, &call.result) {
            (CallKind::Oversized, CallResult::Rejected(code)) => {
                matches!(code, 400 | 413 | 429 | 503 | 507)
            }
            (CallKind::Oversized, result) => {
                matches!(result, CallResult::Unknown | CallResult::NotFound)
            }
            (CallKind::Page(limit), CallResult::Listed(count)) => count <= limit,
            _ => true,
        };
        if !is_valid {
            violations.push(format!("{call:?}"));
        }
    }
    violations
}
