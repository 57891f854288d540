//! `stint revision`.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, ensure};
use stint_client::v0;
use stint_console::args::declarations::{RevisionCommand, RevisionName};
use stint_console::exit::Exit;
use stint_console::print::table_of;
use stint_declare::SourceFile;
use stint_top::or_dash;

use super::{Input, send};
use crate::command::{Caller, is_interactive};
use crate::print::{self, plain, table};

pub(crate) async fn run(caller: &Caller, command: RevisionCommand) -> anyhow::Result<Exit> {
    match command {
        RevisionCommand::List { set, action } => {
            let request = v0::ListRevisionsRequest {
                set: set.unwrap_or_default(),
                action: action.unwrap_or_default(),
                latest: false,
            };
            let all = caller.client.list_revisions(request).await?;
            caller.printer.list("revisions", &all, "no revisions", list)?;
        }
        RevisionCommand::Show { revision, file: true } => {
            print::text(&text_of(caller, revision).await?)?;
        }
        RevisionCommand::Show { revision, file: false } => {
            caller.printer.show(&fetch(caller, revision).await?, |found| {
                let lines =
                    found.differences.lines().map(|line| plain(&line.replace('\t', "    ")));
                format!(
                    "{}\n\n{}",
                    list(found.revision.as_slice()),
                    lines.collect::<Vec<_>>().join("\n")
                )
            })?;
        }
        RevisionCommand::Rollback { revision, dry_run, yes } => {
            let number = revision.number;
            let text = text_of(caller, revision).await?;
            let sent = SourceFile::of_text(&format!("revision {number}"), &text);
            let input = Input { sources: vec![sent.clone()], sent, calendars: BTreeMap::new() };
            let request = v0::DeclareRequest {
                text,
                dry_run,
                rollback_of: Some(number),
                ..Default::default()
            };
            return send(caller, request, &input, !dry_run && !yes && is_interactive()).await;
        }
    }
    Ok(Exit::Done)
}

async fn text_of(caller: &Caller, name: RevisionName) -> anyhow::Result<String> {
    let text = fetch(caller, name).await?.text;
    ensure!(
        !text.is_empty(),
        "the set was too large to keep with this revision; use your own copy of its file"
    );
    Ok(text)
}

async fn fetch(caller: &Caller, name: RevisionName) -> anyhow::Result<v0::GetRevisionResponse> {
    let set = match name.set {
        Some(set) => set,
        None => only_set(caller).await?,
    };
    Ok(caller.client.revision(&set, name.number).await?)
}

async fn only_set(caller: &Caller) -> anyhow::Result<String> {
    let all = caller.client.list_revisions(v0::ListRevisionsRequest::default()).await?;
    let mut sets: BTreeSet<_> = all.into_iter().map(|revision| revision.set).collect();
    ensure!(
        sets.len() < 2,
        "several sets have revisions; name one with --set: {}",
        plain(&Vec::from_iter(sets).join(", "))
    );
    sets.pop_first().context("no set has revisions yet; `stint apply` records them")
}

fn list(all: &[v0::Revision]) -> String {
    let rows = all.iter().map(|it| {
        let rollback = it.rollback_of.map_or_default(|number| format!("rollback to {number}: "));
        [
            plain(&it.set),
            it.number.to_string(),
            table::at(it.at.as_ref()),
            or_dash(&it.user),
            rollback + &plain(&it.summary),
        ]
    });
    table_of(&["set", "revision", "at", "user", "changes"], rows)
}
