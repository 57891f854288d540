//! The inputs of `stint cluster create --from-backup`, and the steps that remain after it.

use std::path::Path;

use anyhow::Context as _;
use stint_consensus::{BackupFile, BackupInfo, RecoveryKey};
use stint_console::args::setup::{Create, WORKER_CONFIG};
use stint_console::print::{counted, rfc3339, shell_word};
use stint_server::config::{Config, recovery_key};
use stint_tls::Keyring;

use crate::setup::host::host_and_port;

/// A verified backup and its keys. The caller opens them, because the replica's user may not be able to.
pub(super) struct BackupSource {
    pub(super) file: BackupFile,
    info: BackupInfo,
    pub(super) key: Option<RecoveryKey>,
    /// The previous cluster's authority, from `--authority` or else from the backup.
    pub(super) authority: Option<Keyring>,
}

impl BackupSource {
    pub(super) fn open(path: &Path, args: &Create) -> anyhow::Result<Self> {
        let given = args.authority.as_deref().map(Keyring::read).transpose()?;
        let key = args.recovery_key_file.as_deref().map(recovery_key::read).transpose()?;
        let file = BackupFile::open(path)?.with_progress(stint_console::progress::show);
        let info =
            file.read().with_context(|| format!("{}: cannot read the backup", path.display()))?;
        let unlocked = key.as_ref().map(|key| info.authority(key)).transpose()?.flatten();
        Ok(Self { file, info, key, authority: given.or(unlocked) })
    }

    /// Checks whether the given recovery key also fits the new cluster's backups.
    pub(super) fn keeps_recovery_key(&self) -> bool {
        self.key.as_ref().is_some_and(|key| Some(key.id()) == self.info.recovery_key_id())
    }

    pub(super) fn summary(&self) -> String {
        format!(
            "Restored the backup of cluster {} from {}.\n\n\
             First make sure that the previous replicas are stopped, or jobs will run in both clusters.\n",
            hex::encode(self.info.cluster),
            rfc3339(self.info.at)
        )
    }

    /// Describes how clients and workers return. `options` select the new cluster on the command line.
    pub(super) fn remaining_steps(&self, config: &Config, workers: usize, options: &str) -> String {
        let addresses = &self.info.client_addresses;
        let mut steps = vec![if self.authority.is_none() {
            let cause = match self.info.has_authority() {
                Some(true) => "--recovery-key-file was not given",
                Some(false) | None => "the backup does not have the previous one",
            };
            format!(
                "The certificate authority is new, because {cause}. Tokens stay valid, but users must log in again."
            )
        } else if addresses.contains(&config.member.client_address) {
            "Existing logins and tokens keep working.".to_owned()
        } else {
            let address = &config.member.client_address;
            let (host, _) = host_and_port(address);
            format!(
                "Existing logins and workers look for the cluster at {}. Give a replica one of these addresses.\n\
                 Otherwise each user runs:\n  stint context readdress NAME {address}\n\
                 and on each remote worker's host, while the worker is stopped:\n  \
                 stint cluster readdress --config {WORKER_CONFIG} {}\n\
                 If the port is new too, start the worker with --set 'machine.addresses=[\"{address}\"]' instead.",
                addresses.join(", "),
                shell_word(&format!("{}={host}", config.id))
            )
        }];
        if workers > 0 {
            let workers = counted(workers, "remote worker");
            steps.push(if self.authority.is_some() {
                format!(
                    "The backup has {workers}. Revoke any that must not return, and let the others in:\n  \
                     stint{options} worker readmit"
                )
            } else {
                format!(
                    "The backup has {workers}, and `stint worker readmit` needs the previous authority. Instead, \
                     stop each one, and run on its host:\n  stint worker join --keep-id INVITATION"
                )
            });
        }
        steps.push(format!(
            "The backup's unfinished jobs are held, because they may have run since. To run them, or with --dismiss to \
             cancel them:\n  stint{options} maintenance end restore"
        ));
        steps.push(format!("Tokens that were revoked after the backup are valid again. Check them:\n  stint{options} token list"));
        format!("\n{}\n", steps.join("\n\n"))
    }
}
