//! Splits and quotes shell command lines, as far as an import needs to.

/// A word or an operator, with its offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Token<'a> {
    /// The source text, including quotes.
    pub(crate) text: &'a str,
    pub(crate) start: usize,
    pub(crate) is_operator: bool,
}

/// Shell operators, longest first.
const OPERATORS: [&str; 19] = [
    "&>>", "<<<", "<<-", "&>", "&&", "||", ">>", ">&", "<<", "<&", ">|", ";;", ";", "&", "|", "(",
    ")", "<", ">",
];

/// Splits a command line into tokens. Quoted text and substitutions stay within their word.
pub(crate) fn tokens(line: &str) -> Vec<Token<'_>> {
    let mut tokens = Vec::new();
    let mut start = 0;
    while let Some(rest) = line.get(start..).filter(|rest| !rest.is_empty()) {
        let blank = rest.len() - rest.trim_start_matches([' ', '\t']).len();
        start += blank;
        let Some(rest) = line.get(start..).filter(|rest| !rest.is_empty()) else { break };
        // The rest of the line is a comment.
        if rest.starts_with('#') {
            break;
        }
        let operator = OPERATORS.iter().find(|operator| rest.starts_with(**operator));
        let is_line_end = rest.starts_with('\n');
        let length = match operator {
            Some(operator) => operator.len(),
            None if is_line_end => 1,
            None => word_length(rest),
        };
        let text = rest.get(..length).unwrap_or(rest);
        tokens.push(Token { text, start, is_operator: operator.is_some() || is_line_end });
        start += length.max(1);
    }
    tokens
}

/// Returns the length in bytes of the first word.
fn word_length(text: &str) -> usize {
    let mut quote = None;
    let mut depth = 0_usize;
    let mut before = ' ';
    for (at, c) in text.char_indices() {
        let is_escaped = before == '\\' && quote != Some('\'');
        before = if is_escaped { ' ' } else { c };
        if is_escaped {
            continue;
        }
        match (quote, c) {
            (Some(open), _) if open == c => quote = None,
            (None, '\'' | '"' | '`') => quote = Some(c),
            (None, '(') if depth > 0 || text.get(..at).is_some_and(|t| t.ends_with('$')) => {
                depth += 1;
            }
            (None, ')') if depth > 0 => depth -= 1,
            (None, ' ' | '\t' | '\n' | ';' | '&' | '|' | '(' | ')' | '<' | '>') if depth == 0 => {
                return at;
            }
            _ => {}
        }
    }
    text.len()
}

/// Returns the value of a word, or `None` if the shell would expand part of it.
pub(crate) fn plain(word: &str) -> Option<String> {
    let mut quote = None;
    let mut before = ' ';
    for c in word.chars() {
        match (quote, c) {
            _ if before == '\\' && quote != Some('\'') => {
                before = ' ';
                continue;
            }
            (Some(open), _) if open == c => quote = None,
            (None, '\'' | '"') => quote = Some(c),
            (None, '*' | '?' | '[' | '{' | '~') | (None | Some('"'), '$' | '`') => return None,
            (_, _) => {}
        }
        before = c;
    }
    quote.is_none().then(|| unquoted(word))
}

/// Removes quotes and escapes from a word without expanding anything.
pub(crate) fn unquoted(word: &str) -> String {
    let mut text = String::new();
    let mut quote = None;
    let mut chars = word.chars().peekable();
    while let Some(c) = chars.next() {
        match (quote, c) {
            (Some(open), _) if open == c => quote = None,
            (None, '\'' | '"') => quote = Some(c),
            (Some('\''), _) => text.push(c),
            (None, '\\') => text.extend(chars.next()),
            (Some(_), '\\') if chars.peek().is_some_and(|next| "\"\\".contains(*next)) => {
                text.extend(chars.next());
            }
            (_, _) => text.push(c),
        }
    }
    text
}

/// Splits a line at spaces, honoring quotes and backslashes but no other shell syntax.
pub(crate) fn split(line: &str) -> Vec<String> {
    split_until(line, &[]).0
}

/// Splits a line like [`split`] up to its first unquoted operator. Returns the words and the rest of the line.
pub(crate) fn split_until_operator(line: &str) -> (Vec<String>, &str) {
    split_until(line, &[';', '&', '|', '<', '>'])
}

fn split_until<'a>(line: &'a str, operators: &[char]) -> (Vec<String>, &'a str) {
    let (mut words, mut word, mut quote) = (Vec::new(), None::<String>, None);
    let mut chars = line.char_indices();
    let mut rest = "";
    while let Some((at, c)) = chars.next() {
        match (quote, c) {
            (Some(open), _) if open == c => quote = None,
            (None, '\'' | '"') => {
                quote = Some(c);
                word.get_or_insert_default();
            }
            (None | Some('"'), '\\') => {
                word.get_or_insert_default().extend(chars.next().map(|(_, c)| c));
            }
            (None, ' ' | '\t' | '\r' | '\n') => words.extend(word.take()),
            (None, _) if operators.contains(&c) => {
                // The number in `2>` belongs to the operator.
                let number = word.take_if(|word| c == '>' && word.parse::<u8>().is_ok());
                rest = line.get(at - number.map_or(0, |number| number.len())..).unwrap_or_default();
                break;
            }
            (_, _) => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    (words, rest)
}

/// Quotes `text` as a single shell word.
pub fn quoted(text: &str) -> String {
    let is_safe = |c: char| c.is_alphanumeric() || "-_./:=@%+,".contains(c);
    if !text.is_empty() && text.chars().all(is_safe) {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// Quotes the words and joins them into a command line.
pub(crate) fn joined(words: &[String]) -> String {
    words.iter().map(|word| quoted(word)).collect::<Vec<_>>().join(" ")
}

/// Returns whether a shell accepts the text as the name of a variable.
pub(crate) fn is_name(text: &str) -> bool {
    text.starts_with(|c: char| !c.is_ascii_digit())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

/// Returns the last component of a path.
pub(crate) fn base_name(path: &str) -> &str {
    path.trim_end_matches('/').rsplit('/').next().unwrap_or(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<&str> {
        tokens(line).iter().map(|token| token.text).collect()
    }

    #[test]
    fn tokenizes_like_a_shell() {
        assert_eq!(words("a 'b c' \"d $(e f)\" g\\ h"), ["a", "'b c'", "\"d $(e f)\"", "g\\ h"]);
        assert_eq!(
            words("a>b 2>&1&&c;d # e"),
            ["a", ">", "b", "2", ">&", "1", "&&", "c", ";", "d"]
        );
        assert_eq!(words("echo $(a | b) | c"), ["echo", "$(a | b)", "|", "c"]);
        assert_eq!(words("é 'ü"), ["é", "'ü"]);
    }

    #[test]
    fn a_word_is_plain_if_it_has_no_expansions() {
        for (word, expected) in [
            ("'a b'", Some("a b")),
            ("a\\ b", Some("a b")),
            ("\"a\\\"b\"", Some("a\"b")),
            ("$HOME", None),
            ("*.sh", None),
            ("'$HOME'", Some("$HOME")),
        ] {
            assert_eq!(plain(word).as_deref(), expected, "{word}");
        }
        for text in ["", "a b", "it's", "$x", "a/b.c"] {
            assert_eq!(plain(&quoted(text)).as_deref(), Some(text));
        }
    }
}
