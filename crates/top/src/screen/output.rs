//! The job output view.

use crate::cells::Tone;
use crate::output::{Output, Printable};
use crate::text;

/// Returns the header line.
pub(crate) fn head(output: &Output, height: usize) -> String {
    let first = output.first(height);
    let count = output.lines.len();
    let position = match (output.position, output.has_ended) {
        (Some(_), _) => format!("line {} of {count}; press end to follow", first + 1),
        (None, true) => format!("{}; complete", text::counted(count, "line")),
        (None, false) => format!("{}; following", text::counted(count, "line")),
    };
    let words =
        if output.words.is_empty() { String::new() } else { format!("   / {}", output.words) };
    format!("output of {}   {position}{words}", output.job)
}

/// Returns the visible lines.
pub(crate) fn lines(output: &Output, height: usize) -> Vec<(String, Tone)> {
    let words = output.words.to_lowercase();
    let line = |line: &Printable| {
        let (mark, tone) = match line.source.as_str() {
            "stderr" => ('E', Tone::Warn),
            "stint" => ('S', Tone::Faint),
            _ => (' ', Tone::Plain),
        };
        let has_words = !words.is_empty() && line.text.to_lowercase().contains(&words);
        let tone = if has_words { Tone::Good } else { tone };
        (format!("{:>6} {mark} {}", line.number, line.text), tone)
    };
    output.lines.iter().skip(output.first(height)).take(height).map(line).collect()
}
