//! Encodes and compresses output lines.
//!
//! A worker compresses a batch once, and the log, storage, peers and backups carry the same bytes. Only readers
//! decompress it. They do not trust the worker: the buffer has a fixed limit, and the counts must match.

use prost::Message as _;
use stint_core::limits::LINES_PER_ENTRY_MAX;
use stint_core::{Line, LineBatch, NewLines, OutputChunk, Stream, Timestamp};
use stint_proto::log::v1 as pb;
use zlib_rs::{DeflateConfig, InflateConfig, ReturnCode};

use crate::convert::{Convert, from_wire};
use crate::limits::{COMPRESSED_BYTES_MIN, COMPRESSION_LEVEL, OUTPUT_CHUNK_TEXT_BYTES_MAX};
use crate::{DecodeError, Decoded, decode};

/// The byte after a line of standard output. The other streams have the next ones. None of them occurs in UTF-8.
const TERMINATOR: u8 = 0xf8;

/// The protobuf key of `LineBatch.chunk`.
const CHUNK_KEY: u8 = 0x12;

const UNREADABLE: &str = "this line is unreadable: its worker sent corrupt output";

/// Encodes a batch for output storage.
pub fn encode_batch(batch: &LineBatch) -> Vec<u8> {
    let (lines, chunk) = batch.to_wire();
    pb::LineBatch { lines, chunk, at_ms: None }.encode_to_vec()
}

/// Encodes uncompressed lines for output storage.
pub fn encode_lines(lines: &[Line]) -> Vec<u8> {
    pb::LineBatch { lines: lines.iter().map(Convert::to_wire).collect(), chunk: None, at_ms: None }
        .encode_to_vec()
}

/// Returns whether an encoded batch is compressed.
pub fn is_chunk(bytes: &[u8]) -> bool {
    bytes.first() == Some(&CHUNK_KEY)
}

/// Decodes a stored batch, and decompresses it if necessary.
pub fn decode_lines(bytes: &[u8]) -> Decoded<Vec<Line>> {
    decode_timed_lines(bytes).map(|(lines, _)| lines)
}

/// Like [`decode_lines`], and also returns the time from [`add_batch_time`].
pub fn decode_timed_lines(bytes: &[u8]) -> Decoded<(Vec<Line>, Option<Timestamp>)> {
    let pb::LineBatch { lines, chunk, at_ms } = decode("line batch", bytes)?;
    Ok((expand_lines(from_wire((lines, chunk))?), from_wire(at_ms)?))
}

/// Adds the time of its log entry to an encoded batch.
pub fn add_batch_time(bytes: &mut Vec<u8>, at: Timestamp) {
    let time = pb::LineBatch { at_ms: Some(at.as_ms()), ..pb::LineBatch::default() };
    bytes.reserve_exact(time.encoded_len());
    time.encode_raw(bytes);
}

/// Returns the time of a stored batch without decompressing it.
pub fn batch_time(bytes: &[u8]) -> Option<Timestamp> {
    pb::LineBatch::decode(bytes).ok()?.at_ms.map(Timestamp::from_ms)
}

/// Compresses lines, unless they are too small to gain from it or too large for a chunk.
pub fn compress_lines(lines: &[Line]) -> LineBatch {
    compress(lines).map_or_else(|| lines.to_vec().into(), LineBatch::Compressed)
}

/// Returns the lines of a batch. Each line of a corrupt chunk becomes a note, so later lines keep their numbers.
pub fn expand_lines(batch: LineBatch) -> Vec<Line> {
    let count = batch.line_count().min(LINES_PER_ENTRY_MAX);
    match batch {
        LineBatch::Plain(lines) => lines,
        LineBatch::Compressed(chunk) => decompress(&chunk, count).unwrap_or_else(|| {
            vec![Line { stream: Stream::Note, text: UNREADABLE.to_owned() }; count]
        }),
    }
}

fn compress(lines: &[Line]) -> Option<OutputChunk> {
    let text_bytes: usize = lines.iter().map(|line| line.text.len()).sum();
    if text_bytes + size_of_val(lines) < COMPRESSED_BYTES_MIN
        || text_bytes > OUTPUT_CHUNK_TEXT_BYTES_MAX
    {
        return None;
    }
    let mut plain = Vec::with_capacity(text_bytes + lines.len());
    for line in lines {
        plain.extend_from_slice(line.text.as_bytes());
        plain.push(TERMINATOR + u8::try_from(Convert::<u32>::to_wire(&line.stream)).ok()?);
    }
    let mut buffer = vec![0; zlib_rs::compress_bound(plain.len())];
    let config = DeflateConfig::new(COMPRESSION_LEVEL);
    let (data, ReturnCode::Ok) = zlib_rs::compress_slice(&mut buffer, &plain, config) else {
        return None;
    };
    let (line_count, text_bytes) = (lines.len().try_into().ok()?, text_bytes.try_into().ok()?);
    Some(OutputChunk { line_count, text_bytes, data: data.to_vec() })
}

