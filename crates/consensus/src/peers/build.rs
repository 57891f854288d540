//! The version and feature level that a replica reports to its peers.

use stint_codec::VERSION;
use stint_core::Level;

use crate::limits::VERSION_BYTES_MAX;

/// The version and feature support that a replica reports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Build {
    /// The highest feature level that it supports.
    pub newest_level: Level,
    /// The version string.
    pub version: String,
    /// Whether its configuration keeps the cluster at its level.
    pub holds_level: bool,
}

impl Build {
    /// Returns the build of this program.
    pub(crate) fn own(holds_level: bool) -> Self {
        Self { newest_level: Level::NEWEST, version: VERSION.to_owned(), holds_level }
    }

    /// Decodes a peer's build. The version is shown to users, so it is truncated and stripped of control
    /// characters.
    pub(crate) fn of_wire(newest_level: u32, version: &str) -> Self {
        let mut version = version.replace(char::is_control, "");
        version.truncate(version.floor_char_boundary(VERSION_BYTES_MAX));
        Self { newest_level: Level::new(newest_level), version, holds_level: false }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peers_version_is_sanitized() {
        let build = Build::of_wire(0, &format!("0.2.0\u{7}\n{}", "ä".repeat(100)));
        assert_eq!(build.newest_level, Level::FIRST);
        assert!(build.version.starts_with("0.2.0ä") && build.version.len() <= VERSION_BYTES_MAX);
    }
}
