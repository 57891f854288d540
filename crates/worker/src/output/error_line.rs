//! Finds the line of a run's output that best explains a failure. The cluster groups failures by it.

use stint_core::limits::ERROR_LINE_BYTES_MAX;
use stint_core::{Line, Stream};

/// The beginnings of lines that runtimes print after any error.
const TRAILERS: [&str; 4] =
    ["Node.js v", "exit status ", "note: run with `RUST_BACKTRACE", "(Background on this error"];

/// The best line so far: the last one of the highest rank.
#[derive(Debug, Default)]
pub(crate) struct ErrorLine(Option<(Rank, String)>);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Stdout,
    /// A line of stderr that belongs to an earlier one, such as a frame of a stack trace.
    Continuation,
    Stderr,
}

impl ErrorLine {
    pub(crate) fn observe(&mut self, lines: &[Line]) {
        let mut best: Option<(Rank, &Line)> = None;
        for line in lines.iter().rev() {
            let rank = rank(line);
            if rank > best.map(|(rank, _)| rank) && line.text.contains(char::is_alphabetic) {
                best = rank.map(|rank| (rank, line));
            }
        }
        if let Some((rank, line)) = best
            && self.0.as_ref().is_none_or(|(known, _)| *known <= rank)
        {
            self.0 = Some((rank, shortened(&line.text)));
        }
    }

    pub(crate) fn take(&mut self) -> Option<String> {
        self.0.take().map(|(_, text)| text)
    }
}

fn rank(line: &Line) -> Option<Rank> {
    let is_trailer = || TRAILERS.iter().any(|start| line.text.starts_with(start));
    match line.stream {
        Stream::Out => Some(Rank::Stdout),
        Stream::Err if line.text.starts_with([' ', '\t']) || is_trailer() => {
            Some(Rank::Continuation)
        }
        Stream::Err => Some(Rank::Stderr),
        Stream::Note => None,
    }
}

/// Returns as much of a line as the cluster stores, without colors.
pub(crate) fn shortened(line: &str) -> String {
    // Color codes take space that the result does not need.
    let (start, _) = line.split_at(line.floor_char_boundary(4 * ERROR_LINE_BYTES_MAX));
    let mut text = super::sanitize::single_line(start.trim()).replace('\t', " ");
    text.truncate(text.floor_char_boundary(ERROR_LINE_BYTES_MAX));
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_line_skips_stack_frames_and_trailers() {
        for stderr in [
            "Traceback (most recent call last):\n  File \"a.py\"\nError: refused\n\n",
            "Error: refused\n    at connect (net.js:1) {\n  port: 5432\n}\n\nNode.js v22.1.0",
            "starting\n\u{1b}[31mError: refused\u{1b}[0m",
        ] {
            let line = |stream, text: &str| Line { stream, text: text.to_owned() };
            let mut found = ErrorLine::default();
            found.observe(&stderr.lines().map(|text| line(Stream::Err, text)).collect::<Vec<_>>());
            found.observe(&[line(Stream::Out, "cleaning up"), line(Stream::Note, "no retry")]);
            assert_eq!(found.take().as_deref(), Some("Error: refused"), "{stderr}");
        }
    }
}
