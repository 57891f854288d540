//! The program's version. The `stint` crate provides the commit at run time, so a new commit rebuilds only that crate.

use std::sync::OnceLock;

pub const NUMBER: &str = env!("CARGO_PKG_VERSION");

static LONG: OnceLock<String> = OnceLock::new();

/// Records the commit and date of this build. Only the first call has an effect.
pub fn set_origin(origin: &str) {
    LONG.get_or_init(|| format!("{NUMBER} ({origin})"));
}

/// Returns the version, with the commit and its date.
pub fn long() -> &'static str {
    LONG.get().map_or(NUMBER, String::as_str)
}
