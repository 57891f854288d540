//! One reader for each supported scheduler, and the parsers that they share.

pub(crate) mod crontab;
pub(crate) mod detect;
pub(crate) mod directory;
pub(crate) mod dkron;
pub(crate) mod duration;
pub(crate) mod kubernetes;
pub(crate) mod node;
pub(crate) mod systemd;
pub(crate) mod timing;
