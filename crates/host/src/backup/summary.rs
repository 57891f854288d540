//! The text that describes a backup.

use stint_consensus::BackupInfo;
use stint_console::print::{counted, rfc3339};

/// Formats the human-readable summary of a backup.
pub(crate) fn describe_backup(info: &BackupInfo) -> String {
    let missing = match info.lines_missing {
        0 => String::new(),
        1 => "1 line of output is missing: its job was deleted meanwhile, or no reachable replica had it\n".to_owned(),
        lines => {
            format!("{lines} lines of output are missing: their jobs were deleted meanwhile, or no reachable replica had them\n")
        }
    };
    let count = counted(u64::try_from(info.secrets.len()).unwrap_or(u64::MAX), "secret");
    let secrets = match info.recovery_key_id() {
        _ if info.secrets.is_empty() => String::new(),
        Some(id) => format!("{count}, under the recovery key with id {}\n", hex::encode(id)),
        None => format!("{count} cannot be restored\n"),
    };
    let authority = match (info.has_authority(), info.recovery_key_id()) {
        (None, _) => String::new(),
        (Some(true), Some(id)) => {
            format!(
                "the certificate authority, under the recovery key with id {}\n",
                hex::encode(id)
            )
        }
        (Some(false), Some(_)) => {
            "the certificate authority cannot be restored, because the replica lacked the \
            secret key: see `stint cluster status`, then make a new backup\n"
                .to_owned()
        }
        (Some(_), None) => {
            "the certificate authority cannot be restored, because there is no recovery key: run \
            `stint secret rotate-key`, then make a new backup\n"
                .to_owned()
        }
    };
    format!(
        "cluster {} at {}, log index {}, from replica {:012x} with stint {}\n\
         {} unfinished, {} finished, {} of output, {} bytes; all checksums match\n{}{secrets}{authority}",
        hex::encode(info.cluster),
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
