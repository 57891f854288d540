//! Reads the text of released replicas that do not send the kinds of their warnings.
//!
//! The words here are those of the releases up to ba76e9cd. They stay as they are when our messages change.

use crate::peers::warning::WarningKind;

/// Guesses the kind of a warning from a replica that sent only its text.
pub(super) fn warning_kind(text: &str) -> WarningKind {
    if text.starts_with("a worker was refused: ") {
        WarningKind::RefusedWorker
    } else if text.contains("certificate") && text.contains("expire") {
        WarningKind::Certificate
    } else if text.contains("disk") {
        WarningKind::Disk
    } else if text.contains("memory") {
        WarningKind::Memory
    } else {
        WarningKind::Other
    }
}
