//! The subcommands that call a cluster or need none, and their output.
//!
//! This crate depends on no part of the server, so the two compile side by side. Nothing here is on a job's path.
//! Start at [`run`], then read `command`.
#![deny(missing_docs)]

mod command;
mod dev;
mod limits;
mod print;

use std::cell::Cell;

use stint_console::args::context::SsoCommand;
use stint_console::args::{Command, Global, worker};
use stint_console::exit::Exit;
use stint_console::runtime::block_on;

pub use command::context::follow::after_command as update_context;
pub use command::context::warn_if_current as warn_if_current_context;
pub use command::drill::{check_writable as check_report_writable, show as show_report};
pub use command::{Caller, ReplicaChecks};
pub use dev::apply_and_follow;
pub use dev::jobs_file::check_path as check_apply_path;
pub use print::Printer;

/// Runs a subcommand. Panics for those that the `host` crate runs itself.
pub fn run(global: &Global, command: Command, checks: ReplicaChecks) -> anyhow::Result<Exit> {
    let has_called = Cell::new(false);
    let caller = || Caller::new(global).inspect(|_| has_called.set(true));
    let exit = match command {
        Command::Health(args) => block_on(command::health::run(&args))?,
        Command::Action(args) => block_on(command::action::run(&caller()?, args))?,
        Command::Apply(args) if args.offline => command::declarations::check(&args.file),
        Command::Apply(args) => block_on(command::declarations::apply(&caller()?, args))?,
        Command::Export(args) => block_on(command::declarations::export(&caller()?, args))?,
        Command::Revision(args) => {
            block_on(command::declarations::revision::run(&caller()?, args))?
        }
        Command::Schema => command::declarations::schema::run(),
        Command::Import(args) => command::import::run(args),
        Command::Context(args) => command::context::run(args, global.output),
        Command::Login(args) => block_on(command::login::run(global, args))?,
        Command::Sso(SsoCommand::Check) => block_on(command::login::check::run(global))?,
        Command::Status { strict } => block_on(command::status::run(&caller()?, strict))?,
        Command::Check(args) => block_on(command::check::run(global, args))?,
        Command::Notifier(args) => block_on(command::notifier::run(&caller()?, args))?,
        Command::Team(args) => block_on(command::team::run(&caller()?, args))?,
        Command::Job(args) => block_on(command::job::run(&caller()?, args, checks.parse_job))?,
        Command::Queue(args) => block_on(command::queue::run(&caller()?, args))?,
        Command::Maintenance(args) => block_on(command::maintenance::run(&caller()?, args))?,
        Command::Worker(worker::Command::Call(args)) => {
            block_on(command::worker::run(&caller()?, args))?
        }
        Command::Cron(args) => block_on(command::cron::run(&caller()?, args))?,
        Command::ActionConfig(args) => block_on(command::action_config::run(&caller()?, args))?,
        Command::Secret(args) => block_on(command::secret::run(&caller()?, args))?,
        Command::Settings(args) => block_on(command::settings::run(&caller()?, args))?,
        Command::Cluster(args) => {
            block_on(command::cluster::run(global, &caller()?, args, checks))?
        }
        Command::Debug(args) => block_on(command::debug::run(&caller()?, args))?,
        Command::Watch(args) => block_on(command::watch::run(&caller()?, args))?,
        Command::Top(args) => block_on(command::top::run(global, &args))?,
        Command::Token(args) => block_on(command::token::run(&caller()?, args))?,
        Command::Audit(args) => block_on(command::audit::run(&caller()?, args))?,
        Command::Completion { shell, words } if words.is_empty() => {
            command::manual::completion(shell)
        }
        Command::Completion { words, .. } => block_on(command::manual::action_names(&words))?,
        Command::Man(args) => command::manual::man(&args),
        Command::Upgrade(_) => block_on(command::upgrade::check(&caller()?))?,
        Command::Serve(_)
        | Command::Init(_)
        | Command::Config(_)
        | Command::Dev(_)
        | Command::Worker(_)
        | Command::Backup(_)
        | Command::Restore(_)
        | Command::Repair(_)
        | Command::Bench(_) => unreachable!("handled by the host crate"),
    }?;
    if has_called.get() {
        update_context(global);
    }
    Ok(exit)
}
