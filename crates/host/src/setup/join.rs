//! `stint cluster join`: adds a new replica to a running cluster. With an existing configuration it uses
//! the certificates named there, and otherwise `enroll.rs` sets up the host.

use std::path::Path;

use anyhow::{Context as _, bail};
use stint_consensus::{JoinConfig, join};
use stint_console::args::Output;
use stint_console::args::setup::{InvitationSource, Join};
use stint_console::exit::Exit;
use stint_console::print;
use stint_console::runtime;
use stint_console::usage::Usage;
use stint_credentials::Invitation;
use stint_server::Certificates;
use stint_server::config::{Config, Layers};
use stint_server::setup::init::{self, describe_replica};
use stint_server::setup::invitation::parse_invitation;
use stint_server::setup::ownership;
use stint_storage::Store;

use crate::setup::host;

/// Runs `stint cluster join`.
pub(crate) fn run(args: &Join, output: Output) -> anyhow::Result<Exit> {
    let host = &args.host;
    if host.if_needed
        && let Some(config) = host::existing_setup(host)?
    {
        check_same_cluster(&config, &args.invitation)?;
        return host::report(host, &config, false, output);
    }
    let invitation = read_invitation(&args.invitation)?;
    if let Some(authority) = invitation.authority {
        host::existing_setup(host)?;
        return host::report(
            host,
            &super::enroll::run(host, &invitation, authority)?,
            true,
            output,
        );
    }
    if host::has_generation_options(host) || !host.config.exists() {
        bail!(Usage(format!(
            "the invitation has no fingerprint: it is incomplete, or its cluster does not manage its \
             own certificates. For such a cluster, write {} first, and pass only --config and --set",
            host.config.display()
        )));
    }
    let config = Config::load(&Layers::new(&host.config, &host.set)?)?;
    if invitation.cluster != config.cluster {
        bail!(
            "the invitation is for cluster {}, but the configuration is for cluster {}; to \
             join, set cluster.id to the invitation's cluster",
            hex::encode(invitation.cluster),
            hex::encode(config.cluster)
        );
    }
    if !config.initial_members.is_empty() {
        bail!(
            "replica {} has cluster.members, which is only for initial members; remove the \
             list, because a joining replica learns the members from the cluster",
            config.id
        );
    }
    let store = prepare(&config)?;
    let certificates = Certificates::load(&config)?;
    let joining = JoinConfig {
        id: config.id,
        cluster: config.cluster,
        member: config.member.clone(),
        secret: invitation.secret.reveal(),
        peers: invitation.peers,
        peer_tls: certificates.peers,
    };
    let members = runtime::block_on(join(joining, &store))??;
    print::note(&format!(
        "replica {} joined cluster {}, which now has {members} members; start it with: stint \
         serve --config {}",
        config.id,
        hex::encode(config.cluster),
        host.config.display()
    ));
    host::report(host, &config, true, output)
}

/// Refuses an invitation to another cluster than the one that this host belongs to.
fn check_same_cluster(config: &Config, source: &InvitationSource) -> Result<(), Usage> {
    match read_invitation(source) {
        Ok(invitation) if invitation.cluster != config.cluster => Err(Usage(format!(
            "this host is replica {} of cluster {}, but the invitation is for cluster {}; nothing was \
             changed. If a rebuilt host has created that cluster, both now run your schedules: stop that \
             host, remove its configuration and data, and join it to this cluster",
            config.id,
            hex::encode(config.cluster),
            hex::encode(invitation.cluster)
        ))),
        // A script that runs at every start may no longer have the invitation.
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Reads and parses the invitation. The argument and the file take precedence over the variable.
pub(super) fn read_invitation(source: &InvitationSource) -> anyhow::Result<Invitation> {
    let text = match (source.text.as_ref().or(source.invitation.as_ref()), &source.invitation_file)
    {
        (Some(text), None) => text.clone(),
        (_, Some(file)) if file == Path::new("-") => {
            stint_text::read_from(std::io::stdin()).context("standard input")?
        }
        (_, Some(file)) => stint_text::read(file).with_context(|| file.display().to_string())?,
        (None, None) => return Err(Usage("no invitation was given".to_owned()).into()),
    };
    Ok(parse_invitation("the invitation", &text)?)
}

/// Opens the data directory, which is either new or left by an earlier attempt to join.
fn prepare(config: &Config) -> anyhow::Result<Store> {
    let dir = config.data_dir.as_path();
    ownership::check_owner(dir)?;
    if let Some(owner) = init::stored_identity(dir)?
        && owner != config.identity()
    {
        let owner = describe_replica(owner);
        bail!("{}: already initialized for {owner}; nothing was changed", dir.display());
    }
    init::open_store(config)
}
