//! Splits a byte stream into lines.

use std::io::BufRead as _;

use stint_core::{Line, Stream};

use super::escape::{CONTINUATION, escape};
use crate::handover::format;

/// Splits one stream at line feeds. An overlong line becomes several pieces.
#[derive(Debug)]
pub(super) struct Splitter {
    stream: Stream,
    line_bytes_max: usize,
    /// The bytes since the last line feed that have not been emitted.
    rest: Vec<u8>,
    /// How many pieces of the current line were flushed by the timer.
    pieces: u32,
}

impl Splitter {
    pub(super) fn new(stream: Stream, line_bytes_max: usize) -> Self {
        Self { stream, line_bytes_max, rest: Vec::new(), pieces: 0 }
    }

    pub(super) fn save(&self) -> format::Splitter {
        let Self { stream, line_bytes_max, ref rest, pieces } = *self;
        format::Splitter { stream: stream.into(), line_bytes_max, rest: rest.clone(), pieces }
    }

    pub(super) fn restore(saved: format::Splitter) -> Self {
        let format::Splitter { stream, line_bytes_max, rest, pieces } = saved;
        Self { stream: stream.into(), line_bytes_max, rest, pieces }
    }

    /// Adds the lines that `bytes` complete.
    pub(super) fn push(&mut self, mut bytes: &[u8], lines: &mut Vec<Line>) {
        while bytes.read_until(b'\n', &mut self.rest).is_ok()
            && self.rest.pop_if(|last| *last == b'\n').is_some()
        {
            self.complete(lines);
        }
        // Escaping never shortens text, so more bytes than the limit need several pieces, and an incomplete
        // last character cannot be in the first.
        while self.rest.len() > self.line_bytes_max {
            let piece = self.take();
            lines.push(piece);
        }
    }

    /// Returns how many pieces of the unterminated line were flushed, or `None` if there is nothing to flush.
    pub(super) fn pending_pieces(&self) -> Option<u32> {
        (self.rest.len() > incomplete_char_len(&self.rest)).then_some(self.pieces)
    }

    /// Flushes the unterminated line as a piece.
    pub(super) fn piece(&mut self) -> Option<Line> {
        self.pending_pieces()?;
        self.pieces = self.pieces.saturating_add(1);
        let complete_bytes = self.rest.len() - incomplete_char_len(&self.rest);
        let bytes_max = self.line_bytes_max.saturating_sub(CONTINUATION.len());
        let (mut text, taken) = escape(self.rest.get(..complete_bytes)?, bytes_max);
        self.rest.drain(..taken);
        if taken == complete_bytes {
            text.push_str(CONTINUATION);
        }
        Some(Line { stream: self.stream, text })
    }

    /// Returns the last line, if it had no line feed.
    pub(super) fn finish(&mut self) -> Vec<Line> {
        let mut lines = Vec::new();
        if !self.rest.is_empty() {
            self.complete(&mut lines);
        }
        lines
    }

    fn complete(&mut self, lines: &mut Vec<Line>) {
        self.pieces = 0;
        loop {
            lines.push(self.take());
            if self.rest.is_empty() {
                return;
            }
        }
    }

    fn take(&mut self) -> Line {
        let (text, taken) = escape(&self.rest, self.line_bytes_max);
        self.rest.drain(..taken);
        Line { stream: self.stream, text }
    }
}

/// Returns the length of an incomplete UTF-8 character at the end of `bytes`.
fn incomplete_char_len(bytes: &[u8]) -> usize {
    for (count, byte) in (1..=3).zip(bytes.iter().rev()) {
        let length = match byte {
            0xc2..=0xdf => 2,
            0xe0..=0xef => 3,
            0xf0..=0xf4 => 4,
            // A continuation byte.
            0x80..=0xbf => continue,
            _ => 1,
        };
        return if length > count { count } else { 0 };
    }
    0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(chunks: &[&[u8]], line_bytes_max: usize) -> Vec<String> {
        let mut splitter = Splitter::new(Stream::Out, line_bytes_max);
        let mut lines = Vec::new();
        for chunk in chunks {
            splitter.push(chunk, &mut lines);
        }
        lines.extend(splitter.finish());
        lines.into_iter().map(|line| line.text).collect()
    }

    #[test]
    fn lines_are_split_at_line_feeds() {
        for (chunks, expected) in [
            (&[&b""[..]][..], &[][..]),
            (&[b"a\nb\n"], &["a", "b"]),
            (&[b"a\n\n\nb"], &["a", "", "", "b"]),
            (&[b"a", b"b", b"\n", b"c"], &["ab", "c"]),
            (&[b"a\r\n"], &["a\r"]),
            (&[b"\n"], &[""]),
            (&[b"gr\xc3", b"\xbcn\n"], &["grün"]),
        ] {
            assert_eq!(split(chunks, 64), expected);
        }
    }

    #[test]
    fn a_long_line_is_split_into_pieces() {
        assert_eq!(split(&[b"0123456789\n"], 10), ["0123456789"]);
        assert_eq!(split(&[b"0123456789a\nb"], 10), [r"012345\x..", "6789a", "b"]);
        assert_eq!(split(&[&[b'x'; 8], &[b'x'; 8]], 10), [r"xxxxxx\x..", "xxxxxxxxxx"]);
        // A character is never split, even if it arrives in two reads.
        assert_eq!(
            split(&["aaaaa☃".as_bytes(), b"bbb\xe2", b"\x98\x83\n"], 10),
            [r"aaaaa\x..", "☃bbb☃"]
        );
    }

    #[test]
    fn an_unterminated_line_is_flushed_without_loss() {
        let mut splitter = Splitter::new(Stream::Out, 64);
        let mut lines = Vec::new();
        assert_eq!((splitter.pending_pieces(), splitter.piece()), (None, None));
        splitter.push(b"a\nPass\xc3", &mut lines);
        assert_eq!(splitter.pending_pieces(), Some(0));
        lines.extend(splitter.piece());
        assert_eq!(splitter.pending_pieces(), None, "half a character is not a piece");
        splitter.push(b"\xa4: ", &mut lines);
        assert_eq!(splitter.pending_pieces(), Some(1));
        lines.extend(splitter.piece());
        splitter.push(b"\nb", &mut lines);
        assert_eq!(splitter.pending_pieces(), Some(0), "another line");
        splitter.push(&[b'x'; 63], &mut lines);
        lines.extend(splitter.piece());
        lines.extend(splitter.finish());
        let x = "x".repeat(55);
        let texts: Vec<_> = lines.iter().map(|line| line.text.as_str()).collect();
        let long = format!(r"b{x}\x..");
        assert_eq!(texts, ["a", r"Pass\x..", r"ä: \x..", "", &long, "xxxxxxxx"]);
    }

    #[test]
    fn an_endless_line_takes_bounded_memory() {
        let mut splitter = Splitter::new(Stream::Err, 100);
        for _ in 0..1_000 {
            let mut lines = Vec::new();
            splitter.push(&[0xff; 1_000], &mut lines);
            assert!(splitter.rest.len() <= 100);
            assert!(lines.iter().all(|line| line.text.len() <= 100));
        }
    }
}
