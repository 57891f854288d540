//! Texts of other schedulers in, a file of stint's declarations out.
//!
//! Four readers (`crontab`, `systemd`, `kubernetes`, `dkron`) make one picture, `plan`, and `write` makes
//! the text of it. The file belongs to whoever imports: it keeps their comments and their order, and can
//! stay in git. Two things hold for each reader:
//!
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
mod dkron;
mod duration;
mod error;
mod kubernetes;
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

pub use error::Error;
pub use options::{Form, Options, Source, Tool};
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
    /// How many remarks stand in it: places where its owner should look.
    pub remarks: usize,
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
        (Ok(plan), _) => Ok(write::imported(&plan, options.mail_server.as_deref())),
    }
}

#[cfg(test)]
mod tests;
