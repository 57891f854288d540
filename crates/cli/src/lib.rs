//! The command line: runs the subcommands that call a cluster and `stint dev`, and passes the others to the server
//! and the benchmarks.
//!
//! Nothing here is on a job's path. Start at [`main`], then read `command`.
#![deny(missing_docs)]

mod command;
mod dev;
mod limits;
mod print;

use std::cell::Cell;
use std::process::ExitCode;

use stint_console::args::{self, Cli, Command, token};
use stint_console::exit::Exit;
use stint_console::runtime::block_on;

/// Runs the subcommand in this process's arguments. `origin` is the commit that `--version` shows.
pub fn main(origin: &str) -> ExitCode {
    stint_console::version::set_origin(origin);
    let cli = match Cli::from_env() {
        Ok(cli) => cli,
        Err(error) => {
            // `--help` and `--version` also end up here. A closed output is not a failure.
            drop(error.print());
            return if error.exit_code() == 0 { Exit::Done } else { Exit::Usage }.into();
        }
    };
    let Cli { global, command } = cli;
    let global = global.with_context();
    let is_unconfigured = global.as_ref().is_ok_and(|it| it.address == args::DEFAULT_ADDRESSES && it.ca.is_none())
            && !matches!(command, Command::Login(_) | Command::Dev(_))
            // A job gets other advice than to log in.
            && std::env::var_os("STINT_JOB_ID").is_none();
    let context = global.as_ref().ok().and_then(|it| it.address_context.clone());
    let context = context.filter(|_| !has_own_address(&command));
    match global.map_err(Into::into).and_then(|global| run(Cli { global, command })) {
        Ok(exit) => exit.into(),
        Err(error) if is_stdout_closed(&error) => Exit::Done.into(),
        Err(error) => {
            let is_unreachable =
                matches!(error.downcast_ref(), Some(stint_client::Error::Unreachable { .. }));
            match (is_unconfigured && is_unreachable)
                .then(stint_server::local_login_advice)
                .flatten()
            {
                Some(advice) => print::note(&format!("stint: not logged in; {advice}")),
                None => print::error(&error),
            }
            if let Some(name) = context
                && error.downcast_ref().is_some_and(stint_console::print::may_be_wrong_address)
            {
                print::note(&format!(
                    "  if the replicas have moved, run: stint context readdress {} HOST:PORT",
                    print::shell_word(&name)
                ));
            }
            Exit::of_error(&error).into()
        }
    }
}

fn run(Cli { global, command }: Cli) -> anyhow::Result<Exit> {
    use args::cluster::Command::{Create, Join};
    let has_called = Cell::new(false);
    let caller = || command::Caller::new(&global).inspect(|_| has_called.set(true));
    let exit = match command {
        Command::Serve(args) => stint_server::serve(&args),
        Command::Upgrade(args) => stint_server::upgrade(&args),
        Command::Init(args) => stint_server::init(&args),
        Command::Config(args) => stint_server::inspect_config(args),
        Command::Health(args) => block_on(command::health::run(&args))?,
        Command::Action(args::action::Command::Check(args)) => {
            stint_server::check_action(args, global.output)
        }
        Command::Action(args) => block_on(command::action::run(&caller()?, args))?,
        Command::Apply(args) if args.offline => command::declarations::check(&args.file),
        Command::Apply(args) => block_on(command::declarations::apply(&caller()?, args))?,
        Command::Export(args) => block_on(command::declarations::export(&caller()?, args))?,
        Command::Revision(args) => {
            block_on(command::declarations::revision::run(&caller()?, args))?
        }
        Command::Schema => command::declarations::schema::run(),
        Command::Import(args) => command::import::run(args),
        Command::Dev(args) if args.drill => block_on(dev::drill::run(args, global.output))?,
        Command::Dev(args) => {
            command::context::warn_if_current();
            block_on(dev::run(args))?
        }
        Command::Login(args) => block_on(command::login::run(&global, args))?,
        Command::Context(args) => command::context::run(args, global.output),
        Command::Sso(args::context::SsoCommand::Check) => {
            block_on(command::login::check::run(&global))?
        }
        Command::Status { strict } => block_on(command::status::run(&caller()?, strict))?,
        Command::Check(args) => block_on(command::check::run(&global, args))?,
        Command::Notifier(args) => block_on(command::notifier::run(&caller()?, args))?,
        Command::Team(args) => block_on(command::team::run(&caller()?, args))?,
        Command::Job(args) => block_on(command::job::run(&caller()?, args))?,
        Command::Queue(args) => block_on(command::queue::run(&caller()?, args))?,
        Command::Maintenance(args) => block_on(command::maintenance::run(&caller()?, args))?,
        Command::Worker(args) => run_worker_command(args, global.output, caller),
        Command::Cron(args) => block_on(command::cron::run(&caller()?, args))?,
        Command::ActionConfig(args) => block_on(command::action_config::run(&caller()?, args))?,
        Command::Secret(args) => block_on(command::secret::run(&caller()?, args))?,
        Command::Settings(args) => block_on(command::settings::run(&caller()?, args))?,
        Command::Cluster(Create(args)) => stint_server::create_cluster(&args, global.output),
        Command::Cluster(Join(args)) => stint_server::join_cluster(&args, global.output),
        Command::Cluster(args::cluster::Command::Readdress(args)) => stint_server::readdress(&args),
        Command::Cluster(args) => block_on(command::cluster::run(&global, &caller()?, args))?,
        Command::Debug(args) => block_on(command::debug::run(&caller()?, args))?,
        Command::Watch(args) => block_on(command::watch::run(&caller()?, args))?,
        Command::Top(args) => block_on(command::top::run(&global, &args))?,
        Command::Token(token::Command::ResetAdmin(args)) => stint_server::reset_admin(&args),
        Command::Token(args) => block_on(command::token::run(&caller()?, args))?,
        Command::Audit(args) => block_on(command::audit::run(&caller()?, args))?,
        Command::Backup(args) if args.check => command::backup::check(&args, global.output),
        Command::Backup(args) => block_on(command::backup::run(&caller()?, &args))?,
        Command::Restore(args) => stint_server::restore(&args),
        Command::Repair(args) => stint_server::repair(&args),
        Command::Bench(args) => stint_bench::run(&global, args),
        Command::Completion { shell, words } if words.is_empty() => {
            command::manual::completion(shell)
        }
        Command::Completion { words, .. } => block_on(command::manual::action_names(&words))?,
        Command::Man(args) => command::manual::man(&args),
    }?;
    if has_called.get() {
        command::context::follow::after_command(&global);
    }
    Ok(exit)
}

fn run_worker_command(
    command: args::worker::Command,
    output: args::Output,
    caller: impl FnOnce() -> anyhow::Result<command::Caller>,
) -> anyhow::Result<Exit> {
    use args::worker::Command::{Call, Join, RemoveContainers, Run};
    match command {
        Join(args) => stint_server::join_worker(&args, output),
        Run(args) => stint_server::run_worker(&args),
        RemoveContainers { data_dir } => stint_server::remove_containers(&data_dir),
        Call(args) => block_on(command::worker::run(&caller()?, args))?,
    }
}

/// Returns whether the command connects to an address other than the context's.
fn has_own_address(command: &Command) -> bool {
    matches!(
        command,
        Command::Login(_)
            | Command::Dev(_)
            | Command::Cluster(args::cluster::Command::Join(_))
            | Command::Worker(args::worker::Command::Join(_) | args::worker::Command::Run(_))
    )
}

/// Returns whether the error only means that the reader closed standard output.
fn is_stdout_closed(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(print::Error::Closed))
}
