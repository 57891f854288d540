//! Decodes bytes to text.

use std::borrow::Cow;

use encoding_rs::UTF_8;

use crate::error::Error;

/// Decodes UTF-8, or the encoding that a leading byte-order mark indicates. Removes the mark, and converts
/// all line endings to `\n`.
///
/// # Errors
/// Returns [`Error::Malformed`] if the bytes are not valid in that encoding, or have a NUL, which no text does.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, Error> {
    let (text, encoding, has_errors) = UTF_8.decode(bytes);
    let is_invalid = |c| c == '\0' || has_errors && c == char::REPLACEMENT_CHARACTER;
    if let Some((before, _)) = text.split_once(is_invalid) {
        let reason = format!("not {} text; save the file as UTF-8", encoding.name());
        return Err(Error::after(before, reason));
    }
    Ok(normalize_newlines(text))
}

fn normalize_newlines(text: Cow<'_, str>) -> Cow<'_, str> {
    if !text.contains('\r') {
        return text;
    }
    Cow::Owned(text.replace("\r\n", "\n").replace('\r', "\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MEANT: &str = "a = \"Prüft\"\nb = 2\n";

    fn utf16(text: &str, to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(to_bytes).collect()
    }

    #[test]
    fn decodes_the_encodings_that_editors_use() {
        let windows = MEANT.replace('\n', "\r\n");
        for (name, bytes) in [
            ("plain UTF-8", MEANT.as_bytes().to_vec()),
            ("UTF-8 with a BOM", format!("\u{feff}{MEANT}").into_bytes()),
            ("CRLF line endings", windows.clone().into_bytes()),
            ("CR line endings", MEANT.replace('\n', "\r").into_bytes()),
            ("UTF-16LE", utf16(&format!("\u{feff}{windows}"), u16::to_le_bytes)),
            ("UTF-16BE", utf16(&format!("\u{feff}{MEANT}"), u16::to_be_bytes)),
        ] {
            assert_eq!(decode(&bytes).unwrap(), MEANT, "{name}");
        }
        assert!(
            matches!(decode(MEANT.as_bytes()), Ok(Cow::Borrowed(_))),
            "plain UTF-8 is not copied"
        );
    }

    #[test]
    fn an_unknown_encoding_is_rejected_with_its_location() {
        let unmarked = utf16(MEANT, u16::to_le_bytes);
        for (bytes, place, words) in [
            (&b"a = 1\nb = \"Pr\xfcft\"\n"[..], (2, 8), "save the file as UTF-8"),
            (&unmarked, (1, 2), "not UTF-8 text"),
            (b"\xff\xfea", (1, 1), "UTF-16LE"),
            (b"\xff\xfe\x00\xd8a\x00", (1, 1), "UTF-16LE"),
        ] {
            let error = decode(bytes).unwrap_err();
            let Error::Malformed { line, column, reason } = &error else { panic!("{error:?}") };
            assert_eq!((*line, *column), place, "{error}");
            assert!(reason.contains(words), "{error}");
        }
    }
}
