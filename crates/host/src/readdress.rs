//! `stint cluster readdress`: gives a stopped replica or remote worker the replicas' new hosts.
//!
//! The log is not changed. The replicas find each other at these hosts, and their leader then records them, so a
//! mistake is corrected by running the command again.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{MetadataExt as _, chown};
use std::path::Path;

use anyhow::{Context as _, bail};
use stint_consensus::Member;
use stint_console::args::cluster::Readdress;
use stint_console::connect::is_loopback;
use stint_console::exit::Exit;
use stint_console::usage::Usage;
use stint_console::{contexts, print};
use stint_core::WorkerId;
use stint_server::config::{self, Config, RemoteWorker};
use stint_server::setup::ownership;
use stint_server::{SavedAddresses, remote_worker};

use crate::setup::host::host_and_port;
use crate::setup::repair;

type Members = BTreeMap<WorkerId, Member>;

/// Runs `stint cluster readdress`.
pub(crate) fn run(args: &Readdress) -> anyhow::Result<Exit> {
    let layers = crate::layers(&args.layered)?;
    if layers.is_remote_worker()? {
        return run_for_worker(&RemoteWorker::load(&layers)?, &args.hosts);
    }
    let config = Config::load(&layers)?;
    config.check_no_peers("put the new addresses in that list, and restart the replicas")?;
    let dir = &config.data_dir;
    let recorded = ownership::as_owner(dir, || read_members(&config))?;
    if args.hosts.is_empty() {
        print::line(&as_arguments(&recorded))?;
        print::note("these are the recorded hosts; pass them to this command with the new ones");
        return Ok(Exit::Done);
    }
    let moved = plan(&config, &recorded, &args.hosts)?;
    if let Some(text) = config::with_new_addresses(&layers, &config.member, &moved)? {
        rewrite(&args.layered.config, &text).context(
            "cannot update the configuration; run the command as root, or edit its addresses first",
        )?;
    }
    ownership::as_owner(dir, || {
        let mut saved = SavedAddresses::read(dir);
        saved
            .pending
            .extend(moved.iter().map(|(id, new)| (id.to_string(), new.peer_address.clone())));
        saved.record(config.id, &recorded);
        saved.write(dir)
    })?;
    for (id, Member { peer_address, client_address }) in &moved {
        print::line(&format!(
            "replica {id}: {client_address} for clients, {peer_address} for peers"
        ))?;
    }
    if let Err(error) = update_contexts(&config, &recorded, &moved) {
        print::note(&format!("cannot update your saved contexts: {error:#}"));
    }
    if config.tls.clients.is_some() {
        print::note("tls.client_certificate must cover this replica's new host");
    }
    print::note(
        "Start this replica. If a majority of the replicas still runs at its recorded addresses, \
         that is all. Otherwise run the same command on the other replicas, and on each remote \
         worker that knows no current address",
    );
    Ok(Exit::Done)
}

fn run_for_worker(config: &RemoteWorker, hosts: &[(WorkerId, String)]) -> anyhow::Result<Exit> {
    if hosts.is_empty() {
        bail!(Usage("pass the same ID=HOST arguments as on the replicas".to_owned()));
    }
    let added = remote_worker::readdress(config, hosts)?;
    print::note(&format!("Start this worker. It will look for replicas at {}", added.join(", ")));
    Ok(Exit::Done)
}

/// Reads the membership from the log, which fails while the replica runs.
fn read_members(config: &Config) -> anyhow::Result<Members> {
    let found = stint_consensus::examine(&config.data_dir).context("cannot read the members")?;
    repair::check_identity(config, found.identity)?;
    let members = found.members.into_iter();
    Ok(members.filter_map(|(id, member, _)| Some((WorkerId::new(id)?, member))).collect())
}

/// Validates the arguments, and returns the new addresses of the replicas that they name.
fn plan(
    config: &Config,
    recorded: &Members,
    hosts: &[(WorkerId, String)],
) -> anyhow::Result<Members> {
    let refusal = |why: String| Usage(format!("{why}; nothing was changed"));
    let mut moved = Members::new();
    for (id, host) in hosts {
        let before = if *id == config.id { Some(&config.member) } else { recorded.get(id) };
        let Some(before) = before else {
            bail!(refusal(format!(
                "replica {id} is not among the members that this replica knows ({}). Check the id, or \
                 omit it here if it joined while this replica was down",
                as_arguments(recorded)
            )));
        };
        let after = on_host(before, host);
        if is_loopback(&after.peer_address) && !is_loopback(&before.peer_address) {
            bail!(refusal(format!("{host} is a loopback address, which other hosts cannot reach")));
        }
        if let Some((other, _)) = moved.iter().find(|(_, it)| it.peer_address == after.peer_address)
        {
            bail!(refusal(format!(
                "replicas {other} and {id} would both have {}",
                after.peer_address
            )));
        }
        if moved.insert(*id, after).is_some() {
            bail!(refusal(format!("replica {id} is given twice")));
        }
    }
    Ok(moved)
}

/// Moves a member to `host`. A client address with a host of its own, such as a public name, stays.
fn on_host(before: &Member, host: &str) -> Member {
    let (peer_host, peer_port) = host_and_port(&before.peer_address);
    let (client_host, client_port) = host_and_port(&before.client_address);
    let client_host = if client_host == peer_host { host } else { client_host };
    Member {
        peer_address: format!("{host}:{peer_port}"),
        client_address: format!("{client_host}:{client_port}"),
    }
}

fn as_arguments(members: &Members) -> String {
    let all =
        members.iter().map(|(id, one)| format!("{id}={}", host_and_port(&one.peer_address).0));
    all.collect::<Vec<_>>().join(" ")
}

/// Replaces a file's contents, and keeps its owner, its mode and any link to it.
fn rewrite(file: &Path, text: &str) -> anyhow::Result<()> {
    let file = fs::canonicalize(file)?;
    let before = fs::metadata(&file)?;
    stint_tls::replace_file(&file, text.as_bytes(), before.mode() & 0o777)?;
    Ok(chown(&file, Some(before.uid()), Some(before.gid()))?)
}

/// Adds this replica's new address to the caller's contexts that have one of the members. They learn the others
/// from it.
fn update_contexts(config: &Config, recorded: &Members, moved: &Members) -> anyhow::Result<()> {
    if !contexts::file().is_ok_and(|file| file.exists()) {
        return Ok(());
    }
    let own = &moved.get(&config.id).unwrap_or(&config.member).client_address;
    contexts::edit(|all, _| {
        for context in all.contexts.values_mut() {
            let scheme = context.addresses.iter().find_map(|address| {
                let (scheme, bare) = contexts::split_scheme(address);
                recorded.values().any(|one| one.client_address == bare).then_some(scheme)
            });
            if let Some(new) = scheme.map(|scheme| format!("{scheme}{own}")) {
                context.addresses.retain(|address| *address != new);
                context.addresses.insert(0, new);
            }
        }
        Ok(())
    })
}
