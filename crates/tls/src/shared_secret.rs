//! A secret that an operator gives to several hosts, which prove to each other that they know it without sending it.
//!
//! Its file may have several lines, and two hosts accept each other if they share any. So a secret is rotated by
//! adding a line everywhere, and then deleting the old one.

mod channel;

use std::path::Path;

use aws_lc_rs::hmac;

use crate::error::Error;
use crate::limits::{SECRET_CHARS_MIN, SECRET_LINES_MAX};

/// The size of the proof for one line.
const TAG_BYTES: usize = 32;

/// The lines of a secret's file.
#[derive(Clone, derive_more::Debug)]
#[debug("SharedSecret")]
pub struct SharedSecret(Vec<hmac::Key>);

impl SharedSecret {
    /// Reads a secret's file.
    pub fn read(file: &Path) -> Result<Self, Error> {
        let text = stint_text::read(file).map_err(|error| Error::Unreadable {
            file: file.to_owned(),
            reason: error.to_string(),
        })?;
        Self::parse(&text).map_err(|reason| Error::Unusable { file: file.to_owned(), reason })
    }

    /// Parses the text of a secret's file. The error never quotes it.
    pub fn parse(text: &str) -> Result<Self, String> {
        let lines: Vec<_> = text.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
        let is_short = lines.iter().any(|line| line.chars().count() < SECRET_CHARS_MIN);
        if is_short || !(1..=SECRET_LINES_MAX).contains(&lines.len()) {
            return Err(format!(
                "expected 1 to {SECRET_LINES_MAX} lines, each a secret of at least {SECRET_CHARS_MIN} \
                 characters; generate one with: openssl rand -hex 32"
            ));
        }
        let keys = lines.iter().map(|line| hmac::Key::new(hmac::HMAC_SHA256, line.as_bytes()));
        Ok(Self(keys.collect()))
    }

    /// Returns a proof that a holder of the secret vouches for `message`. It is valid only for `purpose`.
    pub fn prove(&self, purpose: &str, message: &[u8]) -> Vec<u8> {
        let signed = signed_bytes(purpose, message);
        self.0.iter().flat_map(|key| hmac::sign(key, &signed).as_ref().to_vec()).collect()
    }

    /// Checks the result of another host's [`Self::prove`].
    pub fn verify(&self, purpose: &str, message: &[u8], proof: &[u8]) -> bool {
        let signed = signed_bytes(purpose, message);
        let mut tags = proof.chunks(TAG_BYTES).take(SECRET_LINES_MAX);
        tags.any(|tag| self.0.iter().any(|key| hmac::verify(key, &signed, tag).is_ok()))
    }

    /// Returns a hash of each line, which reveals nothing about it.
    pub fn ids(&self) -> impl Iterator<Item = [u8; 16]> {
        self.0.iter().map(id_of)
    }

    /// Removes the lines whose id passes `is_retired`. A secret without lines accepts no proof.
    #[must_use]
    pub fn without(mut self, is_retired: impl Fn([u8; 16]) -> bool) -> Self {
        self.0.retain(|key| !is_retired(id_of(key)));
        self
    }

    /// Returns whether the two secrets share a line.
    pub fn overlaps(&self, other: &Self) -> bool {
        self.verify("overlap", &[], &other.prove("overlap", &[]))
    }
}

fn id_of(key: &hmac::Key) -> [u8; 16] {
    let tag = hmac::sign(key, &signed_bytes("id", &[]));
    *tag.as_ref().first_chunk().expect("a tag has 32 bytes")
}

fn signed_bytes(purpose: &str, message: &[u8]) -> Vec<u8> {
    [b"stint ".as_slice(), purpose.as_bytes(), b"\0".as_slice(), message].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn secret(letters: &[&str]) -> SharedSecret {
        let lines: Vec<_> = letters.iter().map(|letter| letter.repeat(32)).collect();
        SharedSecret::parse(&lines.join(" \r\n\n")).unwrap()
    }

    #[test]
    fn one_shared_line_is_enough() {
        assert!(secret(&["a", "b"]).overlaps(&secret(&["c", "b"])));
        assert!(!secret(&["a", "b"]).overlaps(&secret(&["c"])));
    }

    #[test]
    fn a_proof_cannot_be_reused() {
        let secret = secret(&["a"]);
        let proof = secret.prove("caller", b"1");
        assert!(secret.verify("caller", b"1", &proof));
        assert!(!secret.verify("caller", b"2", &proof));
        assert!(!secret.verify("listener", b"1", &proof));
        assert!(!secret.verify("caller", b"1", &proof[..16]));
        assert!(!secret.verify("caller", b"1", &[]));
    }

    #[test]
    fn weak_secrets_are_rejected() {
        let line = "a".repeat(32) + "\n";
        for text in [String::new(), "a".repeat(31), format!("{line}b"), line.repeat(5)] {
            assert!(SharedSecret::parse(&text).is_err(), "{text}");
        }
    }
}
