//! `stint secret`. A value is never an argument, which other users and the shell's history would see.

use std::fs::File;
use std::io::{self, IsTerminal as _, Read};
use std::path::Path;

use anyhow::{Context as _, bail};
use stint_client::v0::{RotateSecretKeyRequest, SetSecretRequest};
use stint_console::args::secret::Command;
use stint_console::exit::Exit;
use stint_console::usage::Usage;
use stint_core::Role;
use stint_core::limits::SECRET_BYTES_MAX;

use super::Caller;
use crate::print;

/// The most bytes to read. It leaves room for UTF-16, and for the cluster to refuse and audit a larger value.
const INPUT_BYTES_MAX: usize = 3 * SECRET_BYTES_MAX;

pub(crate) async fn run(caller: &Caller, command: Command) -> anyhow::Result<Exit> {
    let Caller { client, printer, .. } = caller;
    match command {
        Command::Set { name, team, file } => {
            check_not_qualified(&name)?;
            let team = owner(caller, team).await?;
            let value = read_value(&name, file.as_deref())?;
            let warning = stint_text::secret_warning(value.as_bytes());
            let new = SetSecretRequest { name, team, value };
            printer.stored_secret(&client.set_secret(new).await?)?;
            if let Some(warning) = warning {
                print::note(&format!("warning: the secret {warning}"));
            }
        }
        Command::List { team } => {
            printer.secrets(&client.list_secrets(&team.unwrap_or_default()).await?)?;
        }
        Command::Delete { name, team } => {
            check_not_qualified(&name)?;
            client.delete_secret(&owner(caller, team).await?, &name).await?;
        }
        Command::RotateKey { discard_lost } => {
            let request = RotateSecretKeyRequest { discard_lost };
            printer.recovery_key(&client.rotate_secret_key(request).await?)?;
        }
    }
    Ok(Exit::Done)
}

/// Returns the team that owns a secret: the given one, or else the only one whose secrets the caller may change. It is
/// empty for a cluster-wide secret.
async fn owner(caller: &Caller, given: Option<String>) -> anyhow::Result<String> {
    if let Some(team) = given {
        return Ok(team);
    }
    let (rights, admin) = (caller.client.caller().await?, Role::Admin.name());
    let own = rights.teams.iter().filter(|(_, role)| *role == admin && rights.role != admin);
    let teams: Vec<_> = own.map(|(team, _)| team.as_str()).collect();
    match teams.as_slice() {
        [] => Ok(String::new()),
        [team] => Ok((*team).to_owned()),
        _ => bail!(Usage(format!(
            "this token is an admin of several teams ({}); choose one with --team",
            teams.join(", ")
        ))),
    }
}

/// Refuses `TEAM/NAME`, which is how messages and the audit log show a team's secret. The error omits the argument,
/// which may be a value that was passed in its place.
fn check_not_qualified(name: &str) -> Result<(), Usage> {
    let is_qualified = name.contains('/') && !name.starts_with(['.', '/']);
    let problem = "a secret's name must not contain `/`; for a team's secret, write `NAME --team TEAM` instead of \
        `TEAM/NAME`";
    if is_qualified { Err(Usage(problem.to_owned())) } else { Ok(()) }
}

fn read_value(name: &str, file: Option<&Path>) -> anyhow::Result<String> {
    let bytes = match file {
        Some(file) => File::open(file)
            .and_then(read_bounded)
            .with_context(|| format!("{}: cannot read the value", file.display()))?,
        None if io::stdin().is_terminal() => {
            let prompt = format!("Type the value of {name} (it is not shown) and press Enter:");
            super::read_hidden_line(&prompt)?.into_bytes()
        }
        None => read_bounded(io::stdin()).context("cannot read the value from standard input")?,
    };
    let value = stint_text::secret(&bytes);
    if value.len() > SECRET_BYTES_MAX {
        // The cluster refuses it for its size, so the content need not be sent.
        return Ok("x".repeat(value.len()));
    }
    let Ok(text) = String::from_utf8(value) else {
        bail!(Usage(
            "a secret must be UTF-8 text; encode binary data, such as in base64".to_owned()
        ));
    };
    Ok(text)
}

fn read_bounded(source: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    source.take(u64::try_from(INPUT_BYTES_MAX).unwrap_or(u64::MAX)).read_to_end(&mut bytes)?;
    Ok(bytes)
}
