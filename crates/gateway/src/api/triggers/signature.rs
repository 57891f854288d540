//! Verifies the signatures of webhooks. Every sender uses HMAC-SHA256, over a prefix of its own and the body.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use hmac::{Hmac, KeyInit as _, Mac as _};
use http::HeaderMap;
use sha2::Sha256;
use stint_core::{SignatureScheme, Timestamp};
use subtle::ConstantTimeEq as _;

use crate::api::ApiError;
use crate::limits::WEBHOOK_AGE_MAX;

/// The claims in a webhook's headers.
pub(super) struct Signed<'a> {
    /// The signed text that precedes the body.
    prefix: String,
    /// The signed time, in seconds since 1970. GitHub has none.
    time: Option<&'a str>,
    /// A sender that is replacing its secret signs with both.
    signatures: Vec<Vec<u8>>,
}

impl<'a> Signed<'a> {
    pub(super) fn read(scheme: SignatureScheme, headers: &'a HeaderMap) -> Result<Self, ApiError> {
        Self::parse(scheme, headers).ok_or(ApiError::NotAuthenticated(match scheme {
            SignatureScheme::Github => {
                "the header X-Hub-Signature-256 is missing; give the webhook a secret"
            }
            SignatureScheme::Stripe => "the header Stripe-Signature is missing or has no timestamp",
            SignatureScheme::Slack => {
                "the header X-Slack-Signature or X-Slack-Request-Timestamp is missing"
            }
            SignatureScheme::Standard => {
                "the header webhook-id, webhook-timestamp or webhook-signature is missing"
            }
        }))
    }

    fn parse(scheme: SignatureScheme, headers: &'a HeaderMap) -> Option<Self> {
        let get = |name| header(headers, name);
        let in_hex =
            |list, tag| tagged(list, ',', tag).filter_map(|it| hex::decode(it).ok()).collect();
        let (prefix, time, signatures) = match scheme {
            SignatureScheme::Github => {
                (String::new(), None, in_hex(get("x-hub-signature-256")?, "sha256="))
            }
            SignatureScheme::Stripe => {
                let list = get("stripe-signature")?;
                let time = tagged(list, ',', "t=").next()?;
                (format!("{time}."), Some(time), in_hex(list, "v1="))
            }
            SignatureScheme::Slack => {
                let time = get("x-slack-request-timestamp")?;
                (format!("v0:{time}:"), Some(time), in_hex(get("x-slack-signature")?, "v0="))
            }
            SignatureScheme::Standard => {
                let (id, time) = (get("webhook-id")?, get("webhook-timestamp")?);
                let all = tagged(get("webhook-signature")?, ' ', "v1,");
                (
                    format!("{id}.{time}."),
                    Some(time),
                    all.filter_map(|it| STANDARD.decode(it).ok()).collect(),
                )
            }
        };
        Some(Self { prefix, time, signatures })
    }

    /// Checks that one of the keys has signed the body, at about the time `now`.
    pub(super) fn verify(
        &self,
        keys: &[Vec<u8>],
        body: &[u8],
        now: Timestamp,
    ) -> Result<(), ApiError> {
        let is_signer = |key: &Vec<u8>| {
            let expected = mac(key, &self.prefix, body);
            self.signatures.iter().any(|sent| expected.as_slice().ct_eq(sent).into())
        };
        if !keys.iter().any(is_signer) {
            return Err(ApiError::NotAuthenticated(
                "the signature does not match the trigger's secret and the body",
            ));
        }
        let is_recent = |time: &str| {
            time.parse::<u64>()
                .is_ok_and(|at| at.abs_diff(now.as_ms() / 1_000) <= WEBHOOK_AGE_MAX.as_secs())
        };
        if !self.time.is_none_or(is_recent) {
            return Err(ApiError::NotAuthenticated(
                "the signed timestamp is too far from the cluster's time",
            ));
        }
        Ok(())
    }
}

/// Converts a stored secret to the key that signs. Only Standard Webhooks decodes it, although Stripe's look the same.
pub(super) fn key(scheme: SignatureScheme, secret: &str) -> Option<Vec<u8>> {
    let key = if scheme == SignatureScheme::Standard {
        let text = secret.trim();
        STANDARD_NO_PAD
            .decode(text.strip_prefix("whsec_").unwrap_or(text).trim_end_matches('='))
            .ok()?
    } else {
        secret.into()
    };
    (!key.is_empty()).then_some(key)
}

/// Answers the endpoint verification of Standard Webhooks. Its key is derived, so the answer signs no event.
pub(super) fn endpoint_proof(
    scheme: SignatureScheme,
    headers: &HeaderMap,
    keys: &[Vec<u8>],
) -> Option<String> {
    let challenge =
        header(headers, "webhook-challenge").filter(|_| scheme == SignatureScheme::Standard)?;
    let key = mac(keys.first()?, "wev-v1", &[]);
    Some(format!("v1,{}", STANDARD.encode(mac(&key, challenge, &[]))))
}

pub(super) fn header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok().filter(|text| !text.is_empty())
}

/// Returns the items of a list that begin with `tag`, without it.
fn tagged<'a>(list: &'a str, separator: char, tag: &'static str) -> impl Iterator<Item = &'a str> {
    list.split(separator).filter_map(move |item| item.trim().strip_prefix(tag))
}

fn mac(key: &[u8], prefix: &str, body: &[u8]) -> [u8; 32] {
    let mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC accepts keys of any length");
    mac.chain_update(prefix).chain_update(body).finalize().into_bytes().into()
}
