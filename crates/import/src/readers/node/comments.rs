//! Extracts YAML comments, which the parser drops, so that they can be kept in the output.

use std::collections::BTreeMap;

use crate::plan::Keys;

/// Comments by line number.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Comments(BTreeMap<usize, Comment>);

#[derive(Debug, Clone, PartialEq, Eq)]
struct Comment {
    /// The text, including the `#`.
    text: String,
    /// Whether the comment is alone on its line.
    is_alone: bool,
}

impl Comments {
    /// Extracts the comments of `text`. `texts` holds the inclusive line ranges of multi-line scalars, where
    /// `#` is content.
    pub(super) fn of(text: &str, texts: &[(usize, usize)]) -> Self {
        let mut comments = BTreeMap::new();
        let mut texts = texts.iter().copied().peekable();
        for (number, line) in (1..).zip(text.lines()) {
            while texts.next_if(|(_, last)| *last < number).is_some() {}
            if texts.peek().is_some_and(|(first, _)| *first <= number) {
                continue;
            }
            let Some((before, text)) = comment_start(line).and_then(|at| line.split_at_checked(at))
            else {
                continue;
            };
            let text = text.trim_end().to_owned();
            let is_alone = before.trim().is_empty();
            comments.insert(number, Comment { text, is_alone });
        }
        Self(comments)
    }

    /// Removes and returns the comments in an inclusive range of lines.
    pub(crate) fn take(&mut self, first: usize, last: usize) -> Vec<String> {
        let lines: Vec<_> = self.0.range(first..=last.max(first)).map(|(line, _)| *line).collect();
        lines.iter().filter_map(|line| self.0.remove(line)).map(|comment| comment.text).collect()
    }

    /// Attaches the comments above and at the end of `line` to the key that the line was translated to.
    pub(crate) fn move_to(&mut self, keys: &mut Keys, name: &str, line: usize) {
        let Some(key) = keys.0.iter_mut().find(|key| key.name == name) else { return };
        if let Some(beside) = self.0.remove(&line) {
            key.beside = Some(beside.text.trim_start_matches(['#', ' ']).to_owned());
        }
        let mut above = Vec::new();
        for line in (1..line).rev() {
            if !self.0.get(&line).is_some_and(|comment| comment.is_alone) {
                break;
            }
            above.extend(self.0.remove(&line).map(|comment| comment.text));
        }
        above.reverse();
        key.above.splice(0..0, above);
    }
}

/// Returns the offset at which the line's comment starts.
fn comment_start(line: &str) -> Option<usize> {
    let mut quote = None;
    let mut before = ' ';
    for (at, c) in line.char_indices() {
        match quote {
            Some('"') if before == '\\' => {
                before = ' ';
                continue;
            }
            Some(open) if open == c => quote = None,
            None if matches!(c, '"' | '\'') && " [{,:\t".contains(before) => quote = Some(c),
            None if c == '#' && before.is_whitespace() => return Some(at),
            Some(_) | None => {}
        }
        before = c;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_comments_outside_of_quotes() {
        for (line, comment) in [
            ("# a", Some("# a")),
            ("a: 1  # b", Some("# b")),
            ("a: \"1 # 2\" # b", Some("# b")),
            ("a: don't # b", Some("# b")),
            ("a: 'it # is'", None),
            ("a: 1#2", None),
        ] {
            assert_eq!(comment_start(line).and_then(|at| line.get(at..)), comment, "{line}");
        }
    }
}
