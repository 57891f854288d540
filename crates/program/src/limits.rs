//! The limits that both halves show.

/// The `worker.finish_limit` of generated files. The stop timeouts in `deploy` allow for it.
pub const FINISH_LIMIT_SUGGESTED: &str = "5m";
