//! The program version, and the error text for data from a newer one.

use stint_core::Level;

use crate::limits::VERSION_BYTES_MAX;

/// The version of this program.
pub const VERSION: &str = if cfg!(feature = "next-level") {
    concat!(env!("CARGO_PKG_VERSION"), "-next-level")
} else {
    env!("CARGO_PKG_VERSION")
};

/// The version and feature support that a replica reports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Build {
    /// The highest feature level that it supports.
    pub newest_level: Level,
    /// The version string.
    pub version: String,
}

impl Build {
    /// Returns the build of this program.
    pub fn own() -> Self {
        Self { newest_level: Level::NEWEST, version: VERSION.to_owned() }
    }

    /// Decodes a peer's build. The version is shown to users, so it is truncated and stripped of control
    /// characters.
    pub(crate) fn of_wire(newest_level: u32, version: &str) -> Self {
        let printable = version.chars().filter(|c| !c.is_control());
        let mut truncated = String::new();
        for c in printable {
            if truncated.len() + c.len_utf8() > VERSION_BYTES_MAX {
                break;
            }
            truncated.push(c);
        }
        Self { newest_level: Level::new(newest_level), version: truncated }
    }
}

/// Explains that `level` is unsupported, and how to fix that.
pub(crate) fn too_new(level: Level) -> String {
    format!(
        "feature level {level} is needed, but version {VERSION} supports levels up to {}: upgrade to \
         the version that the other replicas run, or a later one",
        Level::NEWEST
    )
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
