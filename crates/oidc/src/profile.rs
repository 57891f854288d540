//! The known providers, and the defaults that suit them.

use serde::Deserialize;

/// A kind of identity provider.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Profile {
    /// Any provider that uses the standard claims.
    Generic,
    /// Active Directory Federation Services, whose user info has only the subject.
    Adfs,
    /// Microsoft Entra ID, where a person need not have an address.
    Entra,
    /// Google, where a private account can have a verified address of any domain.
    Google,
    /// Keycloak, which puts roles only into the access token.
    Keycloak,
    /// Zitadel, which sends roles as the keys of an object.
    Zitadel,
}

impl Profile {
    /// Returns the default for an issuer. Only Google is detected, because the other profiles accept more.
    pub fn of_issuer(issuer: &str) -> Self {
        if issuer == "https://accounts.google.com" { Self::Google } else { Self::Generic }
    }

    /// Returns the default scopes, without `openid`.
    pub fn scopes(self) -> Vec<String> {
        let extra = (self == Self::Adfs).then_some("allatclaims");
        ["email", "profile"].into_iter().chain(extra).map(str::to_owned).collect()
    }

    /// Returns the default claim for a person's name.
    pub fn user_claim(self) -> &'static str {
        if self == Self::Adfs { "upn" } else { "email" }
    }

    /// Returns the default claim for a person's groups.
    pub fn groups_claim(self) -> &'static str {
        match self {
            Self::Generic | Self::Adfs | Self::Entra | Self::Google => "groups",
            Self::Keycloak => "realm_access.roles",
            Self::Zitadel => "urn:zitadel:iam:org:project:roles",
        }
    }

    /// Returns whether the user info endpoint can add anything to the ID token.
    pub fn has_user_info(self) -> bool {
        !matches!(self, Self::Adfs | Self::Entra)
    }
}
