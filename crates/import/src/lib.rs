//! Converts the configuration of other schedulers into a declarations file.
//!
//! Four readers (`crontab`, `systemd`, `kubernetes`, `dkron`) build a common `plan`, which `write` formats.
//! The output keeps the user's comments and order, so it can be checked into git. Every reader follows three
//! rules:
//!
//! - **Jobs behave as before.** They run the same command as the same user, on the same host, in the same
//!   directory and environment. Defaults of the other scheduler that differ from stint's are written out.
//! - **Nothing is dropped silently.** Each input line becomes a key, stays as a comment, or appears in a
//!   warning that says why it was not imported. Readers remove the fields they understand and report the
//!   rest.
//! - **Jobs run at the same times.** Similar schedules mean different things to cron, Go's cron library and
//!   systemd. `timing` and `systemd/calendar` translate them, and stint's own parser checks each result.
//!
//! This crate does no I/O. The entry point is [`import`].

mod error;
#[cfg(test)]
mod fuzz;
mod limits;
mod names;
mod options;
mod plan;
mod readers;
mod selector;
mod shell;
mod write;

pub use error::Error;
pub use options::{Cron, Form, InputFile, Options, Tool};
pub use readers::directory::skip_reason;
pub use shell::quoted;

/// A generated declarations file, with notes and warnings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Imported {
    /// The contents of the file.
    pub text: String,
    /// The number of actions.
    pub actions: usize,
    /// The number of schedules.
    pub schedules: usize,
    /// The assumptions that hold for the whole file. They are also comments at its top.
    pub notes: Vec<String>,
    /// The differences from the original. They are also comments in the file.
    pub warnings: Vec<Warning>,
    /// The actions whose schedules are paused, because they would do something else than before.
    pub paused: Vec<String>,
}

/// A difference between an imported job and the original.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Warning {
    /// The actions that it applies to. Empty if it is about input that did not become an action.
    pub actions: Vec<String>,
    /// The difference, and what to do about it.
    pub text: String,
}

/// Converts the configuration of another scheduler into a declarations file.
///
/// # Errors
/// Fails if the input belongs to a different scheduler or is invalid. The error lists every problem with its
/// line.
pub fn import(tool: Tool, sources: &[InputFile], options: &Options) -> Result<Imported, Error> {
    let sources: Vec<_> = sources.iter().map(InputFile::with_normalized_spaces).collect();
    let read = match tool {
        Tool::Crontab => readers::crontab::read(&sources, options),
        Tool::Systemd => readers::systemd::read(&sources, options),
        Tool::Kubernetes => readers::kubernetes::read(&sources, options),
        Tool::Dkron => readers::dkron::read(&sources, options),
    };
    // Input for the wrong tool causes many errors. Report only the cause.
    let found = sources.iter().find_map(|source| readers::detect::wrong_tool(tool, &source.text));
    let is_empty = |plan: &plan::Plan| plan.actions().next().is_none();
    match (read, found) {
        (Err(_), Some(found)) => Err(Error::Other { tool, found }),
        (Ok(plan), Some(found)) if is_empty(&plan) => Err(Error::Other { tool, found }),
        (Err(problems), None) => Err(Error::Invalid(problems)),
        (Ok(plan), _) => finish(tool, plan, options),
    }
}

/// Runs the steps that all tools share, and formats the file.
fn finish(tool: Tool, mut plan: plan::Plan, options: &Options) -> Result<Imported, Error> {
    if let Some(host) = &options.host {
        let invalid = || Error::Invalid(vec![format!("{host:?} is not a valid host name")]);
        let on_host = selector::all_of(&[("host", host)]).ok_or_else(invalid)?;
        plan.notes
            .insert(0, format!("These jobs run only on a worker with the label host = {host}."));
        for action in plan.actions_mut() {
            let others = action.keys.text("where").map(|others| format!(" && {others}"));
            action.keys.set("where", format!("{on_host}{}", others.unwrap_or_default()));
        }
    }
    for action in plan.actions_mut() {
        plan::literal::protect(action);
        action.finish_schedules();
        // Only Kubernetes starts a job again after the loss of its host.
        if tool != Tool::Kubernetes {
            action.keys.set("on_worker_loss", "abandon");
        }
    }
    plan.parts.splice(0..0, options.skipped.iter().cloned().map(plan::Item::Remark));
    let set = names::set_name(tool, plan.scope.as_deref(), options);
    let mut imported = write::imported(&plan, &set, options);
    warn_if_invalid(&mut imported);
    Ok(imported)
}

/// Warns if `stint apply` would reject the file, for example because of a relative directory. The file is
/// still written, so that the user can correct that line.
fn warn_if_invalid(imported: &mut Imported) {
    let file = stint_declare::read(&[stint_declare::SourceFile::of_text("", &imported.text)]);
    let Some(first) = file.err().into_iter().flatten().next() else { return };
    let (line, why) = (first.line, first.message.replace(char::is_control, " "));
    let text = format!("`stint apply` will refuse this file until line {line} is corrected: {why}");
    // Append the warning, so that it does not shift the line number that it cites.
    imported.text.extend(["\n# ", &text, "\n"]);
    imported.warnings.insert(0, Warning { actions: Vec::new(), text });
}

#[cfg(test)]
mod tests;
