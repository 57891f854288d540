//! Finds the keys, values and comments of a jobs file, for the colors in the editor.
//!
//! It uses the parser that reads these files, so the colors show how the cluster reads a text. That parser continues
//! after an error.

use toml_parser::Source;
use toml_parser::parser::{Event, EventKind, RecursionGuard, parse_document};

/// The size of the largest text that gets colors. It takes a few milliseconds.
pub const HIGHLIGHTED_BYTES_MAX: usize = 128 * 1024;

/// The deepest nesting that is parsed, which protects the stack.
const DEPTH_MAX: u32 = 32;

/// The start and the end of a piece of text in bytes, and its CSS class.
pub type Token = (usize, usize, &'static str);

/// Returns the tokens that have a color, in the order of the text.
pub fn highlight(text: &str) -> Vec<Token> {
    let mut events: Vec<Event> = Vec::new();
    let tokens = Source::new(text).lex().into_vec();
    parse_document(&tokens, &mut RecursionGuard::new(&mut events, DEPTH_MAX), &mut ());
    let mut is_header = false;
    let token = |event: &Event| {
        let kind = event.kind();
        is_header = matches!(kind, EventKind::StdTableOpen | EventKind::ArrayTableOpen)
            || is_header && kind != EventKind::Newline;
        #[expect(clippy::wildcard_enum_match_arm, reason = "punctuation has no colour")]
        let class = match kind {
            EventKind::Comment => "comment",
            EventKind::Scalar if event.encoding().is_some() => "string",
            EventKind::Scalar => "value",
            _ if is_header => "table",
            EventKind::SimpleKey => "name",
            _ => return None,
        };
        Some((event.span().start(), event.span().end(), class))
    };
    events.iter().filter_map(token).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn colors_continue_after_an_error() {
        let text = "[a]\n= oops\nb = '# ü' # c\nd = 1";
        let all = highlight(text);
        let shown: Vec<_> = all.iter().map(|it| (text.get(it.0..it.1).unwrap(), it.2)).collect();
        assert!(shown.starts_with(&[("[", "table"), ("a", "table"), ("]", "table")]), "{shown:?}");
        let end =
            [("b", "name"), ("'# ü'", "string"), ("# c", "comment"), ("d", "name"), ("1", "value")];
        assert!(shown.ends_with(&end), "{shown:?}");
    }

    #[test]
    fn deep_nesting_does_not_overflow_the_stack() {
        let text = format!("a = {}", "[".repeat(HIGHLIGHTED_BYTES_MAX));
        assert_eq!(highlight(&text).first(), Some(&(0, 1, "name")));
    }
}
