//! The program's entry point, and the subcommands that need both the command line and the server: those that run, set
//! up or repair a replica or worker, and `stint backup`, which reads its file as a restore would.
//!
//! This crate is compiled last, so a subcommand that only calls a cluster belongs in `cli`, and work that needs no
//! terminal in `server`. Start at [`main`].
#![deny(missing_docs)]

mod backup;
mod daemon;
mod dev;
mod inspect;
mod limits;
mod readdress;
mod setup;

use std::process::ExitCode;

use stint_cli::{Caller, ReplicaChecks};
use stint_console::args::{self, Cli, Command, Global, Layered, action, cluster, token, worker};
use stint_console::exit::Exit;
use stint_console::print;
use stint_console::runtime::block_on;
use stint_console::usage::ConfigError;
use stint_server::AlreadyLogged;
use stint_server::config::Layers;

const REPLICA_CHECKS: ReplicaChecks = ReplicaChecks {
    parse_job: stint_gateway::job_of_json,
    even_voters_warning: stint_consensus::even_voters_warning,
};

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
    let is_unconfigured =
        global.as_ref().is_ok_and(|it| it.address == args::DEFAULT_ADDRESSES && it.ca.is_none())
            && !matches!(command, Command::Login(_) | Command::Dev(_));
    let context = global.as_ref().ok().and_then(|it| it.address_context.clone());
    let context = context.filter(|_| !has_own_address(&command));
    match global.map_err(Into::into).and_then(|global| run(&global, command)) {
        Ok(exit) => exit.into(),
        Err(error) if is_stdout_closed(&error) => Exit::Done.into(),
        Err(error) if error.is::<AlreadyLogged>() => Exit::of_error(&error).into(),
        Err(error) => {
            let is_unreachable =
                matches!(error.downcast_ref(), Some(stint_client::Error::Unreachable { .. }));
            match (is_unconfigured && is_unreachable)
                .then(setup::login::local_login_advice)
                .flatten()
            {
                Some(advice) => print::note(&format!("stint: not logged in; {advice}")),
                None => print::error(&error),
            }
            if let Some(name) = context
                && error.downcast_ref().is_some_and(print::may_be_wrong_address)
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

fn run(global: &Global, command: Command) -> anyhow::Result<Exit> {
    let output = global.output;
    #[expect(clippy::wildcard_enum_match_arm, reason = "`stint_cli::run` names every subcommand")]
    match command {
        Command::Serve(args) => daemon::serve(&args),
        Command::Upgrade(args) if !args.check => daemon::upgrade(&args),
        Command::Init(args) => setup::init::run(&args),
        Command::Config(args) => inspect::run(args),
        Command::Action(action::Command::Check(args)) => inspect::action::run(args, output),
        Command::Dev(args) if args.drill => block_on(dev::drill::run(args, output))?,
        Command::Dev(args) => {
            stint_cli::warn_if_current_context();
            block_on(dev::run(args))?
        }
        Command::Worker(worker::Command::Join(args)) => setup::join_worker::run(&args, output),
        Command::Worker(worker::Command::Run(args)) => daemon::run_worker(&args),
        Command::Worker(worker::Command::RemoveContainers { data_dir }) => {
            daemon::remove_containers(&data_dir)
        }
        Command::Cluster(cluster::Command::Create(args)) => setup::create::run(&args, output),
        Command::Cluster(cluster::Command::Join(args)) => setup::join::run(&args, output),
        Command::Cluster(cluster::Command::Readdress(args)) => readdress::run(&args),
        Command::Token(token::Command::ResetAdmin(args)) => setup::admin_token::reset(&args),
        Command::Backup(args) if args.check => backup::check(&args, output),
        Command::Backup(args) => {
            let exit = block_on(backup::run(&Caller::new(global)?, &args))??;
            stint_cli::update_context(global);
            Ok(exit)
        }
        Command::Restore(args) => setup::restore::run(&args),
        Command::Repair(args) => setup::repair::run(&args),
        Command::Bench(args) => stint_bench::run(global, args),
        other => stint_cli::run(global, other, REPLICA_CHECKS),
    }
}

/// Combines the configuration file, the environment and `--set`.
fn layers(args: &Layered) -> Result<Layers, ConfigError> {
    Layers::new(&args.config, &args.set)
}

/// Returns whether the command connects to an address other than the context's.
fn has_own_address(command: &Command) -> bool {
    matches!(
        command,
        Command::Login(_)
            | Command::Dev(_)
            | Command::Cluster(cluster::Command::Join(_))
            | Command::Worker(worker::Command::Join(_) | worker::Command::Run(_))
    )
}

/// Returns whether the error only means that the reader closed standard output.
fn is_stdout_closed(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(print::Error::Closed))
}
