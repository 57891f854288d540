//! Reads the file with a backup's recovery key.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use anyhow::Context as _;
use stint_consensus::RecoveryKey;

/// The most bytes to read, in case the path names a backup or a device by mistake.
const FILE_BYTES_MAX: u64 = 4_096;

/// Reads a recovery key from a file.
pub fn read(file: &Path) -> anyhow::Result<RecoveryKey> {
    let mut bytes = Vec::new();
    File::open(file)
        .and_then(|opened| opened.take(FILE_BYTES_MAX).read_to_end(&mut bytes))
        .with_context(|| format!("{}: cannot read the recovery key", file.display()))?;
    let text = stint_text::pasted_key(&String::from_utf8_lossy(&stint_text::secret(&bytes)));
    RecoveryKey::parse(&text).with_context(|| {
        format!(
            "{}: not a recovery key; the file must contain the line that `stint secret rotate-key` printed, \
             or at least 32 random characters",
            file.display()
        )
    })
}
