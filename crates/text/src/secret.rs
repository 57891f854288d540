//! Reads secret files, which are usually text but may hold arbitrary bytes.

use crate::decode::decode;

/// Returns the secret in a file. Text is decoded, and loses its byte-order mark and final line ending. Binary
/// data loses only a final `\n`.
pub fn secret(bytes: &[u8]) -> Vec<u8> {
    let text = decode(bytes).ok().filter(|text| is_text(bytes, text));
    let secret = text.as_ref().map_or(bytes, |text| text.as_bytes());
    secret.strip_suffix(b"\n").unwrap_or(secret).to_vec()
}

/// Describes a likely mistake in a value that [`secret`] has returned. The text continues "the secret ...".
pub fn secret_warning(value: &[u8]) -> Option<&'static str> {
    let text = std::str::from_utf8(value).ok()?;
    let mut lines = text.split('\n');
    let outer_lines = [lines.next(), lines.next_back()];
    if text.trim().is_empty() {
        Some("is empty or blank")
    } else if outer_lines.into_iter().flatten().any(|line| line.trim().is_empty()) {
        Some("starts or ends with a blank line, which is part of its value")
    } else if text.trim() != text {
        Some("starts or ends with whitespace, which is part of its value")
    } else {
        None
    }
}

/// Checks whether the bytes are really text. Random bytes may also start with a UTF-16 byte-order mark, but
/// then do not decode to ASCII.
fn is_text(bytes: &[u8], text: &str) -> bool {
    text.is_ascii() || std::str::from_utf8(bytes).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_ignore_editor_encodings() {
        let meant = b"a-test-secret-0123".to_vec();
        let utf16 = "\u{feff}a-test-secret-0123\r\n".encode_utf16().flat_map(u16::to_le_bytes);
        for saved in [
            meant.clone(),
            b"a-test-secret-0123\n".to_vec(),
            b"a-test-secret-0123\r\n".to_vec(),
            b"\xef\xbb\xbfa-test-secret-0123\r\n".to_vec(),
            utf16.collect(),
        ] {
            assert_eq!(secret(&saved), meant, "{saved:?}");
        }
    }

    #[test]
    fn stray_whitespace_gets_a_warning() {
        for (saved, expected) in [
            ("", "empty"),
            ("\u{feff}\r\n", "empty"),
            ("key\r\n\r\n", "blank line"),
            (" \nkey", "blank line"),
            ("key\u{a0}\n", "whitespace"),
            ("two words\n", "none"),
            ("header\n\nbody\n", "none"),
        ] {
            let warning = secret_warning(&secret(saved.as_bytes())).unwrap_or("none");
            assert!(warning.contains(expected), "{saved:?}: {warning}");
        }
    }

    #[test]
    fn binary_secrets_are_unchanged() {
        for (saved, expected) in [
            (&b"\xff\xfe\x01\xd0\x02\x10"[..], &b"\xff\xfe\x01\xd0\x02\x10"[..]),
            (b"\x00\xc3\r\r\n", b"\x00\xc3\r\r"),
        ] {
            assert_eq!(secret(saved), expected);
        }
    }
}
