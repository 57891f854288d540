//! A bounded buffer of one job's output, with scrolling and search.

use std::collections::VecDeque;

use stint_client::Written;
use stint_client::v0::LogLine;

use crate::limits;
use crate::text;

/// One output line with its terminal escape sequences removed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Printable {
    pub(crate) number: u64,
    /// The API's name for the stream that it came from.
    pub(crate) source: String,
    pub(crate) text: String,
}

/// The latest lines of one job, and the scroll position.
#[derive(Debug, Clone, Default)]
pub(crate) struct Output {
    pub(crate) job: String,
    pub(crate) lines: VecDeque<Printable>,
    /// The first visible line. `None` follows the end.
    pub(crate) position: Option<usize>,
    /// The search text.
    pub(crate) words: String,
    pub(crate) has_ended: bool,
}

impl Output {
    pub(crate) fn of(job: String) -> Self {
        Self { job, ..Self::default() }
    }

    /// Appends lines, dropping the oldest beyond the limit.
    pub(crate) fn take(&mut self, lines: Vec<LogLine>) {
        for line in lines {
            let written = Written::of(&line).bytes;
            let text = text::output(&String::from_utf8_lossy(&written), limits::LINE_CHARS_MAX);
            self.lines.push_back(Printable { number: line.line_num, source: line.source, text });
            if self.lines.len() > limits::LINES_MAX {
                self.lines.pop_front();
                self.position = self.position.map(|position| position.saturating_sub(1));
            }
        }
    }

    /// Returns the first visible line in a view of `height` rows.
    pub(crate) fn first(&self, height: usize) -> usize {
        let last = self.lines.len().saturating_sub(height);
        self.position.map_or(last, |position| position.min(last))
    }

    /// Scrolls by `by` lines. Reaching the end resumes following.
    pub(crate) fn move_by(&mut self, by: isize, height: usize) {
        let last = self.lines.len().saturating_sub(height);
        let position = self.first(height).saturating_add_signed(by);
        self.position = (position < last).then_some(position);
    }

    /// Scrolls to the next match after the first visible line, wrapping around. Returns whether there is one.
    pub(crate) fn next_match(&mut self, height: usize) -> bool {
        let words = self.words.to_lowercase();
        let from = self.position.map_or(0, |_| self.first(height) + 1);
        let count = self.lines.len();
        let found = (from..count).chain(0..from.min(count)).find(|&i| {
            self.lines.get(i).is_some_and(|line| line.text.to_lowercase().contains(&words))
        });
        self.position = found.or(self.position);
        found.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(range: std::ops::Range<u64>) -> Vec<LogLine> {
        let line = |n| LogLine {
            data: format!("line {n}"),
            line_num: n,
            source: "stdout".into(),
            at: None,
        };
        range.map(line).collect()
    }

    #[test]
    fn scrolling_up_pauses_following() {
        let mut output = Output::of("a".into());
        output.take(lines(0..100));
        assert_eq!(output.first(10), 90);
        output.take(lines(100..110));
        assert_eq!(output.first(10), 100);
        output.move_by(-1, 10);
        output.take(lines(110..120));
        assert_eq!(output.first(10), 99, "the scroll position is kept");
        output.move_by(100, 10);
        output.take(lines(120..130));
        assert_eq!(output.first(10), 120);
    }

    #[test]
    fn only_the_latest_lines_are_kept() {
        let mut output = Output::of("a".into());
        let max = u64::try_from(limits::LINES_MAX).expect("the limit fits in u64");
        output.take(lines(0..max));
        output.position = Some(50);
        output.take(lines(max..max + 20));
        assert_eq!(output.lines.len(), limits::LINES_MAX);
        assert_eq!(output.lines.front().map(|line| line.number), Some(20));
        assert_eq!(output.position, Some(30), "the same line");
    }

    #[test]
    fn search_wraps_around() {
        let mut output = Output::of("a".into());
        output.take(lines(0..30));
        output.words = "LINE 2".into();
        let mut positions = Vec::new();
        for _ in 0..12 {
            assert!(output.next_match(1));
            positions.push(output.position);
        }
        assert_eq!(positions.first(), Some(&Some(2)));
        assert_eq!(positions.get(1), Some(&Some(20)));
        assert_eq!(positions.get(11), Some(&Some(2)), "{positions:?}");
        output.words = "nowhere".into();
        assert!(!output.next_match(1));
    }
}
