//! Enforces a run's output limits.

use stint_core::{Line, Stream};
use stint_declare::OutputLimits;

use crate::handover::format::Allowance;

/// The decision about one line.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Decision {
    Granted,
    /// The first line over the limit, which this note replaces.
    Exhausted(Line),
    Dropped,
}

impl Allowance {
    pub(super) fn new(limits: OutputLimits, line_count: u64) -> Self {
        let OutputLimits { line_bytes_max, lines_max, bytes_max } = limits;
        let (lines_left, bytes_left) = (lines_max.saturating_sub(line_count), bytes_max);
        Self { line_bytes_max, lines_max, bytes_max, lines_left, bytes_left, is_exhausted: false }
    }

    /// Returns an allowance that silently drops everything.
    pub(super) fn none() -> Self {
        Self { is_exhausted: true, ..Self::default() }
    }

    pub(super) fn admit(&mut self, line: &Line) -> Decision {
        if self.is_exhausted {
            return Decision::Dropped;
        }
        // The line feed is counted too, so that empty lines are not free.
        let bytes = u64::try_from(line.text.len()).unwrap_or(u64::MAX).saturating_add(1);
        match (self.lines_left.checked_sub(1), self.bytes_left.checked_sub(bytes)) {
            (Some(lines_left), Some(bytes_left)) => {
                (self.lines_left, self.bytes_left) = (lines_left, bytes_left);
                Decision::Granted
            }
            (lines_left, _) => {
                self.is_exhausted = true;
                let limit = if lines_left.is_none() {
                    format!("{} lines", self.lines_max)
                } else {
                    format!("{} bytes", self.bytes_max)
                };
                let text =
                    format!("the output has reached its limit of {limit}; the rest is dropped");
                Decision::Exhausted(Line { stream: Stream::Note, text })
            }
        }
    }
}
