//! `stint token reset-admin`, which only needs write access to a replica's data directory, and the token file that
//! `stint init` also writes.

use std::fs::File;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use anyhow::{Context as _, anyhow, bail};
use stint_console::args::token::ResetAdmin;
use stint_console::exit::Exit;
use stint_console::print;
use stint_core::TokenId;
use stint_credentials::Secret;
use stint_server::config::Config;
use stint_server::setup::init::{self, describe_replica};
use stint_server::setup::{ownership, reset_admin};

/// Runs `stint token reset-admin`.
pub(crate) fn reset(args: &ResetAdmin) -> anyhow::Result<Exit> {
    let config = Config::load(&crate::layers(&args.layered)?)?;
    let (id, dir) = (config.id, &config.data_dir);
    ownership::check_owner(dir)?;
    match init::stored_identity(dir)? {
        Some(owner) if owner == config.identity() => {}
        Some(owner) => bail!(
            "{}: this is the data of {}, but {} is for {}; nothing was changed",
            dir.display(),
            describe_replica(owner),
            args.layered.config.display(),
            describe_replica(config.identity())
        ),
        None => bail!("{}: there is no data of replica {id}; nothing was changed", dir.display()),
    }
    let secret = generate_secret(&args.admin_token_file)?;
    reset_admin::save(dir, secret.hash())?;
    print::note(&format!(
        "restart replica {id} to activate token {} for user {}; this needs a leader. Then \
         revoke the lost tokens: stint token list, stint token revoke ID",
        TokenId::of(secret.hash()),
        stint_core::FIRST_USER
    ));
    Ok(Exit::Done)
}

/// Generates a token and writes it to `file`, or to standard output for `-`.
pub(super) fn generate_secret(file: &Path) -> anyhow::Result<Secret> {
    let secret = Secret::generate().map_err(|error| anyhow!("cannot generate a token: {error}"))?;
    if file == Path::new("-") {
        print::line(&secret.reveal())?;
        return Ok(secret);
    }
    // Only the owner may read the file, and an existing one is never overwritten.
    File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(file)
        .and_then(|mut file| {
            writeln!(file, "{}", secret.reveal())?;
            file.sync_all()
        })
        .with_context(|| format!("{}: cannot write the token", file.display()))?;
    Ok(secret)
}
