//! Describes replicas and backups in messages.

use stint_consensus::BackupInfo;
use stint_console::print::{counted, hex, rfc3339};
use stint_storage::Identity;

/// Names a replica and its cluster.
pub(crate) fn describe_replica(identity: Identity) -> String {
    format!("replica {:012x} of cluster {}", identity.replica, hex(identity.cluster))
}

/// Formats the human-readable summary of a backup.
pub fn describe_backup(info: &BackupInfo) -> String {
    let missing = match info.lines_missing {
        0 => String::new(),
        1 => "1 line of output is missing: no reachable replica had it\n".to_owned(),
        lines => {
            format!("{lines} lines of output are missing: no reachable replica had them\n")
        }
    };
    let count = counted(u64::try_from(info.secrets.len()).unwrap_or(u64::MAX), "secret");
    let secrets = match info.recovery_key_id() {
        _ if info.secrets.is_empty() => String::new(),
        Some(id) => format!("{count}, under the recovery key with id {}\n", hex(id)),
        None => format!(
            "{count} cannot be restored, because there is no recovery key: run `stint secret rotate-key`, \
             then make a new backup\n"
        ),
    };
    format!(
        "cluster {} at {}, log index {}, from replica {:012x} with stint {}\n\
         {} unfinished, {} finished, {} of output, {} bytes; all checksums match\n{}{secrets}",
        hex(info.cluster),
        rfc3339(info.at),
        info.index,
        info.replica,
        info.version,
        counted(info.jobs_live, "job"),
        info.jobs_over,
        counted(info.lines, "line"),
        info.bytes,
        missing,
    )
}
