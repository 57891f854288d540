//! The program version, and the error text for data from a newer one.

use stint_core::Level;

/// The version of this program.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Explains that `level` is unsupported, and how to fix that.
pub fn too_new(level: Level) -> String {
    format!(
        "feature level {level} is needed, but version {VERSION} supports levels up to {}: upgrade to \
         the version that the other replicas run, or a later one",
        Level::NEWEST
    )
}
