//! Token secrets, their text form and their hashes.

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use sha2::{Digest as _, Sha256};
use stint_core::{JobId, RUN_TOKEN_PREFIX, TokenHash};

/// A token's secret: 256 random bits. The cluster stores only its SHA-256. With this much entropy, no salt or
/// slow hash is needed.
#[derive(Clone, Copy, derive_more::Debug)]
#[debug("Secret")]
pub struct Secret([u8; 32]);

impl Secret {
    /// The prefix of every token, so that people and secret scanners can recognize one.
    pub const PREFIX: &str = "stint_";

    /// Generates a secret with the operating system's random number generator.
    pub fn generate() -> Result<Self, getrandom::Error> {
        let mut bytes = [0; 32];
        getrandom::fill(&mut bytes)?;
        Ok(Self(bytes))
    }

    /// Parses a token. Only the canonical encoding is accepted.
    pub fn parse(text: &str) -> Option<Self> {
        let bytes = BASE64_URL_SAFE_NO_PAD.decode(text.strip_prefix(Self::PREFIX)?).ok()?;
        bytes.try_into().ok().map(Self)
    }

    /// Like [`Self::parse`], but derives a token from any other random text, as in `cluster.admin_token_file`.
    pub fn from_text(text: &str) -> Option<Self> {
        let is_valid = text.len() >= TEXT_BYTES_MIN
            && text.bytes().all(|byte| byte.is_ascii_graphic())
            && !text.starts_with(RUN_TOKEN_PREFIX);
        let derive =
            || Self(Sha256::new_with_prefix(Self::PREFIX).chain_update(text).finalize().into());
        Self::parse(text).or_else(|| is_valid.then(derive))
    }

    /// Returns the text, which is a credential. It is not a `Display` impl, so that it cannot be logged by
    /// accident.
    pub fn reveal(&self) -> String {
        format!("{}{}", Self::PREFIX, BASE64_URL_SAFE_NO_PAD.encode(self.0))
    }

    /// Returns the SHA-256 of the text, which is what the cluster stores.
    pub fn hash(&self) -> TokenHash {
        TokenHash(Sha256::digest(self.reveal()).into())
    }

    /// Returns the SHA-256 of the text plus a newline. The cluster stores this instead if an operator hashed
    /// the token's file with `sha256sum FILE`.
    pub fn hash_of_file(&self) -> TokenHash {
        TokenHash(Sha256::digest(self.reveal() + "\n").into())
    }
}

/// Returns the SHA-256 of a run token, which a worker generates, and the unverified job that its first half names. Returns
/// `None` unless the text is a run token in canonical form.
pub fn parse_run_token(text: &str) -> Option<(TokenHash, JobId)> {
    let digits = text.strip_prefix(RUN_TOKEN_PREFIX)?;
    let is_valid = digits.len() == RUN_TOKEN_DIGITS
        && digits.bytes().all(|digit| digit.is_ascii_digit() || (b'a'..=b'f').contains(&digit));
    let job = u128::from_str_radix(digits.get(..RUN_TOKEN_DIGITS / 2)?, 16).ok()?;
    is_valid.then(|| (TokenHash(Sha256::digest(text).into()), JobId::from_bytes(job.to_be_bytes())))
}

/// The shortest token that an operator can make: 128 random bits in hexadecimal.
const TEXT_BYTES_MIN: usize = 32;

/// 256 random bits in hexadecimal.
const RUN_TOKEN_DIGITS: usize = 64;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_have_a_canonical_text_and_hash() {
        let secret = Secret([0xff; 32]);
        let text = secret.reveal();
        assert_eq!(text, format!("stint_{}8", "_".repeat(42)));
        assert_eq!(Secret::parse(&text).unwrap().0, secret.0);
        let hash = [0x07, 0xf5, 0x46, 0x73, 0x24, 0xa3, 0x1a, 0xb4];
        assert_eq!(secret.hash().0.first_chunk(), Some(&hash), "printf %s TEXT | sha256sum");
    }

    #[test]
    fn run_tokens_are_distinct_and_canonical() {
        let text = format!("{RUN_TOKEN_PREFIX}{}", "0f".repeat(32));
        assert!(parse_run_token(&text).is_some());
        assert!(Secret::parse(&text).is_none());
        let users = Secret([7; 32]).reveal();
        let short = format!("{RUN_TOKEN_PREFIX}{}", "0f".repeat(31));
        for text in [&text.to_uppercase(), &format!("{text}0"), &short, &users] {
            assert!(parse_run_token(text).is_none(), "{text}");
        }
    }

    #[test]
    fn generated_secrets_are_unique() {
        assert_ne!(Secret::generate().unwrap().reveal(), Secret::generate().unwrap().reveal());
    }

    #[test]
    fn rejects_non_canonical_secrets() {
        let valid = Secret([7; 32]).reveal();
        let bare = valid.strip_prefix("stint_").unwrap();
        for text in [
            String::new(),
            "stint_".to_owned(),
            bare.to_owned(),
            format!("STINT_{bare}"),
            format!(" {valid}"),
            format!("{valid}="),
            format!("{valid}A"),
            valid.get(..valid.len() - 1).unwrap().to_owned(),
            // The last character has two unused bits, which must be zero.
            format!("stint_{}9", "_".repeat(42)),
        ] {
            assert!(Secret::parse(&text).is_none(), "{text}");
        }
        assert_eq!(format!("{:?}", Secret([7; 32])), "Secret");
    }
}
