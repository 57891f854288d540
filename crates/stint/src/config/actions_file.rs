//! The separate file named by `worker.actions_file`. Paths in it are relative to it, and errors refer to its
//! lines.

use std::path::PathBuf;

use toml::Spanned;

use super::check::relative_to;
use super::source::{Error, Source};

/// The path and contents of an actions file.
pub(super) struct ActionsFile {
    file: PathBuf,
    text: String,
}

impl ActionsFile {
    /// Reads `worker.actions_file`, if it is set.
    pub(super) fn of(
        source: Source<'_>,
        named: Option<&Spanned<PathBuf>>,
    ) -> Result<Option<Self>, Error> {
        let Some(named) = named else { return Ok(None) };
        let file = relative_to(source.file, named.get_ref());
        match super::read(&file) {
            Ok(text) => Ok(Some(Self { file, text })),
            Err(error @ (Error::Invalid { .. } | Error::Override { .. })) => Err(error),
            Err(error @ Error::Unreadable { .. }) => {
                Err(source.error_at(&named.span(), &format!("worker.actions_file: {error}")))
            }
        }
    }

    pub(super) fn source(&self) -> Source<'_> {
        Source { file: &self.file, text: &self.text, parts: &[] }
    }
}
