//! The result that a run returns to the job's submitter.

use std::sync::Arc;

/// The result of a run. For a failed run, an inline result is the error message.
#[derive(Debug, Clone, PartialEq, Eq, GetSize)]
pub enum JobResult {
    /// The result itself, at most [`crate::limits::RESULT_BYTES_MAX`].
    Inline(Arc<str>),
    /// A reference to a larger result that is stored elsewhere.
    Reference {
        /// A path or URL, at most [`crate::limits::RESULT_LOCATION_BYTES_MAX`].
        location: String,
        /// The size of the result.
        bytes: u64,
        sha256: [u8; 32],
    },
}

impl JobResult {
    /// Returns the size of the text that is stored in the log and the job's record.
    pub fn text_bytes(&self) -> usize {
        match self {
            Self::Inline(text) => text.len(),
            Self::Reference { location, .. } => location.len(),
        }
    }
}
