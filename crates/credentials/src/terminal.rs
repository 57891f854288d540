//! The key and the confirmation code with which a browser signs in a terminal.
//!
//! `stint login` generates its own token and puts only the hash in a link, so the secret never passes through the
//! browser, which may be on another machine. The page asks for a code that the terminal shows, so that following a
//! link is not enough to sign in its sender.
//!
//! A replica puts the time into the link's path, so that links expire whatever the terminal's clock and version are.
//! A signature would add nothing, because any caller can ask for a new link.

use std::fmt;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use sha2::{Digest as _, Sha256};
use stint_core::{Timestamp, TokenHash};

/// The public path at which `stint login` finds the page for signing in a terminal.
pub const SIGN_IN_METHODS_PATH: &str = "/login/methods";

/// The letters of a code, which cannot spell words or be mistaken for digits (RFC 8628, 6.1).
const CODE_LETTERS: &[u8] = b"BCDFGHJKLMNPQRSTVWXZ";

/// The number of letters on each side of a code's hyphen.
const CODE_HALF: usize = 4;

/// The end of a key from `stint sso check`.
const CHECK_SUFFIX: &str = ".check";

/// A terminal's request, written as `HASH[.TIME][.check]`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TerminalKey {
    /// The hash of the token that the terminal wants activated.
    pub hash: TokenHash,
    /// The time at which a replica made the link.
    pub issued_at: Option<Timestamp>,
    /// Whether the terminal wants a report instead of a token.
    pub is_check: bool,
}

impl fmt::Display for TerminalKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let suffix = self.issued_at.map_or_default(|at| Self::suffix(at, self.is_check));
        write!(f, "{}{suffix}", BASE64_URL_SAFE_NO_PAD.encode(self.hash.0))
    }
}

impl TerminalKey {
    /// Returns the part of a key that the terminal chooses.
    pub fn new(hash: TokenHash) -> Self {
        Self { hash, issued_at: None, is_check: false }
    }

    /// Returns the part of a key that the replica chooses.
    pub fn suffix(now: Timestamp, is_check: bool) -> String {
        format!(".{}{}", now.as_ms(), if is_check { CHECK_SUFFIX } else { "" })
    }

    /// Parses a key from a link.
    pub fn parse(text: &str) -> Option<Self> {
        let (hash, suffix) = text.split_once('.').unwrap_or((text, ""));
        let hash = TokenHash(BASE64_URL_SAFE_NO_PAD.decode(hash).ok()?.try_into().ok()?);
        let issued_at = suffix.trim_end_matches(CHECK_SUFFIX).parse().ok().map(Timestamp::from_ms);
        Some(Self { hash, issued_at, is_check: suffix.ends_with(CHECK_SUFFIX) })
    }

    /// Returns the confirmation code, such as `WDJB-MJHT`.
    pub fn code(&self) -> String {
        let digest = Sha256::digest(format!("code {}", Self::new(self.hash)));
        let letter = |byte: &u8| CODE_LETTERS.get(usize::from(*byte) % CODE_LETTERS.len());
        let letters = digest.iter().filter_map(letter).copied().map(char::from);
        let mut code: String = letters.take(2 * CODE_HALF).collect();
        code.insert(CODE_HALF, '-');
        code
    }

    /// Compares a typed code, ignoring case, spaces and hyphens.
    pub fn has_code(&self, typed: &str) -> bool {
        let letters = |text: &str| text.replace([' ', '-'], "").to_ascii_uppercase();
        letters(typed) == letters(&self.code())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_code_confirms_only_its_own_key() {
        let [key, other] = [1, 2].map(|byte| TerminalKey::new(TokenHash([byte; 32])));
        let parsed = TerminalKey::parse(&key.to_string()).unwrap();
        assert!(parsed.has_code(&key.code().to_lowercase().replace('-', " ")));
        assert!(!parsed.has_code(&other.code()));
        assert!(!parsed.has_code(""));
    }
}
