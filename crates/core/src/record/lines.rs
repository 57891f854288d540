//! A line of output.

/// The source of an output line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, GetSize)]
pub enum Stream {
    /// Standard output.
    Out,
    /// Standard error.
    Err,
    /// A message from the scheduler and not from the process.
    Note,
}

/// One line of output, without its line terminator.
#[derive(Debug, Clone, PartialEq, Eq, GetSize)]
pub struct Line {
    pub stream: Stream,
    /// The text. The worker has escaped any invalid UTF-8.
    pub text: String,
}

impl Line {
    /// The approximate size of a stored line besides its text.
    const OVERHEAD_BYTES: usize = 8;
}

/// Consecutive output lines, numbered from `first`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewLines {
    pub first: u64,
    pub lines: LineBatch,
}

/// Lines that are appended together.
#[derive(Debug, Clone, PartialEq, Eq, GetSize)]
pub enum LineBatch {
    Plain(Vec<Line>),
    Compressed(OutputChunk),
}

/// Lines that a worker has compressed. Applying an entry never reads `data`, so a corrupt chunk affects only the
/// readers of its own lines.
#[derive(Debug, Clone, PartialEq, Eq, GetSize)]
pub struct OutputChunk {
    pub line_count: u32,
    /// The total length of the lines' text.
    pub text_bytes: u32,
    pub data: Vec<u8>,
}

impl LineBatch {
    /// Returns the number of lines.
    pub fn line_count(&self) -> usize {
        match self {
            Self::Plain(lines) => lines.len(),
            Self::Compressed(chunk) => usize::try_from(chunk.line_count).unwrap_or(usize::MAX),
        }
    }

    /// Returns the lines, unless they are compressed.
    pub fn as_plain(&self) -> Option<&[Line]> {
        if let Self::Plain(lines) = self { Some(lines) } else { None }
    }

    /// Returns the approximate size in a log entry.
    pub fn encoded_bytes(&self) -> usize {
        match self {
            Self::Plain(lines) => {
                lines.iter().map(|line| line.text.len() + Line::OVERHEAD_BYTES).sum()
            }
            Self::Compressed(chunk) => chunk.data.len(),
        }
    }

    /// Returns the size that counts towards [`crate::Quota::StorageBytes`]. Compression does not reduce it, and a
    /// chunk that understates its text counts with its data.
    pub fn stored_bytes(&self) -> u64 {
        let wide = |bytes: usize| u64::try_from(bytes).unwrap_or(u64::MAX);
        let encoded = wide(self.encoded_bytes());
        let Self::Compressed(chunk) = self else { return encoded };
        let overhead = u64::from(chunk.line_count) * wide(Line::OVERHEAD_BYTES);
        encoded.max(u64::from(chunk.text_bytes) + overhead)
    }
}

impl From<Vec<Line>> for LineBatch {
    fn from(lines: Vec<Line>) -> Self {
        Self::Plain(lines)
    }
}
