//! An OpenID Connect client for the authorization code flow with PKCE.
//!
//! It finds out who a person is and which groups they belong to. It knows nothing about roles, tokens or cookies,
//! and stores nothing between requests, so one replica can finish a sign-in that another has started.
//!
//! Start with [`Provider`].
#![deny(missing_docs)]

mod attempt;
mod error;
mod limits;
mod person;
mod profile;
mod provider;
mod transport;
mod verify;

pub use attempt::Attempt;
pub use error::Error;
pub use limits::CLOCK_SKEW_MAX;
pub use person::{ClaimRules, Claims, EMAIL_PREFIX, Person, RoleSources};
pub use profile::Profile;
pub use provider::{Config, Provider};
