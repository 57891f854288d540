//! Worker labels, such as `zone=eu`, `gpu=a100` or `spot`.

use std::collections::BTreeMap;

use crate::record::bounds::truncated;
use crate::record::limits::{LABEL_BYTES_MAX, LABELS_MAX};

/// Label values by name. A value may be empty.
pub type Labels = BTreeMap<String, String>;

/// Validates the labels of a worker or an invitation.
///
/// # Errors
/// Returns a message with the invalid label and the rule that it breaks.
pub fn check_labels(labels: &Labels) -> Result<(), String> {
    if labels.len() > LABELS_MAX {
        return Err(format!("{} labels exceed the limit of {LABELS_MAX}", labels.len()));
    }
    for (name, value) in labels {
        if !(1..=LABEL_BYTES_MAX).contains(&name.len()) || !name.chars().all(is_word_char) {
            return Err(format!(
                "label {:?}: a name must have 1 to {LABEL_BYTES_MAX} letters, digits, `.`, `_`, `-` or `/`",
                truncated(name)
            ));
        }
        if value.len() > LABEL_BYTES_MAX || value.chars().any(char::is_control) {
            return Err(format!(
                "label {name:?}: a value must have at most {LABEL_BYTES_MAX} bytes and no control characters"
            ));
        }
    }
    Ok(())
}

/// Checks whether a character is allowed in a label name or an unquoted value.
pub(super) const fn is_word_char(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || matches!(letter, '.' | '_' | '-' | '/')
}
