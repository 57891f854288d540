//! Typed configuration values that are parsed from strings.

use std::net::SocketAddr;

use hex::FromHex;
use serde::Deserialize;
use stint_core::{TokenHash, WorkerId};
use stint_gateway::Origin;

/// A replica ID.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct ReplicaId(pub(crate) WorkerId);

impl TryFrom<String> for ReplicaId {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse().map(Self).map_err(|_| {
            format!(
                "invalid replica ID \"{text}\": expected 12 lower-case hexadecimal digits like \
                 00000000002a"
            )
        })
    }
}

/// An origin that may make cross-origin requests.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct AllowedOrigin(pub(crate) Origin);

impl TryFrom<String> for AllowedOrigin {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse().map(Self).map_err(|error: stint_gateway::BadOrigin| error.to_string())
    }
}

/// A cluster ID.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct ClusterId(pub(crate) [u8; 16]);

impl TryFrom<String> for ClusterId {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        FromHex::from_hex(&text)
            .ok()
            .filter(|_| !text.contains(char::is_uppercase))
            .map(Self)
            .ok_or_else(|| {
                format!(
                    "invalid cluster ID \"{text}\": expected 32 lower-case hexadecimal digits, \
                 identical on all replicas and unique to this cluster; generate one with \
                 `openssl rand -hex 16`"
                )
            })
    }
}

/// The hash of the first admin token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct AdminTokenHash(pub(crate) TokenHash);

impl TryFrom<String> for AdminTokenHash {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        // Accept the output of `sha256sum FILE`, which appends the file name.
        let text = text.split_whitespace().next().unwrap_or_default();
        if let Ok(hash) = FromHex::from_hex(text) {
            return Ok(Self(TokenHash(hash)));
        }
        // Do not echo the value, in case it is the token itself.
        Err("invalid token hash: expected 64 lower-case hexadecimal digits, as printed by \
             `printf %s TOKEN | sha256sum`"
            .to_owned())
    }
}

/// A listen address: an IP address and a port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct ListenAddress(pub(crate) SocketAddr);

impl TryFrom<String> for ListenAddress {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse().map(Self).map_err(|_| {
            format!(
                "invalid listen address \"{text}\": expected an IP address and a port, like \
                 127.0.0.1:7400"
            )
        })
    }
}

/// A replica's advertised address: a host name or IP address, and a port.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Address(pub(crate) String);

impl TryFrom<String> for Address {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let is_address = match text.rsplit_once(':') {
            Some((host, port)) => {
                let is_plain = |c: char| !c.is_whitespace() && !"/@?#".contains(c);
                let is_host = !host.is_empty() && host.chars().all(is_plain);
                let is_bare_v6 = host.contains(':') && !host.starts_with('[');
                is_host && !is_bare_v6 && port.parse::<u16>().is_ok()
            }
            None => false,
        };
        if is_address {
            return Ok(Self(text));
        }
        Err(format!("invalid address \"{text}\": expected a host and a port, like 10.0.0.1:7500"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_a_host_and_a_port() {
        for text in ["10.0.0.1:7500", "replica-1.example:7500", "[::1]:7500"] {
            assert_eq!(Address::try_from(text.to_owned()).unwrap().0, text);
        }
        for text in ["", "host", ":7500", "host:", "host:99999", "::1:7500", "http://host:7500"] {
            assert!(Address::try_from(text.to_owned()).is_err(), "{text}");
        }
    }

    #[test]
    fn cluster_id_must_be_lower_case_hex() {
        let id = ClusterId::try_from("000102030405060708090a0b0c0d0e0f".to_owned()).unwrap();
        assert_eq!(id.0, [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15]);
        for text in
            ["", "1", "000102030405060708090A0B0C0D0E0F", "+00102030405060708090a0b0c0d0e0f"]
        {
            assert!(ClusterId::try_from(text.to_owned()).is_err(), "{text}");
        }
    }

    #[test]
    fn token_hash_is_validated_without_echoing_it() {
        let good = format!("0a{}ff", "00".repeat(30));
        let hash = AdminTokenHash::try_from(good.clone()).unwrap().0.0;
        assert_eq!((hash.first(), hash.last()), (Some(&0x0a), Some(&0xff)));
        for text in [good.to_uppercase(), format!("{good}  admin.token\n")] {
            assert_eq!(AdminTokenHash::try_from(text.clone()).unwrap().0.0, hash, "{text}");
        }
        for text in ["", "0a", &format!("{good}0"), "stint_secret"] {
            let error = AdminTokenHash::try_from(text.to_owned()).unwrap_err();
            assert!(!error.contains("secret"), "{error}");
        }
    }
}