fn decompress(chunk: &OutputChunk, count: usize) -> Option<Vec<Line>> {
    let text_bytes = usize::try_from(chunk.text_bytes).ok()?;
    let size = text_bytes.min(OUTPUT_CHUNK_TEXT_BYTES_MAX) + count;
    let mut buffer = vec![0; size];
    let (plain, code) =
        zlib_rs::decompress_slice(&mut buffer, &chunk.data, InflateConfig::default());
    if code != ReturnCode::Ok || plain.len() != size {
        return None;
    }
    let mut parts = plain.split_inclusive(|byte| *byte >= TERMINATOR);
    let mut lines = Vec::with_capacity(count);
    for _ in 0..count {
        let (terminator, text) = parts.next()?.split_last()?;
        let stream = from_wire(u32::from(terminator.checked_sub(TERMINATOR)?)).ok()?;
        lines.push(Line { stream, text: str::from_utf8(text).ok()?.to_owned() });
    }
    parts.next().is_none().then_some(lines)
}

record! {
    NewLines => NewLines { first, lines: (lines, chunk) }
}

impl Convert<(Vec<pb::Line>, Option<pb::OutputChunk>)> for LineBatch {
    fn to_wire(&self) -> (Vec<pb::Line>, Option<pb::OutputChunk>) {
        match self {
            Self::Plain(lines) => (lines.to_wire(), None),
            Self::Compressed(chunk) => {
                let OutputChunk { line_count, text_bytes, data } = chunk.clone();
                (Vec::new(), Some(pb::OutputChunk { line_count, text_bytes, data }))
            }
        }
    }

    fn from_wire((lines, chunk): (Vec<pb::Line>, Option<pb::OutputChunk>)) -> Decoded<Self> {
        match chunk {
            None => from_wire(lines).map(Self::Plain),
            Some(pb::OutputChunk { line_count, text_bytes, data }) if lines.is_empty() => {
                Ok(Self::Compressed(OutputChunk { line_count, text_bytes, data }))
            }
            Some(_) => Err(DecodeError::new("line batch", "it has both lines and a chunk")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(count: usize) -> Vec<Line> {
        let lines = [(Stream::Out, "grün\n"), (Stream::Err, ""), (Stream::Note, "\u{10ffff}")];
        let lines = lines.map(|(stream, text)| Line { stream, text: text.to_owned() });
        lines.into_iter().cycle().take(count).collect()
    }

    #[test]
    fn batches_round_trip_in_both_forms() {
        for (count, is_compressed) in
            [(0, false), (3, false), (100, true), (LINES_PER_ENTRY_MAX, true)]
        {
            let batch = compress_lines(&sample(count));
            assert_eq!(batch.stored_bytes(), LineBatch::Plain(sample(count)).stored_bytes());
            assert_eq!(is_chunk(&encode_batch(&batch)), is_compressed, "{count}");
            assert_eq!(decode_lines(&encode_batch(&batch)), Ok(sample(count)));
        }
    }

    #[test]
    fn a_batch_keeps_its_time() {
        for count in [3, 100] {
            let mut bytes = encode_batch(&compress_lines(&sample(count)));
            assert_eq!(decode_timed_lines(&bytes), Ok((sample(count), None)));
            add_batch_time(&mut bytes, Timestamp::from_ms(5));
            assert!(bytes.ends_with(b"\x18\x05"), "{bytes:?}");
            assert_eq!(
                decode_timed_lines(&bytes),
                Ok((sample(count), Some(Timestamp::from_ms(5))))
            );
        }
    }

    #[test]
    fn the_stored_form_of_a_chunk_is_stable() {
        let stored = b"\x12\x1c\x08\x03\x10\x0a\x1a\x16\x78\x9c\x4b\x2f\x3a\xbc\x27\
            \x8f\xeb\xc7\xcf\x2f\xfd\xfb\xf7\xff\x02\x00\x36\xda\x08\xbd";
        assert_eq!(decode_lines(stored), Ok(sample(3)));
    }

    #[test]
    fn a_corrupt_chunk_reads_as_notes() {
        let valid = compress(&sample(100)).unwrap();
        let one_line = |plain: &[u8]| {
            let mut buffer = vec![0; 64 << 10];
            let data =
                zlib_rs::compress_slice(&mut buffer, plain, DeflateConfig::new(1)).0.to_vec();
            OutputChunk { line_count: 1, text_bytes: (plain.len() - 1).try_into().unwrap(), data }
        };
        let huge = [vec![b'x'; OUTPUT_CHUNK_TEXT_BYTES_MAX + 1], vec![TERMINATOR]].concat();
        assert!(decompress(&one_line(&huge[1..]), 1).is_some());
        let mut corrupt =
            Vec::from([&huge[..], b"ab", b"a\xff", b"\xc3\xf8", b"\xf8\xf8"].map(one_line));
        for wrong in [0, 99, 101, u32::MAX] {
            corrupt.push(OutputChunk { line_count: wrong, ..valid.clone() });
            corrupt.push(OutputChunk { text_bytes: wrong, ..valid.clone() });
        }
        let truncated = |end| OutputChunk { data: valid.data[..end].to_vec(), ..valid.clone() };
        corrupt.extend((0..valid.data.len()).map(truncated));
        for batch in corrupt.into_iter().map(LineBatch::Compressed) {
            let lines = decode_lines(&encode_batch(&batch)).unwrap();
            assert_eq!(lines.len(), batch.line_count().min(LINES_PER_ENTRY_MAX));
            assert!(lines.iter().all(|line| line.text == UNREADABLE), "{batch:?}");
        }
    }
}
