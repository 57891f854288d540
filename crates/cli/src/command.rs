//! The subcommands that call a cluster's API.

use std::io::{self, BufRead as _, IsTerminal as _, Read as _};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, tcgetattr, tcsetattr};
use stint_client::{Client, v0};
use stint_console::args::Global;
use stint_console::connect::{DEFAULT_TIMEOUT, client};

use crate::print::{self, Printer};

pub(crate) mod action;
pub(crate) mod action_config;
pub(crate) mod audit;
pub(crate) mod bulk;
pub(crate) mod check;
pub(crate) mod cluster;
pub(crate) mod context;
pub(crate) mod cron;
pub(crate) mod debug;
pub(crate) mod declarations;
pub(crate) mod drill;
pub(crate) mod health;
mod ids;
pub(crate) mod import;
pub(crate) mod job;
pub(crate) mod login;
pub(crate) mod maintenance;
pub(crate) mod manual;
pub(crate) mod notifier;
pub(crate) mod queue;
pub(crate) mod secret;
pub(crate) mod settings;
pub(crate) mod status;
pub(crate) mod team;
pub(crate) mod token;
pub(crate) mod top;
pub(crate) mod upgrade;
pub(crate) mod watch;
pub(crate) mod worker;

/// The checks of a replica that commands repeat on this host. They are passed in, because their crates take long to
/// compile.
#[derive(Clone, Copy)]
pub struct ReplicaChecks {
    /// The validation of each job of `stint job submit --from`.
    pub parse_job: JobParser,
    /// The warning about a number of voters, if it is even.
    pub even_voters_warning: fn(usize) -> Option<String>,
}

/// A function that converts one job's JSON to a request, or explains why it is invalid.
type JobParser = fn(&str) -> Result<v0::SubmitJobRequest, String>;

/// The client and output settings shared by all subcommands.
pub struct Caller {
    /// The client for the selected cluster.
    pub client: Client,
    /// The CA certificate, for creating more clients of the same cluster.
    pub(crate) ca: Option<PathBuf>,
    /// The selected output format.
    pub printer: Printer,
    /// The API token, if any.
    pub(crate) token: Option<String>,
    /// How long to wait for a job. `None` waits indefinitely.
    pub(crate) wait_timeout: Option<Duration>,
}

impl Caller {
    /// Builds a client for the cluster that `global` selects.
    pub fn new(global: &Global) -> anyhow::Result<Self> {
        stint_console::print::table::fit_to_terminal();
        let token = global.token()?;
        Ok(Self {
            client: client(
                &global.address,
                global.ca.as_deref(),
                token.as_deref(),
                global.timeout,
            )?,
            ca: global.ca.clone(),
            printer: Printer(global.output),
            token,
            wait_timeout: global.timeout,
        })
    }
}

/// Returns whether the user can be prompted on a terminal.
pub(crate) fn is_interactive() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Reads a line from the terminal without showing it, and any further lines that were pasted with it.
pub(crate) fn read_hidden_line(prompt: &str) -> anyhow::Result<String> {
    const PASTE_PAUSE_DECISECONDS: u8 = 2;
    let before = tcgetattr(io::stdin())?;
    let mut hidden = before.clone();
    hidden.local_modes.remove(LocalModes::ECHO);
    tcsetattr(io::stdin(), OptionalActions::Now, &hidden)?;
    print::note(prompt);
    let mut line = String::new();
    let read = io::stdin().read_line(&mut line).and_then(|_| {
        // In this mode a pause ends the input, and the last line needs no line break.
        hidden.local_modes.remove(LocalModes::ICANON);
        hidden.special_codes[SpecialCodeIndex::VMIN] = 0;
        hidden.special_codes[SpecialCodeIndex::VTIME] = PASTE_PAUSE_DECISECONDS;
        tcsetattr(io::stdin(), OptionalActions::Now, &hidden)?;
        io::stdin().read_to_string(&mut line)
    });
    tcsetattr(io::stdin(), OptionalActions::Now, &before)?;
    read.context("cannot read from the terminal")?;
    Ok(line)
}

/// Asks for confirmation on a terminal. Non-interactive calls proceed without asking.
fn confirm(question: &str) -> anyhow::Result<bool> {
    if !is_interactive() {
        return Ok(true);
    }
    print::note(question);
    let mut answer = String::new();
    io::stdin().lock().read_line(&mut answer).context("cannot read the confirmation")?;
    Ok(matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes"))
}
