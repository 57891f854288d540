//! Finds actions that cannot run on this host because a program, user or directory is missing. `stint config
//! check` reports them as errors, but a replica still starts, since the missing piece may be installed later.

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

use stint_core::limits::SECRET_BYTES_MAX;
use stint_declare::RawAction;
use toml::Spanned;

use super::Error;
use super::actions::{Actions, action};
use super::actions_file;
use super::check::relative_to;
use super::file::{self, File};
use super::layers::Layers;
use super::source::ConfigText;

/// The problems found, each with its location in the configuration.
#[derive(Debug, Default)]
pub struct PreflightReport {
    /// Problems that prevent jobs from starting.
    pub missing: Vec<Error>,
    /// Things that are valid but probably mistakes.
    pub warnings: Vec<Error>,
}

/// Checks the actions of a configuration or an actions file against this host. Finds nothing if the worker is
/// disabled.
pub fn preflight(layers: &Layers) -> Result<PreflightReport, Error> {
    let text = layers.read()?;
    let source = text.source();
    let mut found = PreflightReport::default();
    let (worker, webhook, actions) = if source.is_replica()? {
        source.parse().map(|File { worker, webhook, actions, .. }| (worker, webhook, actions))?
    } else {
        source
            .parse()
            .map(|file::RemoteWorker { worker, webhook, actions, .. }| (worker, webhook, actions))?
    };
    if !worker.enabled.is_none_or(Spanned::into_inner) {
        return Ok(found);
    }
    found.check_actions(source, actions)?;
    found.check_secret_files(source, &webhook);
    if let Some(directory) = &worker.secrets_dir {
        for entry in entries(&relative_to(source.file, directory.get_ref())) {
            // A subdirectory has the secrets of a team.
            for file in entries(&entry).iter().chain([&entry]) {
                found.check_secret(source, &directory.span(), file);
            }
        }
    }
    if let Some(separate) = actions_file::read(source, worker.actions_file.as_ref())? {
        let source = separate.source();
        let file::Actions { webhook, actions } = source.parse()?;
        found.check_actions(source, actions)?;
        found.check_secret_files(source, &webhook);
    }
    Ok(found)
}

/// Lists a directory without its hidden entries, which cannot be secrets.
fn entries(directory: &Path) -> Vec<PathBuf> {
    let all = fs::read_dir(directory).into_iter().flatten().flatten();
    let visible = all.filter(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"."));
    visible.map(|entry| entry.path()).collect()
}

impl PreflightReport {
    fn check_secret_files(&mut self, source: ConfigText<'_>, webhook: &file::Webhook) {
        for file in webhook.secret_files.values() {
            self.check_secret(source, &file.span(), &relative_to(source.file, file.get_ref()));
        }
    }

    fn check_secret(&mut self, source: ConfigText<'_>, place: &Range<usize>, file: &Path) {
        let is_small = |bytes| usize::try_from(bytes).is_ok_and(|bytes| bytes <= SECRET_BYTES_MAX);
        if fs::metadata(file).is_ok_and(|found| found.is_file() && is_small(found.len()))
            && let Ok(bytes) = fs::read(file)
            && let Some(warning) = stint_text::secret_warning(&stint_text::secret(&bytes))
        {
            let message = format!("the secret in {} {warning}", file.display());
            self.warnings.push(source.error_at(place, &message));
        }
    }

    fn check_actions(&mut self, source: ConfigText<'_>, actions: Actions) -> Result<(), Error> {
        for (name, raw) in actions {
            let whole = raw.span();
            let RawAction { command, shell, interpreter, working_dir, user, group, .. } =
                raw.get_ref();
            let places = [
                ("command", command.as_ref().map(Spanned::span)),
                ("interpreter", interpreter.as_ref().map(Spanned::span)),
                ("working_dir", working_dir.as_ref().map(Spanned::span)),
                ("user", user.as_ref().map(Spanned::span)),
                ("group", group.as_ref().map(Spanned::span)),
            ];
            let program = if shell.is_some() { "interpreter" } else { "command" };
            let arguments = command.iter().flat_map(|command| {
                let numbered = command.get_ref().iter().enumerate();
                numbered
                    .map(|(number, text)| (format!("of argument {number}"), text, command.span()))
            });
            let script =
                shell.iter().map(|script| ("of shell".to_owned(), script.get_ref(), script.span()));
            for (of, text, place) in arguments.chain(script) {
                let Some(line) = stint_text::find_lookalike_space(text) else { continue };
                let message = format!(
                    "actions.{}: line {line} {of} contains a no-break space or similar \
                     character, which a shell does not treat as whitespace",
                    name.get_ref()
                );
                self.warnings.push(source.error_at(&place, &message));
            }
            let action = action(source, name.get_ref(), raw)?;
            for (key, why) in stint_worker::obstacles(&action) {
                let key = if key == "command" { program } else { key };
                let place = places.iter().find(|(of, _)| *of == key);
                let place = place.and_then(|(_, place)| place.clone()).unwrap_or(whole.clone());
                let message = format!("actions.{}.{key}: {why}", name.get_ref());
                self.missing.push(source.error_at(&place, &message));
            }
        }
        Ok(())
    }
}
