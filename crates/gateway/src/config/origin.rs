//! The web origins that may call the API from a browser.

use std::str::FromStr;

use http::{HeaderValue, Uri};
use thiserror::Error;

/// An origin as browsers serialize it: `https://host`, with a port unless it is the scheme's default.
#[derive(Clone, PartialEq, Eq, derive_more::Debug)]
#[debug("{_0:?}")]
pub struct Origin(pub(crate) HeaderValue);

/// The reason why a string is not a valid origin.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum BadOrigin {
    /// The string contains a wildcard.
    #[error("* would let any website read responses; list each origin instead")]
    All,
    /// The string is malformed or not in canonical form.
    #[error(
        "\"{0}\" is not an origin: write https://host or http://host in lower case, with :port unless it \
         is the default, and without a trailing slash"
    )]
    Other(String),
}

impl FromStr for Origin {
    type Err = BadOrigin;

    fn from_str(text: &str) -> Result<Self, BadOrigin> {
        if text.contains('*') {
            return Err(BadOrigin::All);
        }
        let other = || BadOrigin::Other(text.to_owned());
        let uri: Uri = text.parse().map_err(|_| other())?;
        let scheme = uri.scheme_str().filter(|scheme| ["http", "https"].contains(scheme));
        let scheme = scheme.ok_or_else(other)?;
        let own_port = if scheme == "https" { 443 } else { 80 };
        let host = uri.host().filter(|host| !host.is_empty()).ok_or_else(other)?;
        let port = uri.port_u16().filter(|port| *port != own_port);
        let port = port.map_or_default(|port| format!(":{port}"));
        // Require the canonical form, because origins are compared byte by byte.
        if text != format!("{scheme}://{host}{port}").to_ascii_lowercase() {
            return Err(other());
        }
        HeaderValue::from_str(text).map(Self).map_err(|_| other())
    }
}
