//! Checks that the state machine stores no wording of its own: adjacent words in the state must come from a command.
//!
//! It reads debug output, so it also covers fields that are added later.

use std::collections::BTreeSet;
use std::fmt::Debug;

use stint_core::{Event, limits};

/// The spaces between words in all commands so far, each with two letters on either side. Whole words would not match
/// after a truncation or in a template.
#[derive(Default)]
pub(super) struct Wording(BTreeSet<String>);

impl Wording {
    pub(super) fn allow(&mut self, source: &impl Debug) {
        self.0.extend(gaps(&format!("{source:?}")).map(|(_, gap)| gap.to_owned()));
    }

    pub(super) fn check(&self, record: &impl Debug) {
        let text = format!("{record:?}");
        if let Some((at, _)) = gaps(&text).find(|(_, gap)| !self.0.contains(*gap)) {
            let around = &text.as_bytes()[at.saturating_sub(60)..text.len().min(at + 60)];
            panic!(
                "wording is stored, which needs a `Phrase`: {}",
                String::from_utf8_lossy(around)
            );
        }
    }
}

/// Checks that the end reason of a finished job is within its limits, and can be worded.
pub(super) fn check_end_reason(event: &Event) {
    if let Event::Ended(job) = event
        && let Some(reason) = job.end_reason()
    {
        let text = reason.detail.to_string();
        assert!(reason.detail.as_stored().len() <= limits::DETAIL_BYTES_MAX, "{reason:?}");
        assert!((1..=limits::REASON_BYTES_MAX).contains(&text.len()), "{reason:?}");
        assert!(!text.contains('\0'), "{reason:?}");
    }
}

fn gaps(text: &str) -> impl Iterator<Item = (usize, &str)> {
    text.match_indices(' ').filter_map(|(at, _)| {
        let gap = text.get(at.checked_sub(2)?..at + 3)?;
        [1, 3, 0, 4].iter().all(|at| gap.as_bytes()[*at].is_ascii_lowercase()).then_some((at, gap))
    })
}
