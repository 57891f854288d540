//! Quotes, escapes and variables in the values of a unit, as systemd reads them.

use crate::shell;

/// The words of a value.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Words {
    /// A list for each command; an unquoted `;` separates commands.
    pub(super) commands: Vec<Vec<String>>,
    /// The position among all words of the first one with an unknown escape, which keeps its backslash.
    pub(super) unknown_escape: Option<usize>,
}

/// Splits a value into words. Returns `None` if a quote is not closed or an escape is not valid UTF-8.
pub(super) fn split(value: &str) -> Option<Words> {
    let mut words = Words::default();
    let (mut command, mut count) = (Vec::new(), 0);
    let mut rest = value.trim_start();
    while !rest.is_empty() {
        let after = |word: &str| {
            rest.strip_prefix(word)
                .filter(|after| after.is_empty() || after.starts_with([' ', '\t']))
        };
        if let Some(after) = after(";") {
            words.commands.push(std::mem::take(&mut command));
            rest = after;
        } else if let Some(after) = after("\\;") {
            command.push(";".to_owned());
            rest = after;
        } else {
            let (word, is_known) = take_word(&mut rest)?;
            words.unknown_escape = words.unknown_escape.or((!is_known).then_some(count));
            command.push(word);
            count += 1;
        }
        rest = rest.trim_start_matches([' ', '\t']);
    }
    words.commands.push(command);
    words.commands.retain(|command| !command.is_empty());
    Some(words)
}

/// Removes the first word from `rest`. Returns the word, and whether all of its escapes were recognized.
fn take_word(rest: &mut &str) -> Option<(String, bool)> {
    let (mut bytes, mut is_known, mut quote) = (Vec::new(), true, None);
    let mut chars = rest.chars();
    while let Some(c) = chars.next() {
        match (quote, c) {
            (Some(open), _) if open == c => quote = None,
            (None, '"' | '\'') => quote = Some(c),
            (None, ' ' | '\t') => break,
            (_, '\\') => {
                if let Some(after) = unescape(chars.as_str(), &mut bytes) {
                    chars = after.chars();
                } else {
                    is_known = false;
                    bytes.push(b'\\');
                    bytes.extend(chars.next().map_or_default(String::from).bytes());
                }
            }
            (_, _) => bytes.extend(c.encode_utf8(&mut [0; 4]).bytes()),
        }
    }
    *rest = chars.as_str();
    String::from_utf8(bytes).ok().filter(|_| quote.is_none()).map(|word| (word, is_known))
}

/// Appends the value of the escape at the start of `text`, which follows a backslash. Returns the rest.
fn unescape<'a>(text: &'a str, bytes: &mut Vec<u8>) -> Option<&'a str> {
    let (first, after) = text.split_at_checked(1)?;
    let number = |text: &'a str, digits: usize, radix: u32| {
        let (number, rest) = text.split_at_checked(digits)?;
        let is_plain = number.chars().all(|c| c.is_digit(radix));
        Some((u32::from_str_radix(number, radix).ok().filter(|code| is_plain && *code > 0)?, rest))
    };
    let (code, rest) = match first {
        "a" => (7, after),
        "b" => (8, after),
        "t" => (9, after),
        "n" => (10, after),
        "v" => (11, after),
        "f" => (12, after),
        "r" => (13, after),
        "s" => (32, after),
        "\\" | "\"" | "'" => (u32::from(first.chars().next()?), after),
        "x" => number(after, 2, 16)?,
        "u" | "U" => {
            let (code, rest) = number(after, if first == "u" { 4 } else { 8 }, 16)?;
            bytes.extend(char::from_u32(code)?.encode_utf8(&mut [0; 4]).bytes());
            return Some(rest);
        }
        _ => number(text, 3, 8)?,
    };
    bytes.push(u8::try_from(code).ok()?);
    Some(rest)
}

/// A part of a word.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Piece<'a> {
    Text(&'a str),
    /// `${NAME}`.
    Variable(&'a str),
}

/// Returns the name in a word `$NAME`, whose value is split into several words.
pub(super) fn split_variable(word: &str) -> Option<&str> {
    word.strip_prefix('$').filter(|name| !name.starts_with(['{', '$']))
}

/// Splits a word at `${NAME}`. `$$` is a dollar sign; `$NAME` and `${NAME:-x}` stay as they are.
pub(super) fn pieces(word: &str) -> Vec<Piece<'_>> {
    let mut pieces = Vec::new();
    let mut rest = word;
    while let Some((before, after)) = rest.split_once('$') {
        pieces.push(Piece::Text(before));
        let variable = after.strip_prefix('{').and_then(|inner| {
            let (name, after) = inner.split_at(inner.find(['}', ':', '$'])?);
            Some((name, after.strip_prefix('}')?))
        });
        rest = if let Some((name, after)) = variable {
            pieces.push(Piece::Variable(name));
            after
        } else {
            pieces.push(Piece::Text("$"));
            after.strip_prefix('$').unwrap_or(after)
        };
    }
    pieces.push(Piece::Text(rest));
    pieces
}

/// A command argument. Known variables are expanded, and the others are left for the shell.
#[derive(Debug, Default)]
pub(super) struct Argument {
    /// The quoted shell text up to and including the last variable that is expanded at run time.
    pub(super) dynamic: String,
    /// The literal text that follows `dynamic`.
    pub(super) text: String,
    /// Whether `dynamic` is a call of [`SPLIT`], whose output needs `eval`.
    pub(super) is_split: bool,
}

/// A shell function that splits a value as systemd does, and quotes every character for `eval`.
pub(super) const SPLIT: &str = r#"words() {
  rest=$1 quote=
  while [ -n "$rest" ]; do
    c=${rest%"${rest#?}"}; rest=${rest#?}
    case $quote$c in
      [[:space:]]) printf ' '; continue ;;
      \' | \") quote=$c; printf "''"; continue ;;
      \'\' | \"\") quote=; continue ;;
      *\\) c=${rest%"${rest#?}"}; rest=${rest#?} ;;
    esac
    case $c in \') printf '"%s"' "$c" ;; *) printf "'%s'" "$c" ;; esac
  done
}"#;

impl Argument {
    pub(super) fn of_text(text: String) -> Self {
        Self { text, ..Self::default() }
    }

    /// Returns the words of a variable that only the running job knows.
    pub(super) fn of_words(name: &str) -> Self {
        Self { dynamic: format!("\"$(words \"${name}\")\""), is_split: true, ..Self::default() }
    }

    /// Appends a variable for the shell to fill in.
    pub(super) fn push_variable(&mut self, name: &str) {
        if !self.text.is_empty() {
            self.dynamic.push_str(&shell::quoted(&std::mem::take(&mut self.text)));
        }
        self.dynamic.extend(["\"${", name, "}\""]);
    }

    /// Formats the argument as a shell word.
    pub(super) fn for_shell(&self) -> String {
        if self.text.is_empty() && !self.dynamic.is_empty() {
            return self.dynamic.clone();
        }
        format!("{}{}", self.dynamic, shell::quoted(&self.text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected words are those that `systemd-analyze verify` 252 prints.
    #[test]
    fn splits_values_like_systemd() {
        let words =
            split(r#"a '.*\.tmp' 'a\x2db' a\ b \101 \u00e9 a"b c"d '' ; e \; ";""#).unwrap();
        let first = vec!["a", r".*\.tmp", "a-b", r"a\ b", "A", "é", "ab cd", ""];
        assert_eq!(words.commands, [first, vec!["e", ";", ";"]]);
        assert_eq!(words.unknown_escape, Some(1));
        assert_eq!(split("a 'b"), None);
    }
}
