//! Normalizes PEM certificates and keys that were concatenated or pasted by hand.

use std::borrow::Cow;

use crate::decode::decode;
use crate::error::Error;
use crate::spaces::word;

/// The hyphens on each side of a `BEGIN` or `END` marker.
const HYPHENS: &str = "-----";

/// Returns all sections of a PEM file, with each marker on its own line and any other text removed.
///
/// PEM parsers silently skip a section if anything precedes its first line, such as a byte-order mark, or the
/// previous `END` when a file without a final newline was concatenated. This function loses no section, and
/// rejects any that it cannot read.
///
/// # Errors
/// Returns [`Error::Malformed`] with the line of a section that lacks its `BEGIN` or `END`.
pub fn pem(bytes: &[u8]) -> Result<String, Error> {
    // Text between sections may be in any encoding, for example a name in Latin-1.
    let text = decode(bytes).unwrap_or_else(|_| String::from_utf8_lossy(bytes));
    let mut sections = Sections::default();
    for (number, line) in (1..).zip(text.lines()) {
        sections.number = number;
        let mut rest = line;
        while let Some((before, marker, after)) = next_marker(rest) {
            sections.between(before)?;
            sections.marker(marker)?;
            rest = after;
        }
        sections.between(rest)?;
    }
    sections.end()
}

/// Finds the first marker in a line, and returns it with the text before and after it.
fn next_marker(line: &str) -> Option<(&str, Marker<'_>, &str)> {
    let begins = |word: &str| Some((line.find(&format!("{HYPHENS}{word} "))?, word.len()));
    let ((start, word), is_begin) = match (begins("BEGIN"), begins("END")) {
        (Some(begin), Some(end)) if end < begin => (end, false),
        (Some(begin), _) => (begin, true),
        (None, end) => (end?, false),
    };
    let (before, marked) = line.split_at(start);
    let (_, labelled) = marked.split_at(HYPHENS.len() + word + 1);
    let (label, after) = labelled.split_once(HYPHENS)?;
    Some((before, Marker { is_begin, label }, after))
}

/// A `BEGIN` or `END` marker.
#[derive(Clone, Copy)]
struct Marker<'a> {
    is_begin: bool,
    label: &'a str,
}

/// The normalized output and the parser's state.
#[derive(Default)]
struct Sections {
    text: String,
    /// The current line number.
    number: usize,
    /// The label and first line of the unclosed section.
    open: Option<(String, usize)>,
}

impl Sections {
    fn marker(&mut self, marker: Marker<'_>) -> Result<(), Error> {
        // `X509 CERTIFICATE` is OpenSSL's legacy label for a certificate.
        let label = if marker.label == "X509 CERTIFICATE" { "CERTIFICATE" } else { marker.label };
        if label == "TRUSTED CERTIFICATE" {
            return Err(self.error_here(
                "OpenSSL's TRUSTED CERTIFICATE format is not supported; convert it with `openssl x509 -in FILE`",
            ));
        }
        match (&self.open, marker.is_begin) {
            (Some((open, line)), true) => {
                return Err(self.error_here(&format!(
                    "found BEGIN {label}, but the {open} at line {line} has no END line"
                )));
            }
            (Some((open, _)), false) if open == label => self.open = None,
            (_, false) => {
                return Err(self.error_here(&format!("found END {label} without a matching BEGIN")));
            }
            (None, true) => self.open = Some((label.to_owned(), self.number)),
        }
        let word = if marker.is_begin { "BEGIN" } else { "END" };
        self.line(&format!("{HYPHENS}{word} {label}{HYPHENS}"));
        Ok(())
    }

    /// Handles text between markers, which is kept only inside a section.
    fn between(&mut self, text: &str) -> Result<(), Error> {
        let text = word(text);
        if is_damaged_marker(text) {
            return Err(self.error_here(&format!("\"{text}\" must have {HYPHENS} on each side")));
        }
        if self.open.is_none() || text.is_empty() {
            return Ok(());
        }
        // The headers of an encrypted key contain spaces. Anywhere else, a space replaced a line break.
        let is_field = text.contains(':');
        let text = if is_field { Cow::Borrowed(text) } else { text.split_whitespace().collect() };
        self.line(&text);
        Ok(())
    }

