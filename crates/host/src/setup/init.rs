//! `stint init`: initializes the data directory of an initial member of a new cluster.

use anyhow::bail;
use stint_console::args::Init;
use stint_console::exit::Exit;
use stint_console::print;
use stint_console::runtime;
use stint_server::Certificates;
use stint_server::config::Config;
use stint_server::setup::first_token;
use stint_server::setup::init::{prepare, stored_identity};

use super::admin_token;

/// Runs `stint init`.
pub(crate) fn run(args: &Init) -> anyhow::Result<Exit> {
    let config = Config::load(&crate::layers(&args.layered)?)?;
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
        first_token::save(&config.data_dir, admin_token::generate_secret(file)?.hash())?;
    }
    // Standard output may be reserved for the token.
    print::note(&format!(
        "{}: initialized for replica {} of cluster {}; start it with: stint serve --config {}",
        config.data_dir.display(),
        config.id,
        hex::encode(config.cluster),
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
