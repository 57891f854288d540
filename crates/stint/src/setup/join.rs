//! `stint cluster join`: adds a new replica to a running cluster.

use std::path::Path;

use anyhow::{Context as _, bail};
use stint_consensus::{JoinConfig, join};
use stint_gateway::Invitation;
use stint_storage::Store;

use crate::args::cluster::Join;
use crate::config::Config;
use crate::daemon::certificates::Certificates;
use crate::exit::{Exit, Usage};
use crate::print::{self, hex};
use crate::runtime;
use crate::setup::{init, ownership};

pub(crate) fn run(args: &Join) -> anyhow::Result<Exit> {
    let config = Config::load(&args.layered.layers()?)?;
    let invitation = invitation(args)?;
    if invitation.cluster != config.cluster {
        bail!(
            "the invitation is for cluster {}, but the configuration is for cluster {}; to \
             join, set cluster.id to the invitation's cluster",
            hex(invitation.cluster),
            hex(config.cluster)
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
        hex(config.cluster),
        args.layered.config.display()
    ));
    Ok(Exit::Done)
}

fn invitation(args: &Join) -> anyhow::Result<Invitation> {
    let text = match (&args.invitation, &args.invitation_file) {
        (Some(text), None) => text.clone(),
        (_, Some(file)) if file == Path::new("-") => {
            stint_text::read_from(std::io::stdin()).context("standard input")?
        }
        (_, Some(file)) => stint_text::read(file).with_context(|| file.display().to_string())?,
        (None, None) => return Err(Usage("no invitation was given".to_owned()).into()),
    };
    Ok(Invitation::parse(stint_text::word(&text))
        .map_err(|why| Usage(format!("the invitation: {why}")))?)
}

/// Opens the data directory, which is either new or left by an earlier attempt to join.
fn prepare(config: &Config) -> anyhow::Result<Store> {
    let dir = config.data_dir.as_path();
    ownership::may_write(dir)?;
    if let Some(owner) = init::owner(dir)?
        && (owner.replica != config.id.get() || owner.cluster != config.cluster)
    {
        bail!(
            "{}: already initialized for replica {:012x} of cluster {}; nothing was changed",
            dir.display(),
            owner.replica,
            hex(owner.cluster)
        );
    }
    Store::open(dir, config.identity())
        .with_context(|| format!("{}: cannot initialize the data directory", dir.display()))
}
