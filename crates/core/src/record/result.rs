//! What a run hands back to whoever submitted its job.

use std::sync::Arc;

/// The result of a run. Of one that failed, an inline result is the reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum JobResult {
    /// The result itself: at most [`crate::limits::RESULT_BYTES_MAX`].
    Inline(Arc<str>),
    /// Where a larger one is kept.
    Reference {
        /// A path or a URL: at most [`crate::limits::RESULT_LOCATION_BYTES_MAX`].
        location: String,
        /// How large it is.
        bytes: u64,
        /// Its checksum.
        sha256: [u8; 32],
    },
}

impl JobResult {
    /// Bytes of its text in an entry and in the record of its job.
    pub fn text_bytes(&self) -> usize {
        match self {
            Self::Inline(text) => text.len(),
            Self::Reference { location, .. } => location.len(),
        }
    }
}
