//! `stint context`: lists, selects and deletes saved clusters.

pub(crate) mod follow;

use std::fs;

use anyhow::bail;
use serde_json::json;
use stint_client::Contexts;
use stint_console::args::Output;
use stint_console::args::context::{self, Command};
use stint_console::contexts::{authority_file, edit, file, read, split_scheme};
use stint_console::exit::Exit;
use stint_console::usage::Usage;

use crate::print;

pub(crate) fn run(command: Command, output: Output) -> anyhow::Result<Exit> {
    match command {
        Command::List => list(&read(&file()?)?, output)?,
        Command::Use { name } => edit(|all, _| {
            check_exists(all, &name)?;
            all.current = Some(name);
            Ok(())
        })?,
        Command::Readdress { name, replicas } => {
            let done = format!("context {name} now uses {}", replicas.join(", "));
            readdress(&name, replicas)?;
            print::Printer(output).done(&done);
        }
        Command::Unset => edit(|all, _| {
            all.current = None;
            Ok(())
        })?,
        Command::Delete { name } => edit(|all, file| {
            check_exists(all, &name)?;
            let ca = all.contexts.remove(&name).and_then(|context| context.ca);
            all.current.take_if(|current| *current == name);
            // Only remove a CA file that stint created, not one that the user configured.
            if context::name(&name).is_ok() && ca == Some(authority_file(&name)) {
                fs::remove_file(file.with_file_name(authority_file(&name))).ok();
            }
            Ok(())
        })?,
    }
    Ok(Exit::Done)
}

/// Warns that commands without an address would go to a saved cluster, and not to a local one.
pub fn warn_if_current() {
    if let Some(name) = file().ok().and_then(|file| read(&file).ok()?.current) {
        print::note(&format!(
            "warning: commands without --address go to the context {name}, not to this cluster; change \
             that with: stint context unset"
        ));
    }
}

fn readdress(name: &str, replicas: Vec<String>) -> anyhow::Result<()> {
    edit(|all, file| {
        check_exists(all, name)?;
        let context = all.contexts.entry(name.to_owned()).or_default();
        // An address without a scheme keeps the previous one, so that TLS is never turned off by omission.
        let scheme = context.addresses.first().map_or("", |it| split_scheme(it).0);
        let complete = |it: String| if it.contains("://") { it } else { format!("{scheme}{it}") };
        context.addresses = replicas.into_iter().map(complete).collect();
        // This validates the addresses.
        let ca = context.ca.as_ref().map(|ca| file.with_file_name(ca));
        stint_console::connect::client(&context.addresses, ca.as_deref(), None, None)?;
        Ok(())
    })
}

fn list(all: &Contexts, output: Output) -> Result<(), print::Error> {
    let is_current = |name: &String| all.current.as_ref() == Some(name);
    if output == Output::Json {
        let contexts = all.contexts.iter().map(|(name, one)| {
            json!({ "name": name, "isCurrent": is_current(name), "addresses": one.addresses })
        });
        return print::json(&json!({ "contexts": contexts.collect::<Vec<_>>() }));
    }
    if all.contexts.is_empty() {
        print::note("no contexts; add one with: stint login HOST:PORT");
        return Ok(());
    }
    let rows = all.contexts.iter().map(|(name, one)| {
        let mark = if is_current(name) { "*" } else { "" };
        [mark.to_owned(), name.clone(), one.addresses.join(",")]
    });
    print::line(&print::table_of(&["CURRENT", "NAME", "ADDRESSES"], rows))
}

fn check_exists(all: &Contexts, name: &str) -> anyhow::Result<()> {
    if !all.contexts.contains_key(name) {
        bail!(Usage(format!("there is no context \"{name}\"; see `stint context list`")));
    }
    Ok(())
}
