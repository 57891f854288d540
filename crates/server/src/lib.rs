//! A replica (`stint serve`), a remote worker (`stint worker run`), and the subcommands that set up their hosts.
//!
//! This crate reads the configuration and wires the parts together. It does not call a cluster's public API. Every
//! entry point is synchronous, because a future's code is generated in the crate that polls it. Start at `serve`.
#![deny(missing_docs)]

mod config;
mod daemon;
mod describe;
mod inspect;
mod limits;
mod readdress;
mod remote_worker;
mod serve;
mod setup;
mod upgrade;

pub use config::read_actions;
pub use config::recovery_key::read as read_recovery_key;
pub use config::{Config, variables as config_variables};
pub use describe::describe_backup;
pub use inspect::action::run as check_action;
pub use inspect::run as inspect_config;
pub use limits::FINISH_LIMIT_SUGGESTED;
pub use readdress::run as readdress;
pub use remote_worker::join::run as join_worker;
pub use remote_worker::remove_containers;
pub use remote_worker::run as run_worker;
pub use serve::run as serve;
pub use setup::create::run as create_cluster;
pub use setup::init::prepare as prepare_data_dir;
pub use setup::init::run as init;
pub use setup::init::stored_identity;
pub use setup::invitation::generate_identity;
pub use setup::join::run as join_cluster;
pub use setup::login::local_login_advice;
pub use setup::repair::run as repair;
pub use setup::reset_admin::run as reset_admin;
pub use setup::restore::run as restore;
pub use upgrade::run as upgrade;
