//! Decodes bytes to text.

use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8};

use crate::error::Error;

/// The error for a NUL byte, which indicates binary data or UTF-16 without a byte-order mark.
const NUL: &str =
    "unexpected NUL byte; if the file was saved as UTF-16 or \"Unicode\", save it as UTF-8";

/// Decodes UTF-8, or the encoding that a leading byte-order mark indicates. Removes the mark, and converts
/// all line endings to `\n`.
///
/// # Errors
/// Returns [`Error::Malformed`] if the bytes are not valid in that encoding.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, Error> {
    let (encoding, length) = Encoding::for_bom(bytes).unwrap_or((UTF_8, 0));
    let bytes = bytes.get(length..).unwrap_or_default();
    let text = if encoding == UTF_8 {
        // Check for NUL first, because it gives a more helpful message than a later UTF-8 error.
        if let Some(at) = bytes.iter().position(|byte| *byte == 0) {
            let before = String::from_utf8_lossy(bytes.get(..at).unwrap_or_default());
            return Err(Error::after(&before, NUL));
        }
        Cow::Borrowed(utf8(bytes)?)
    } else {
        let text = encoding.decode_without_bom_handling_and_without_replacement(bytes);
        let reason = || {
            format!(
                "the file has a {} byte-order mark, but is not valid in that encoding",
                encoding.name()
            )
        };
        text.ok_or_else(|| Error::after("", reason()))?
    };
    Ok(normalize_newlines(text))
}

fn utf8(bytes: &[u8]) -> Result<&str, Error> {
    std::str::from_utf8(bytes).map_err(|error| {
        let before = bytes.get(..error.valid_up_to()).unwrap_or_default();
        let byte = bytes.get(error.valid_up_to()).copied().unwrap_or_default();
        let reason = format!(
            "not UTF-8 (byte {byte:#04x}): save the file as UTF-8, or convert it from a legacy Windows \
             encoding with `iconv -f WINDOWS-1252 -t UTF-8`"
        );
        Error::after(&String::from_utf8_lossy(before), reason)
    })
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
            (&unmarked, (1, 2), "UTF-16"),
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
