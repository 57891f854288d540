//! Forms and maintains a cluster from a list of peers and a shared secret.
//!
//! A starting replica surveys the list (`startup.rs`). If it is empty, it asks a member to admit it (`admission.rs`), or
//! founds a cluster with the other empty ones (`founding.rs`). Members record the roles that their lists agree on
//! (`lists.rs`), and watch for a second cluster (`rivals.rs`). Every change is an ordinary join or removal, and an empty disk
//! always gets a new replica ID, so Raft's safety does not depend on this module.

mod admission;
mod backups;
pub(crate) mod directory;
mod founding;
pub(crate) mod lists;
mod messages;
pub(crate) mod repair_check;
mod rivals;
pub(crate) mod startup;
pub(crate) mod transport;
mod wait;
