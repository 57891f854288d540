//! The credentials in a request: tokens and browser sessions.

mod credentials;
pub(crate) mod session;

pub(crate) use credentials::{Credentials, PresentedToken};
