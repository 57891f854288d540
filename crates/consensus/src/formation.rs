//! Forms and maintains a cluster from a list of peers and a shared secret.
//!
//! A starting replica surveys the list (`startup.rs`). If it is empty, it asks a member to admit it (`admission.rs`), or
//! founds a cluster with the other empty ones (`founding.rs`). Members remove those that the list no longer has
//! (`reconcile.rs`). Every change is an ordinary join or removal, and an empty disk always gets a new replica ID, so Raft's
//! safety does not depend on this module.

mod admission;
mod backups;
pub(crate) mod directory;
mod founding;
mod messages;
pub(crate) mod reconcile;
pub(crate) mod startup;
pub(crate) mod transport;
mod wait;
