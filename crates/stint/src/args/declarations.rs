//! The words of `stint apply` and `stint export`.

use std::path::PathBuf;

use clap::Args;

/// `stint apply`.
#[derive(Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is an independent command line flag")]
pub(crate) struct Apply {
    /// A TOML file with actions and their schedules, a directory with several, or - for standard input.
    #[arg(value_name = "FILE|DIR|-")]
    pub(crate) file: PathBuf,
    /// Only say what would change. The exit code is 2 if something would, 0 if nothing, 1 if the file is
    /// wrong.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Do not ask.
    #[arg(long, short)]
    pub(crate) yes: bool,
    /// Also remove what was applied before under the same set, and is no longer in the file.
    #[arg(long)]
    pub(crate) prune: bool,
    /// Move declarations from other sets to this one, even if one of the sets is exclusive.
    #[arg(long)]
    pub(crate) take_over: bool,
    /// The name under which all this is known, in place of `set` in the file.
    #[arg(long, value_name = "NAME")]
    pub(crate) set: Option<String>,
}

/// `stint export`.
#[derive(Debug, Args)]
pub(crate) struct Export {
    /// Only what was applied under this name; otherwise everything, crons that were set by hand too.
    #[arg(long, value_name = "NAME")]
    pub(crate) set: Option<String>,
}
