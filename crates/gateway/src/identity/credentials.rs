//! Parses the `authorization` header, which is the same for HTTP and gRPC.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use http::{HeaderMap, HeaderValue, header};
use stint_credentials::{Secret, parse_run_token};

use stint_core::{JobId, TokenHash};

/// The unverified credentials of a request.
#[derive(Debug)]
pub(crate) struct Credentials {
    /// The user name. Only Basic authentication has one.
    pub(crate) user: Option<String>,
    pub(crate) token: PresentedToken,
}

/// A token that a client presented. Only its hash is kept.
#[derive(Debug, Clone, Copy)]
pub(crate) enum PresentedToken {
    /// A user token: its hash, and the hash of a file that contains it (see [`Secret::hash_of_file`]).
    User(TokenHash, TokenHash),
    /// A run token, and the job that it names.
    Run(TokenHash, JobId),
}

impl PresentedToken {
    /// Hashes a user token.
    pub(crate) fn of(secret: &Secret) -> Self {
        Self::User(secret.hash(), secret.hash_of_file())
    }

    /// Parses a run token or a user token.
    fn parse(text: &str) -> Option<Self> {
        let user_token = || Secret::from_text(text).map(|secret| Self::of(&secret));
        parse_run_token(text).map(|(hash, job)| Self::Run(hash, job)).or_else(user_token)
    }
}

impl Credentials {
    /// Returns whether the request has a bearer token, which browsers never send automatically. They do
    /// resend Basic credentials, even for other sites' pages, and a page can embed those in a URL.
    pub(crate) fn are_from_program(headers: &HeaderMap) -> bool {
        let value = headers.get(header::AUTHORIZATION).map_or(&b""[..], HeaderValue::as_bytes);
        value.get(..7).is_some_and(|scheme| scheme.eq_ignore_ascii_case(b"bearer "))
    }

    /// Parses `Bearer TOKEN` (RFC 6750) or `Basic` with a user and token (RFC 7617). Returns `None` for
    /// anything else, including a repeated header.
    pub(crate) fn from_headers(headers: &HeaderMap) -> Option<Self> {
        let (user, token) = Self::texts(headers)?;
        // A browser may send a proxy's long password along with its session cookie.
        if user.is_some()
            && headers.contains_key(header::COOKIE)
            && !token.starts_with(Secret::PREFIX)
        {
            return None;
        }
        Some(Self { user, token: PresentedToken::parse(&token)? })
    }

    /// Returns the optional user name and the token as they were sent.
    pub(crate) fn texts(headers: &HeaderMap) -> Option<(Option<String>, String)> {
        let mut values = headers.get_all(header::AUTHORIZATION).iter();
        let (value, more) = (values.next()?, values.next());
        let (scheme, rest) = value.to_str().ok().filter(|_| more.is_none())?.split_once(' ')?;
        let rest = rest.trim();
        if scheme.eq_ignore_ascii_case("bearer") {
            return Some((None, rest.to_owned()));
        }
        if !scheme.eq_ignore_ascii_case("basic") {
            return None;
        }
        let pair = String::from_utf8(BASE64_STANDARD.decode(rest).ok()?).ok()?;
        let (user, token) = pair.split_once(':')?;
        Some((Some(user.to_owned()), token.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the parsed user, `-` for a token without a user, or `None` for invalid credentials.
    fn user(values: &[&str]) -> Option<String> {
        let mut headers = HeaderMap::new();
        for value in values {
            headers.append(header::AUTHORIZATION, value.parse().unwrap());
        }
        Credentials::from_headers(&headers)
            .map(|credentials| credentials.user.unwrap_or("-".to_owned()))
    }

    #[test]
    fn accepts_bearer_and_basic_authorization() {
        let token = Secret::generate().unwrap().reveal();
        let basic = |pair: String| format!("Basic {}", BASE64_STANDARD.encode(pair));
        let ann = basic(format!("ann:{token}"));
        let (bearer, other) = (format!("Bearer {token}"), format!("Token {token}"));
        for (value, expected) in [
            (bearer.as_str(), "-"),
            (&format!("bearer  {token} "), "-"),
            (&ann, "ann"),
            (&ann.replacen("Basic", "basic", 1), "ann"),
        ] {
            assert_eq!(user(&[value]).as_deref(), Some(expected), "{value}");
        }
        let invalid = ["", &token, "Bearer", "Bearer secret", &other, "Basic !", "Basic"];
        for value in invalid
            .into_iter()
            .chain([&basic(token.clone()), &basic("ann:a".to_owned())].map(String::as_str))
        {
            assert_eq!(user(&[value]), None, "{value}");
        }
        assert_eq!(user(&[]), None);
        assert_eq!(user(&[&bearer, &ann]), None, "a repeated header");
    }
}
