//! The settings of single sign-on.

use std::collections::BTreeMap;
use std::time::Duration;

use stint_core::Role;
use stint_oidc::Provider;

/// An identity provider, and the tokens that its users get.
#[derive(Debug)]
pub struct SingleSignOn {
    /// The provider. Its redirect URL is `url` followed by [`Self::CALLBACK_PATH`].
    pub provider: Provider,
    /// The URL at which browsers reach the web page, such as a load balancer's.
    pub url: String,
    /// The cluster-wide role of each group's members. Teams have their own groups.
    pub groups: BTreeMap<String, Role>,
    /// How long the token from a sign-in is valid.
    pub token_lifetime: Duration,
}

impl SingleSignOn {
    /// The path to which the provider sends the browser back.
    pub const CALLBACK_PATH: &str = "/login/callback";
}
