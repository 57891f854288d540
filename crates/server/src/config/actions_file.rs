//! The separate file named by `worker.actions_file`. Paths in it are relative to it, and errors refer to its
//! lines.

use std::path::PathBuf;

use toml::Spanned;

use super::Error;
use super::check::relative_to;
use super::layers::LoadedLayers;
use super::source::ConfigText;

/// Reads `worker.actions_file`, if it is set.
pub(super) fn read(
    source: ConfigText<'_>,
    named: Option<&Spanned<PathBuf>>,
) -> Result<Option<LoadedLayers>, Error> {
    let Some(named) = named else { return Ok(None) };
    let file = relative_to(source.file, named.get_ref());
    match LoadedLayers::of_file(&file) {
        Ok(text) => Ok(Some(text)),
        Err(error @ (Error::Invalid { .. } | Error::Override { .. })) => Err(error),
        Err(error @ Error::Unreadable { .. }) => {
            Err(source.error_at(&named.span(), &format!("worker.actions_file: {error}")))
        }
    }
}
