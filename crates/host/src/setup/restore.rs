//! `stint restore`: initializes an initial member of a new cluster from a backup.

use anyhow::Context as _;
use stint_consensus::{BackupFile, BackupInfo, NewCluster};
use stint_console::args::recovery::Restore;
use stint_console::exit::Exit;
use stint_console::print;
use stint_server::config::{Config, recovery_key};
use stint_server::setup::{init, ownership};

use crate::backup::summary::describe_backup;
use crate::setup::host;

/// Runs `stint restore`.
pub(crate) fn run(args: &Restore) -> anyhow::Result<Exit> {
    let config = Config::load(&crate::layers(&args.layered)?)?;
    config.check_no_peers("set cluster.restore_from, and start all peers without data")?;
    let dir = config.data_dir.as_path();
    let key = args.recovery_key_file.as_deref().map(recovery_key::read).transpose()?;
    let backup = BackupFile::open(&args.file)?.with_progress(stint_console::progress::show);
    let new = NewCluster {
        backup: Some(&backup),
        recovery_key: key.as_ref(),
        ..init::new_cluster(&config)
    };
    let restored = ownership::as_owner(dir, || Ok(new.create()?))
        .with_context(|| format!("{}: restore failed", args.file.display()))?;
    if let Some(info) = restored {
        print::text(&describe_backup(&info))?;
        if key.is_none() {
            report_lost_secrets(&info);
        }
    }
    let start = host::start_command(&args.layered.config, dir);
    print::note(&format!(
        "{}: restored for replica {} of the new cluster {}; start it with: {start}",
        dir.display(),
        config.id,
        hex::encode(config.cluster),
    ));
    let others = config.initial_members.keys().filter(|id| **id != config.id);
    let others: Vec<_> = others.map(ToString::to_string).collect();
    if !others.is_empty() {
        print::note(&format!(
            "restore the others ({}) from the same file, with the same [cluster] configuration and options. \
             Do not use `stint init` for them: they would not be accepted as part of this cluster",
            others.join(", ")
        ));
    }
    Ok(Exit::Done)
}

/// Lists the secrets whose values a restore without the recovery key has lost.
pub(super) fn report_lost_secrets(info: &BackupInfo) {
    let arguments = |id: &String| match id.rsplit_once('/') {
        Some((team, name)) => format!("{name} --team {team}"),
        None => id.clone(),
    };
    if !info.secrets.is_empty() {
        print::note(&format!(
            "restored without --recovery-key-file: set these secrets again with `stint secret set`, or their \
             jobs will wait:\n  {}",
            info.secrets.iter().map(arguments).collect::<Vec<_>>().join("\n  ")
        ));
    }
}
