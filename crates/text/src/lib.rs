//! Reads user-edited text files, whichever editor or system saved them.
//!
//! Editors, browsers and terminals add characters that the user never typed: byte-order marks, foreign line
//! endings and no-break spaces. All user text passes through this crate first. It does not interpret the
//! content, and it rejects ambiguous input with a line number. Start with [`read`] and [`decode`].
//!
//! The crate also parses dates and times, and formats durations, counts and untrusted text for display.

mod decode;
mod display;
mod error;
mod limits;
mod pem;
mod secret;
mod spaces;
mod time;
mod variables;

use std::fs::File;
use std::io::Read;
use std::path::Path;

pub use decode::decode;
pub use display::{counted, in_one_unit, in_two_units, plain};
pub use error::Error;
pub use pem::pem;
pub use secret::{secret, secret_warning};
pub use spaces::{find_lookalike_space, line, normalize_spaces, pasted_key, pasted_value, word};
pub use time::{WrittenTime, normalize_offset, parse_date, parse_time};
pub use variables::{Variables, variables};

/// Reads a text file, and converts its line endings to `\n`.
///
/// # Errors
/// Fails if the file is unreadable or too large, or if [`decode`] rejects it.
pub fn read(file: &Path) -> Result<String, Error> {
    read_from(File::open(file)?)
}

/// Like [`read`], but for an open stream such as standard input.
///
/// # Errors
/// See [`read`].
pub fn read_from(source: impl Read) -> Result<String, Error> {
    let mut bytes = Vec::new();
    source.take(limits::TEXT_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if u64::try_from(bytes.len()).unwrap_or(u64::MAX) > limits::TEXT_BYTES_MAX {
        return Err(Error::TooLarge);
    }
    decode(&bytes).map(std::borrow::Cow::into_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_decoded_text_up_to_the_size_limit() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("a.toml");
        std::fs::write(&file, b"\xef\xbb\xbfa = 1\r\nb = 2").unwrap();
        assert_eq!(read(&file).unwrap(), "a = 1\nb = 2");
        let missing = read(&dir.path().join("none")).unwrap_err();
        assert!(matches!(&missing, Error::Unreadable(_)), "{missing:?}");
        assert!(matches!(read_from(std::io::repeat(b'a')), Err(Error::TooLarge)));
    }
}
