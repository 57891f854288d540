//! Decodes output lines back into the bytes that the job wrote.
//!
//! API lines are text, but processes write bytes. Replicas therefore escape an invalid UTF-8 byte as `\xNN`
//! (from `\x80` up), end a partial line with `\x..`, and escape a backslash that would look like one of these
//! as `\x5c`.

use stint_proto::v0::LogLine;

/// The original bytes of an output line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Written {
    /// The bytes, without a line feed.
    pub bytes: Vec<u8>,
    /// Whether the line ends here. If not, it continues in the next line from the same source.
    pub is_ended: bool,
}

impl Written {
    /// Decodes a line.
    ///
    /// ```
    /// use stint_client::{Written, v0::LogLine};
    ///
    /// let line = LogLine { data: r"bin\x5cx86".into(), source: "stdout".into(), ..Default::default() };
    /// assert_eq!(Written::of(&line).bytes, br"bin\x86");
    /// ```
    pub fn of(line: &LogLine) -> Self {
        // Lines from stint itself are not escaped, and most others have nothing to escape.
        if line.source == "stint" || !line.data.contains('\\') {
            return Self { bytes: line.data.clone().into_bytes(), is_ended: true };
        }
        let text = line.data.strip_suffix(r"\x..");
        let mut bytes = Vec::with_capacity(line.data.len());
        let mut rest = text.unwrap_or(&line.data).as_bytes();
        while let Some((first, others)) = rest.split_first() {
            if let Some(byte) = escaped(rest) {
                bytes.push(byte);
                rest = rest.get(4..).unwrap_or_default();
            } else {
                bytes.push(*first);
                rest = others;
            }
        }
        Self { bytes, is_ended: text.is_none() }
    }
}

/// Decodes the four-character escape at the start of `text`, if there is one.
fn escaped(text: &[u8]) -> Option<u8> {
    let digits = text.strip_prefix(br"\x")?.get(..2)?;
    let is_digit = |digit: &u8| digit.is_ascii_digit() || (b'a'..=b'f').contains(digit);
    let digits = str::from_utf8(digits).ok().filter(|_| digits.iter().all(is_digit))?;
    let byte = u8::from_str_radix(digits, 16).ok()?;
    (byte >= 0x80 || byte == b'\\').then_some(byte)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_decode_to_the_original_bytes() {
        for (data, bytes, is_ended) in [
            ("plain grün", "plain grün".as_bytes(), true),
            (r"C:\temp\x41 \x5", br"C:\temp\x41 \x5", true),
            (r"bin\x5cx86\Release", br"bin\x86\Release", true),
            (r"a\xffb", b"a\xffb", true),
            (r"\x5cx5c", br"\x5c", true),
            (r"\x5cx..", br"\x..", true),
            (r"Password: \x..", b"Password: ", false),
            (r"\\xff", b"\\\xff", true),
            (r"\xFF", br"\xFF", true),
        ] {
            let line =
                LogLine { data: data.into(), source: "stdout".into(), line_num: 1, at: None };
            assert_eq!(Written::of(&line), Written { bytes: bytes.to_vec(), is_ended }, "{data}");
        }
        let note = LogLine { data: r"\xff".into(), source: "stint".into(), line_num: 1, at: None };
        assert_eq!(Written::of(&note).bytes, br"\xff");
    }
}
