//! A line of output.

/// The source of an output line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stream {
    /// Standard output.
    Out,
    /// Standard error.
    Err,
    /// A message from the scheduler and not from the process.
    Note,
}

/// One line of output, without its line terminator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Line {
    pub stream: Stream,
    /// The text. The worker has escaped any invalid UTF-8.
    pub text: String,
}
