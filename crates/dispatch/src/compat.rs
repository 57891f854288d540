//! The texts that the releases up to ba76e9cd match on, or send in place of a field. They must not be reworded.

use stint_core::WorkerId;

/// The start of the error by which those workers recognize a full disk.
const DISK_FULL: &str = "the disk is full: ";

/// Returns the text of the error for a full disk.
pub(crate) fn disk_full(detail: &str) -> String {
    format!("{DISK_FULL}{detail}")
}

/// Returns the detail of an error, if its text is that for a full disk.
pub(crate) fn disk_full_detail(text: &str) -> Option<&str> {
    text.strip_prefix(DISK_FULL)
}

/// Returns the warning about a rejected worker. Those replicas keep it out of health and alerts by its start.
pub(crate) fn refused_worker(worker: WorkerId, reason: &str) -> String {
    format!("a worker was refused: {worker} {reason}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn released_replicas_recognize_a_refused_worker() {
        let text = refused_worker(WorkerId::new(42).unwrap(), "is too old");
        assert_eq!(text, "a worker was refused: 00000000002a is too old");
    }
}
