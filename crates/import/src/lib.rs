//! Texts of other schedulers in, a file of stint's declarations out.
//!
//! Four readers (`crontab`, `systemd`, `kubernetes`, `dkron`) make one picture, `plan`, and `write` makes
//! the text of it. The file belongs to whoever imports: it keeps their comments and their order, and can
//! stay in git. Three things hold for each reader:
//!
//! - **A job stays the same job.** It runs the same command as the same user, on the same host, in the same
//!   directory and environment. Defaults of the other scheduler that differ from stint's are written out.
//! - **Nothing is lost silently.** Each line of the input becomes a key, stays as a comment, or is named in
//!   a remark that says why it has no equal. Readers take what they know out of what they were given, and
//!   what is left in the end is told.
//! - **What runs, runs at the same times.** Schedules that look alike mean different things to cron, Go's
//!   cron library and systemd; `timing` and `systemd/calendar` translate the meaning, and each result is read
//!   by stint's own parser before it is written.
//!
//! It reads no files and knows no cluster. Start at [`import`].
#![deny(missing_docs)]

mod crontab;
mod detect;
mod directory;
mod dkron;
mod duplicates;
mod duration;
mod error;
mod kubernetes;
mod limits;
mod literal;
mod names;
mod node;
mod options;
mod plan;
mod selector;
mod shared;
mod shell;
mod systemd;
mod timing;
mod write;

pub use directory::skip_reason;
pub use duplicates::duplicates;
pub use error::Error;
pub use options::{Cron, Form, Options, Source, Tool};
pub use shell::quoted;

/// A file of declarations, and what there is to say of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Imported {
    /// The file.
    pub text: String,
    /// How many actions it has.
    pub actions: usize,
    /// How many schedules they have.
    pub schedules: usize,
    /// The assumptions that hold for the whole file. They are also comments at its top.
    pub notes: Vec<String>,
    /// The differences from the original. They are also comments in the file.
    pub warnings: Vec<Warning>,
}

/// A difference between an imported job and the original.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Warning {
    /// The actions that it applies to. Empty if it is about input that did not become an action.
    pub actions: Vec<String>,
    /// The difference, and what to do about it.
    pub text: String,
}

/// Makes a file of declarations of what another scheduler was told.
///
/// # Errors
/// If the text is of another tool than `tool`, or wrong for it: all that is wrong, with the lines.
pub fn import(tool: Tool, sources: &[Source], options: &Options) -> Result<Imported, Error> {
    let sources: Vec<_> = sources.iter().map(Source::with_plain_blanks).collect();
    let read = match tool {
        Tool::Crontab => crontab::read(&sources, options),
        Tool::Systemd => systemd::read(&sources, options),
        Tool::Kubernetes => kubernetes::read(&sources, options),
        Tool::Dkron => dkron::read(&sources, options),
    };
    // A text of another tool is wrong in many ways, of which that one says it all.
    let found = sources.iter().find_map(|source| detect::other_than(tool, &source.text));
    let is_empty = |plan: &plan::Plan| plan.actions().next().is_none();
    match (read, found) {
        (Err(_), Some(found)) => Err(Error::Other { tool, found }),
        (Ok(plan), Some(found)) if is_empty(&plan) => Err(Error::Other { tool, found }),
        (Err(problems), None) => Err(Error::Wrong(problems)),
        (Ok(plan), _) => finish(tool, plan, options),
    }
}

/// Applies what is the same for all tools, and writes the file.
fn finish(tool: Tool, mut plan: plan::Plan, options: &Options) -> Result<Imported, Error> {
    if let Some(host) = &options.host {
        let invalid = || Error::Wrong(vec![format!("{host:?} is not a valid host name")]);
        let on_host = selector::all_of(&[("host", host)]).ok_or_else(invalid)?;
        plan.notes
            .insert(0, format!("These jobs run only on a worker with the label host = {host}."));
        for action in plan.actions_mut() {
            let others = action.keys.text("where").map(|others| format!(" && {others}"));
            action.keys.set("where", format!("{on_host}{}", others.unwrap_or_default()));
        }
    }
    plan.actions_mut().for_each(literal::protect);
    plan.parts.splice(0..0, options.skipped.iter().cloned().map(plan::Part::Remark));
    let set = names::of_set(tool, plan.scope.as_deref(), options);
    Ok(write::imported(&plan, &set, options))
}

#[cfg(test)]
mod tests;
