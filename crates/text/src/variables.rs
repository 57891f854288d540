//! Reads variables in the format of systemd's `EnvironmentFile=`, as systemd.exec(5) describes it.

use std::str::Chars;

/// The contents of an environment file.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Variables {
    /// The names and values, in the order of the file.
    pub all: Vec<(String, String)>,
    /// The lines that were probably not read as intended, each with its number and the reason.
    pub doubts: Vec<(usize, &'static str)>,
}

/// Parses the text of an environment file. As in systemd, no line is an error.
pub fn variables(text: &str) -> Variables {
    let (mut found, mut rest, mut number) = (Variables::default(), text, 1);
    while !rest.is_empty() {
        let (line, mut after) = rest.split_once('\n').unwrap_or((rest, ""));
        let content = line.trim_start_matches(BLANKS);
        if let Some((name, start)) =
            content.split_once('=').filter(|_| !content.starts_with(['#', ';']))
        {
            let mut chars = rest.get(line.len() - start.len()..).unwrap_or_default().chars();
            let (value, is_closed) = value(&mut chars);
            after = chars.as_str();
            let written = rest.get(line.len() - start.len()..rest.len() - after.len());
            let name = name.trim_end_matches(BLANKS);
            if is_name(name) {
                found.all.push((name.to_owned(), value));
                let doubt = written.filter(|_| is_closed).and_then(dotenv_difference);
                found.doubts.extend(doubt.map(|why| (number, why)));
            } else {
                found.doubts.push((
                    number,
                    "ignored, because only a name can precede the =, without `export`",
                ));
            }
            if !is_closed {
                found
                    .doubts
                    .push((number, "a quote is not closed, so the value has the rest of the file"));
            }
        } else if !content.is_empty() && !content.starts_with(['#', ';']) {
            found.doubts.push((number, "ignored, because it has no ="));
        }
        number += rest.strip_suffix(after).unwrap_or_default().matches('\n').count();
        rest = after;
    }
    found
}

/// Explains how the libraries for `.env` files would read a value differently. They differ from each other too, so only
/// the forms on which all agree with systemd pass.
fn dotenv_difference(written: &str) -> Option<&'static str> {
    let written = written.trim_matches([' ', '\t', '\n']);
    let quote = written.chars().next().filter(|c| ['\'', '"'].contains(c));
    let unescaped = written.replace("\\\\", "").replace("\\\"", "").replace("\\$", "");
    let mut parts =
        if quote == Some('"') { &unescaped } else { written }.split(quote.unwrap_or('\0'));
    let inside = parts.nth(usize::from(quote.is_some()))?;
    let is_name_start = |c: char| c == '{' || c == '_' || c.is_ascii_alphabetic();
    if quote.is_some() && !parts.eq([""]) {
        Some("unlike in a .env file, the text after the closing quote is part of the value")
    } else if quote == Some('\'') {
        None
    } else if quote.is_none() && inside.contains('#') {
        Some(
            "unlike in a .env file, the # and the rest are part of the value; if that is meant, put it in single quotes",
        )
    } else if inside.split('$').skip(1).any(|rest| rest.starts_with(is_name_start)) {
        Some(
            "unlike in a .env file, $NAME is not expanded; if that is meant, put the value in single quotes",
        )
    } else if inside.contains('\\') || quote.is_none() && inside.starts_with('`') {
        Some(
            "backslashes and backticks do not work as in a .env file; put the exact value in single quotes",
        )
    } else {
        None
    }
}

const BLANKS: [char; 2] = [' ', '\t'];

fn is_name(text: &str) -> bool {
    text.starts_with(|c: char| !c.is_ascii_digit())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

/// Reads a value and the end of its line. Also returns whether its quotes were closed.
fn value(chars: &mut Chars<'_>) -> (String, bool) {
    let mut value = String::new();
    // Quotes count only until the first unquoted character.
    let (mut is_plain, mut kept) = (false, 0);
    while let Some(c) = chars.next().filter(|c| *c != '\n') {
        match c {
            ' ' | '\t' => {
                value.extend(is_plain.then_some(c));
                continue;
            }
            '\'' | '"' if !is_plain => {
                if quoted(chars, c, &mut value).is_none() {
                    return (value, false);
                }
            }
            '\\' => value.extend(chars.next().filter(|c| *c != '\n')),
            _ => value.push(c),
        }
        is_plain |= !matches!(c, '\'' | '"');
        kept = value.len();
    }
    value.truncate(kept);
    (value, true)
}

/// Appends the text up to the closing `quote`. Returns `None` if there is none.
fn quoted(chars: &mut Chars<'_>, quote: char, value: &mut String) -> Option<()> {
    loop {
        match chars.next()? {
            c if c == quote => return Some(()),
            '\\' if quote == '"' => match chars.next()? {
                '\n' => {}
                c @ ('"' | '\\' | '`' | '$') => value.push(c),
                c => value.extend(['\\', c]),
            },
            c => value.push(c),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_not_shell() {
        for (text, expected) in [
            ("A=db?ssl=require&pool=5;x", "db?ssl=require&pool=5;x"),
            (" A = green$tea7 # kept \n", "green$tea7 # kept"),
            ("; note\nA=[\"de\",\"fr\"]", "[\"de\",\"fr\"]"),
            ("A='a\nb' \"\\$\\n\" c'", "a\nb$\\nc'"),
            ("A=a\\\nb\\ ", "ab "),
        ] {
            assert_eq!(variables(text).all, [("A".to_owned(), expected.to_owned())], "{text}");
        }
    }

    #[test]
    fn values_that_dotenv_reads_differently_are_doubted() {
        let doubts = |value: &str| variables(&format!("A={value}\nB=1")).doubts.len();
        for value in [
            "1  # note",
            "a#b",
            "\"a\" # b",
            "'a' 'b'",
            "\"${B} c\"",
            "$B/c",
            "\"a\\nb\"",
            "a\\b",
            "`a`",
        ] {
            assert_eq!(doubts(value), 1, "{value}");
        }
        for value in
            ["", "a b", "'$B # \\n'", "\"a # b\"", "\"a\\\"b\"", "\"a\nb\" ", "5$", "[\"de\"]"]
        {
            assert_eq!(doubts(value), 0, "{value}");
        }
    }

    #[test]
    fn doubtful_lines_are_numbered() {
        let found = variables("A='1\n2'\nexport B=2\nC\nD=\"4\n");
        assert_eq!(found.doubts.iter().map(|(line, _)| *line).collect::<Vec<_>>(), [3, 4, 5]);
    }
}
