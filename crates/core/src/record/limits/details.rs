//! The limits on stored descriptions.

use super::{
    APPROVAL_TEXT_BYTES_MAX, GENERATIONS_MAX, LABEL_BYTES_MAX, MISSING_HOSTS_MAX, NAME_BYTES_MAX,
    REASON_BYTES_MAX,
};

/// The most text in the arguments of a [`crate::Detail`].
pub const DETAIL_TEXT_BYTES_MAX: usize = 1_536;

/// The size limit of a stored [`crate::Detail`]. JSON takes up to six bytes for one of text, and a phrase up to 128 for
/// its numbers. A detail has at most eight phrases, and one more for each enclosing fan-out.
pub const DETAIL_BYTES_MAX: usize = 6 * DETAIL_TEXT_BYTES_MAX + 128 * (8 + GENERATIONS_MAX);

// The longest notifications lose no text.
const _: () = {
    assert!(REASON_BYTES_MAX + NAME_BYTES_MAX <= DETAIL_TEXT_BYTES_MAX);
    assert!(APPROVAL_TEXT_BYTES_MAX + 2 * NAME_BYTES_MAX <= DETAIL_TEXT_BYTES_MAX);
    assert!(MISSING_HOSTS_MAX * LABEL_BYTES_MAX + NAME_BYTES_MAX <= DETAIL_TEXT_BYTES_MAX);
};
