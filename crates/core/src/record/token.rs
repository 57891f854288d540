//! API tokens. There are no separate user records: a user is a name on a token.
//!
//! A cluster is open until it gets its first token. From then on it is closed, permanently and on every
//! replica, regardless of their configuration.

use crate::record::{Grants, Level, Phrase, Timestamp, TokenId};

/// The user of the first token.
pub const FIRST_USER: &str = "admin";

/// The prefix of a run token's secret, which is followed by 64 hex digits. A user token is never that long.
pub const RUN_TOKEN_PREFIX: &str = "stint_job_";

named_enum! {
    /// The permissions of a token. Each role includes those before it.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, GetSize)]
    pub enum Role {
        /// Has read-only access.
        Viewer = "viewer",
        /// Can also manage jobs, capacities, crons and action configs.
        Operator = "operator",
        /// Can also manage tokens and settings, and read the audit log.
        Admin = "admin",
    }
}

/// The SHA-256 of a token's secret. The secret has 256 random bits and cannot be brute-forced, so a slow hash
/// would add nothing.
///
/// `Debug` omits the hash, to keep it out of logs.
#[derive(Clone, Copy, PartialEq, Eq, derive_more::Debug, GetSize)]
#[debug("TokenHash")]
pub struct TokenHash(pub [u8; 32]);

/// A request to create a token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewToken {
    pub user: String,
    /// Its role in the whole cluster, if it has one.
    pub role: Option<Role>,
    pub grants: Grants,
    /// The hash of the secret, which also determines the id: see [`TokenId::of`].
    pub hash: TokenHash,
    /// `None` means that it never expires.
    pub expires_at: Option<Timestamp>,
    /// The administrator's note on its purpose.
    pub description: String,
    /// The id of the single sign-on attempt that requests the token, if any. An attempt yields one token.
    pub sign_in: Option<TokenHash>,
}

/// A token in the replicated state. The secret itself is not stored.
#[derive(Debug, Clone, PartialEq, Eq, GetSize)]
pub struct Token {
    pub id: TokenId,
    pub user: String,
    /// Its role in the whole cluster, if it has one.
    pub role: Option<Role>,
    pub grants: Grants,
    pub hash: TokenHash,
    pub created_at: Timestamp,
    /// `None` means that it never expires.
    pub expires_at: Option<Timestamp>,
    /// The administrator's note on its purpose.
    pub description: String,
    /// The id of the single sign-on attempt that created the token, if any.
    pub sign_in: Option<TokenHash>,
}

impl Token {
    pub(crate) fn new(new: NewToken, created_at: Timestamp) -> Self {
        let NewToken { user, role, grants, hash, expires_at, description, sign_in } = new;
        Self {
            id: TokenId::of(hash),
            user,
            role,
            grants,
            hash,
            created_at,
            expires_at,
            description,
            sign_in,
        }
    }

    /// Returns its description for people. That of a token which the cluster created is a stored phrase.
    pub fn worded_description(&self) -> String {
        let own = [Phrase::first_token(), Phrase::reset_token()].map(|it| it.store(Level::NEWEST));
        let own = own.iter().find(|detail| detail.as_stored() == self.description);
        own.map_or_else(|| self.description.clone(), ToString::to_string)
    }

    /// Checks that the token has not expired at `instant`.
    pub fn is_valid_at(&self, instant: Timestamp) -> bool {
        self.expires_at.is_none_or(|end| instant < end)
    }

    /// Checks whether this is a non-expiring admin token. A closed cluster always has at least one.
    pub(crate) fn is_permanent_admin(&self) -> bool {
        self.role == Some(Role::Admin) && self.expires_at.is_none()
    }

    /// Checks whether an identical command created this token.
    pub(crate) fn is_created_by(&self, new: &NewToken) -> bool {
        *self == Self::new(new.clone(), self.created_at)
    }
}
