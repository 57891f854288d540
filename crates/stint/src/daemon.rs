//! Services for the long-running subcommands: certificates, logging, reloading and shutdown.

pub(crate) mod certificates;
pub(crate) mod logging;
pub(crate) mod memory;
pub(crate) mod reload;
pub(crate) mod shutdown;
pub(crate) mod supervisor;
