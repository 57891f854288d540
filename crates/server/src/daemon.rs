//! Services for the long-running subcommands: certificates, logging, reloading and supervision.

pub(crate) mod addresses;
pub(crate) mod certificates;
pub(crate) mod client_secrets;
pub(crate) mod logging;
pub(crate) mod memory;
pub(crate) mod reload;
pub(crate) mod stop;
pub(crate) mod supervisor;
