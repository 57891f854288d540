//! `stint init`: initializes the data directory of an initial member of a new cluster.

use std::path::Path;

use anyhow::{Context as _, bail};
use stint_console::args::Init;
use stint_console::exit::Exit;
use stint_console::print::{self, hex};
use stint_console::runtime;
use stint_storage::{Identity, Store};

use crate::config::{self, Config};
use crate::daemon::certificates::Certificates;
use crate::describe::describe_replica;
use crate::setup::{first_token, ownership};

/// Runs `stint init`.
pub fn run(args: &Init) -> anyhow::Result<Exit> {
    let config = Config::load(&config::layers(&args.layered)?)?;
    config.check_no_peers("run `stint serve` on every peer")?;
    if config.tls.managed.is_some() {
        bail!(
            "with tls.managed, `stint cluster create` and `stint cluster join` set up the replica and \
             write its configuration; nothing was changed"
        );
    }
    if config.initial_members.is_empty() {
        bail!(
            "replica {} has no cluster.members, so it cannot start a new cluster. To join a \
             running cluster, use: stint cluster join --config {}",
            config.id,
            args.layered.config.display()
        );
    }
    if stored_identity(&config.data_dir)?.is_none() {
        check_with_peers(&config)?;
    }
    prepare(&config)?;
    if let Some(file) = &args.admin_token_file {
        first_token::generate(file, &config.data_dir)?;
    }
    // Standard output may be reserved for the token.
    print::note(&format!(
        "{}: initialized for replica {} of cluster {}; start it with: stint serve --config {}",
        config.data_dir.display(),
        config.id,
        hex(config.cluster),
        args.layered.config.display()
    ));
    Ok(Exit::Done)
}

/// Rejects a replica that lost its disk, if a running peer remembers it. The replica checks again before it
/// votes.
fn check_with_peers(config: &Config) -> anyhow::Result<()> {
    let Ok(certificates) = Certificates::load(config) else {
        // The certificates may be installed later, and peers would reject a connection without them.
        return Ok(());
    };
    let (id, initial_members, peers) = (config.id, &config.initial_members, certificates.peers);
    let check = stint_consensus::check_can_bootstrap(id, config.cluster, initial_members, peers);
    Ok(runtime::block_on(check)??)
}

/// Initializes a new data directory. Fails without changes if it is already initialized.
pub fn prepare(config: &Config) -> anyhow::Result<()> {
    let dir = config.data_dir.as_path();
    ownership::check_owner(dir)?;
    if let Some(owner) = stored_identity(dir)? {
        let owner = describe_replica(owner);
        bail!("{}: already initialized for {owner}; nothing was changed", dir.display());
    }
    if !open_store(config)?.is_new() {
        bail!("{}: another process initialized it at the same time", dir.display());
    }
    Ok(())
}

/// Opens the data directory, and initializes it if it is new.
pub(super) fn open_store(config: &Config) -> anyhow::Result<Store> {
    let dir = &config.data_dir;
    Store::open(dir, config.identity())
        .with_context(|| format!("{}: cannot initialize the data directory", dir.display()))
}

/// Returns the identity stored in the directory, or `None` if it is uninitialized. Fails if this version
/// cannot read it.
pub fn stored_identity(dir: &Path) -> anyhow::Result<Option<Identity>> {
    let owner = Store::identity_of(dir)?;
    stint_consensus::check_level(dir)?;
    Ok(owner)
}
