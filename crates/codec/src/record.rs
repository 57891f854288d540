//! The tables of all stored records, by subject. `table.rs` explains the rows.

mod backfill;
mod configuration;
mod cron;
mod declared;
mod failures;
mod health;
mod job;
mod machines;
mod maintenance;
mod members;
mod offer;
mod placement;
pub(crate) mod revision;
mod rule;
pub(crate) mod secret;
pub(crate) mod stats;
mod time;
mod token;
mod work;
mod workflow;
