//! Actions: their declarations, defaults, runs and results, and reloading them with SIGHUP.

mod background;
mod declared;
mod environment_file;
pub(crate) mod gathered;
mod guards;
pub(crate) mod prefetch;
mod preload;
mod reload;
mod results;
mod runs;
pub(crate) mod scripts;
mod secrets;
mod short;
mod warm;
mod webhook;
