//! An action: what its jobs run, and how.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use stint_core::{
    ActionOffer, ActionTraits, BUILT_IN_ACTIONS, Backoff, Declarations, Defaults, Placement,
    limits as core_limits,
};

use crate::command_line::CommandLine;
use crate::confinement::Confinement;
use crate::container::Container;
use crate::problem::Problem;
use crate::wrong::Wrong;
use crate::{limits, parameters};

mod definition;
mod placed;
mod read;
mod written;

pub(crate) use definition::backoff as write_backoff;
pub(crate) use placed::{Choice, Placed};
pub use read::action;
pub(crate) use read::backoff as read_backoff;
pub(crate) use written::Backoff as WrittenBackoff;
pub use written::Written;

/// What the jobs of one action run, and how.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Action {
    /// What it does, for those who choose among actions.
    pub description: String,
    /// The command line, with placeholders for the job's parameters.
    pub command: CommandLine,
    /// Where the process starts; `None` is the root directory.
    pub working_dir: Option<PathBuf>,
    /// Variables of the operator. They come on top of a fixed `PATH`, which they may replace; of
    /// the worker's own environment the process sees nothing.
    pub environment: BTreeMap<String, String>,
    /// What a job has where its submission says nothing.
    pub defaults: Defaults,
    /// What its parameters may be. A parameter of the command line that has no default is
    /// required, whether it is here or not.
    pub declarations: Declarations,
    /// What becomes of a job whose worker is lost, and how long a retry waits.
    pub traits: ActionTraits,
    /// How much output a job may have.
    pub output: OutputLimits,
    /// Standard error goes where standard output goes: only then lines are in the order in which they
    /// were written, whichever of the two they were written to.
    pub merges_stderr: bool,
    /// Whether a job lasts until its background processes have ended, instead of killing them.
    pub waits_for_background: bool,
    /// Whom its process runs as, and how much it may use.
    pub confinement: Confinement,
    /// Which workers may run its jobs, and which of them should.
    pub placement: Option<Arc<Placement>>,
    /// How many jobs one process may serve, one after the other; 0 is a new process for each.
    pub reuse: u32,
    /// What its command runs in, if not on the worker itself.
    pub container: Option<Container>,
}

/// What reads a script if the action does not say it.
const SHELL: &str = "/bin/sh";

impl Action {
    /// Reads the keys of one table, as [`definition`](Self::definition) writes them.
    ///
    /// # Errors
    /// All that is wrong with them.
    pub fn parse(name: &str, definition: &str) -> Result<Self, Vec<Problem>> {
        let problem = |wrong| Problem::new("", definition, wrong);
        let written = toml::from_str(definition);
        let written = written.map_err(|error| vec![problem(Wrong::from(error))])?;
        action(name, written).map_err(|wrongs| wrongs.into_iter().map(problem).collect())
    }

    /// An action that runs `command`, with the defaults for everything else.
    pub fn new(command: CommandLine) -> Self {
        Self {
            description: String::new(),
            command,
            working_dir: None,
            environment: BTreeMap::new(),
            defaults: Defaults::default(),
            declarations: Declarations::default(),
            traits: ActionTraits { backoff: Backoff::UNLESS_SAID, ..ActionTraits::default() },
            output: OutputLimits::default(),
            merges_stderr: false,
            waits_for_background: false,
            confinement: Confinement::default(),
            placement: None,
            reuse: 0,
            container: None,
        }
    }

    /// What the cluster is told of it.
    pub fn offer(&self) -> ActionOffer {
        ActionOffer {
            traits: self.traits,
            description: self.description.clone(),
            defaults: self.defaults.clone(),
            declarations: self.whole_declarations(),
            placement: self.placement.clone(),
        }
    }

    /// What its parameters may be, those of the command line among them.
    pub fn whole_declarations(&self) -> Declarations {
        let mut declared = self.declarations.clone();
        for name in self.command.parameters() {
            let declaration = declared.parameters.entry(name.to_owned()).or_default();
            declaration.is_required |= declaration.default.is_none();
        }
        declared
    }

    /// Whether a worker can offer it by this name.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn check(&self, name: &str) -> Result<(), String> {
        let wrong = |what: String| Err(format!("action \"{name}\": {what}"));
        if BUILT_IN_ACTIONS.contains(&name) {
            return wrong("this name belongs to a built-in action; choose another".to_owned());
        }
        if name.is_empty() || name.len() > core_limits::NAME_BYTES_MAX {
            let limit = core_limits::NAME_BYTES_MAX;
            return wrong(format!("the name must be 1 to {limit} bytes long, not {}", name.len()));
        }
        for (variable, value) in &self.environment {
            if variable.is_empty() || variable.contains(['=', '\0']) || value.contains('\0') {
                return wrong(format!(
                    "invalid environment variable \"{variable}\": the name must not be empty or contain \"=\", and NUL is not allowed"
                ));
            }
            let bytes = variable.len() + value.len() + 2;
            if bytes > core_limits::VARIABLE_BYTES_MAX {
                let most = core_limits::VARIABLE_BYTES_MAX;
                return wrong(format!(
                    "the variable {variable} is {bytes} bytes long; the limit is {most}"
                ));
            }
            if variable.starts_with("STINT_") && variable != "STINT_CA" {
                return wrong(format!(
                    "the variable {variable} cannot be set: names that start with STINT_ are reserved"
                ));
            }
        }
        parameters::check(&self.declarations).or_else(wrong)?;
        let line = self.output.line_bytes_max;
        let (least, most) = (limits::LINE_BYTES_MIN, limits::LINE_BYTES_LIMIT);
        if !(least..=most).contains(&line) {
            return wrong(format!("line_bytes_max is {line}; it must be {least} to {most}"));
        }
        if self.output.lines_max >= core_limits::LINES_PER_JOB_MAX {
            // The line that says that there were more has to have a number too.
            let limit = core_limits::LINES_PER_JOB_MAX - 1;
            return wrong(format!("lines_max must be at most {limit}"));
        }
        Ok(())
    }
}

/// How much output a job may have. What comes after a limit is dropped, and one line says so.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OutputLimits {
    /// Bytes of one line; a longer line goes on in the next.
    pub line_bytes_max: usize,
    /// Lines of one job, all its attempts together.
    pub lines_max: u64,
    /// Bytes of one attempt, as they are stored.
    pub bytes_max: u64,
}

impl Default for OutputLimits {
    fn default() -> Self {
        Self {
            line_bytes_max: limits::LINE_BYTES_MAX_DEFAULT,
            lines_max: limits::LINES_MAX_DEFAULT,
            bytes_max: limits::OUTPUT_BYTES_MAX_DEFAULT,
        }
    }
}
