//! Membership changes in a running cluster.

mod invitations;
mod replaced;
mod resized;
pub(crate) mod snapshot;
mod transferred;