    fn line(&mut self, text: &str) {
        self.text.push_str(text);
        self.text.push('\n');
    }

    fn end(self) -> Result<String, Error> {
        match &self.open {
            Some((label, line)) => {
                let reason = format!("the {label} that begins here has no END line");
                Err(Error::Malformed { line: *line, column: 1, reason })
            }
            None => Ok(self.text),
        }
    }

    fn error_here(&self, reason: &str) -> Error {
        Error::Malformed { line: self.number, column: 1, reason: reason.to_owned() }
    }
}

/// Detects a damaged marker: a hyphen was lost in copying, or a word processor turned the hyphens into
/// dashes.
fn is_damaged_marker(text: &str) -> bool {
    let is_dash = |c: char| matches!(c, '-' | '\u{2010}'..='\u{2015}' | '\u{2212}');
    let label = word(text.trim_matches(is_dash));
    let is_marked = label.starts_with("BEGIN ") || label.starts_with("END ");
    is_marked
        && label.len() < text.len()
        && ["CERTIFICATE", "KEY"].iter().any(|it| label.ends_with(it))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn section(label: &str, body: &str) -> String {
        format!("-----BEGIN {label}-----\n{body}\n-----END {label}-----\n")
    }

    #[test]
    fn concatenated_files_keep_all_certificates() {
        let (old, new) = (section("CERTIFICATE", "b2xk\nb2xk"), section("CERTIFICATE", "bmV3"));
        let whole = format!("{old}{new}");
        for (name, saved) in [
            ("whole", whole.clone()),
            ("no newline between sections", format!("{}{new}", old.trim_end())),
            ("a BOM between sections", format!("{old}\u{feff}{new}")),
            ("a leading BOM", format!("\u{feff}{whole}")),
            ("CRLF line endings", whole.replace('\n', "\r\n")),
            ("with comments", format!("# Old\n{old}\n\nNew: CN=new\n{new}# End")),
            ("indented", whole.replace('\n', "\n    ")),
            ("in one line", whole.replace('\n', " ")),
            ("legacy label", whole.replace("CERTIFICATE", "X509 CERTIFICATE")),
        ] {
            let read = pem(saved.as_bytes()).unwrap().replace("b2xkb2xk", "b2xk\nb2xk");
            assert_eq!(read, whole, "{name}");
        }
        let old_name = [b"# M\xfcller\n", whole.as_bytes()].concat();
        assert_eq!(pem(&old_name).unwrap(), whole);
    }

    #[test]
    fn a_malformed_section_is_rejected_with_its_line() {
        let one = section("CERTIFICATE", "b2xk");
        let (begin, end) = ("-----BEGIN CERTIFICATE-----\n", "-----END CERTIFICATE-----\n");
        for (saved, line, words) in [
            (format!("{one}{begin}bmV3\n"), 4, "has no END line"),
            (format!("{begin}b2xk\n{one}"), 3, "line 1 has no END line"),
            (format!("{one}bmV3\n{end}"), 5, "without a matching BEGIN"),
            (format!("{one}{}", one.replacen("-----", "----", 1)), 4, "on each side"),
            (one.replace("-----", "\u{2014}\u{2014}"), 1, "on each side"),
            (section("TRUSTED CERTIFICATE", "b2xk"), 1, "openssl x509"),
        ] {
            let error = pem(saved.as_bytes()).unwrap_err();
            let Error::Malformed { line: found, reason, .. } = &error else { panic!("{error:?}") };
            assert!(*found == line && reason.contains(words), "{saved}{error}");
        }
    }

    #[test]
    fn an_encrypted_key_keeps_its_headers() {
        let key =
            section("RSA PRIVATE KEY", "Proc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\nb2xk");
        assert_eq!(pem(key.as_bytes()).unwrap(), key.replace("\n\n", "\n"));
    }
}
