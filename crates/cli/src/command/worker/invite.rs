//! `stint worker invite`.

use std::collections::BTreeMap;
use std::path::Path;

use stint_client::v0;
use stint_console::args::Output;
use stint_console::args::worker::Invite;
use stint_console::connect::is_loopback;
use stint_console::exit::Exit;
use stint_console::local;
use stint_console::print::{Error, counted, json, line, note, shell_word};
use stint_console::usage::Usage;
use stint_credentials::Invitation;

use crate::command::Caller;

pub(super) async fn run(caller: &Caller, args: Invite) -> anyhow::Result<Exit> {
    let labels = Some(v0::StringMap { entries: labels(&args.labels)? });
    let request =
        v0::InviteWorkerRequest { labels, uses: Some(args.uses), expires_in: args.expires };
    let invited = caller.client.invite_worker(request).await?;
    match caller.printer.0 {
        Output::Table => print_command(&invited, caller.ca.as_deref())?,
        Output::Json => json(&invited)?,
    }
    Ok(Exit::Done)
}

/// Parses labels, rejecting duplicates. A label without `=` has an empty value.
fn labels(given: &[String]) -> Result<BTreeMap<String, String>, Usage> {
    let mut labels = BTreeMap::new();
    for label in given.iter().filter(|label| !label.trim().is_empty()) {
        let (name, value) = label.split_once('=').unwrap_or((label, ""));
        if value.starts_with('=') {
            return Err(Usage(format!("--labels {label}: expected NAME=VALUE with a single =")));
        }
        if labels.insert(name.trim().to_owned(), value.trim().to_owned()).is_some() {
            return Err(Usage(format!("the label \"{name}\" is given twice")));
        }
    }
    Ok(labels)
}

/// Prints the command to run on the new machine.
fn print_command(invited: &v0::InviteWorkerResponse, ca: Option<&Path>) -> Result<(), Error> {
    let parsed = Invitation::parse(&invited.invitation).ok();
    let is_local = parsed.iter().flat_map(|it| &it.peers).all(|(_, address)| is_loopback(address));
    let until = invited.expires_at.as_ref().map_or_default(local::with_zone_name);
    let workers = counted(invited.uses, "worker");
    note(&format!("{workers} can join with this command until {until}; it is shown only once:"));
    let invitation = shell_word(&invited.invitation);
    let command = format!("stint worker run --invitation {invitation}");
    let is_managed = parsed.is_some_and(|it| it.authority.is_some());
    if is_managed {
        line(&format!("stint worker join {invitation}"))?;
    } else if let Some(ca) = ca {
        line(&format!("{command} --ca {}", shell_word(&ca.to_string_lossy())))?;
        note(&format!("copy {} to that host first", ca.display()));
    } else if is_local {
        line(&command)?;
    } else {
        line(&format!("{command} --insecure-plain-text"))?;
    }
    if is_local {
        note("the replicas have loopback addresses, so this works only on their own host");
    }
    Ok(())
}
