//! The definition of an action: its command and the settings for running it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use stint_core::{
    ActionOffer, ActionTraits, BUILT_IN_ACTIONS, Backoff, Declarations, JobOptions, Placement,
    Step, StepKind, Trigger, Workflow, limits as core_limits,
};

use crate::error::KeyError;
use crate::limits;
use crate::problem::Problem;
use crate::schema::Table as _;
use application::Membership;
use command_line::CommandLine;
use confinement::Confinement;
use container::Container;

pub(crate) mod application;
mod backoff;
pub(crate) mod command_line;
pub(crate) mod confinement;
pub(crate) mod container;
pub(crate) mod literal;
pub(crate) mod parameters;
mod raw;
mod read;
mod shebang;
mod step;
mod trigger;

pub(crate) use backoff::{BackoffValue, check_backoff};
pub use raw::Raw;
pub(crate) use raw::{Choice, Defaults};
pub use read::configured_action;
pub(crate) use read::{action, without_command};
pub(crate) use step::StepTable;

/// A validated action definition.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "each is a key of the jobs file")]
pub struct Action {
    /// A description for users who choose an action.
    pub description: String,
    /// The words by which lists can be filtered.
    pub tags: BTreeSet<String>,
    pub application: Membership,
    /// The command line, with placeholders for the job's parameters.
    pub command: CommandLine,
    /// The working directory of the process. `None` means the root directory.
    pub working_dir: Option<PathBuf>,
    /// The configured environment variables. They are added to a fixed `PATH`, which they may override. The
    /// process inherits only the variables of the worker's `pass_environment`.
    pub environment: BTreeMap<String, String>,
    /// The files with more variables, which a worker reads for each job. A leading `-` makes one optional.
    pub environment_files: Vec<String>,
    /// The values that a job gets if its submission does not set them.
    pub defaults: JobOptions,
    /// The explicit parameter rules. A parameter that the command line uses is required unless it has a
    /// default, even if it is not listed here.
    pub declarations: Declarations,
    /// The worker-loss and retry settings.
    pub traits: ActionTraits,
    /// The exit codes after which a job is not retried.
    pub no_retry_exit_codes: BTreeSet<i32>,
    /// The actions that its jobs may submit as independent jobs.
    pub submits: BTreeSet<String>,
    pub output: OutputLimits,
    /// Whether stderr shares the stdout pipe. Only then is the order of lines across the two streams
    /// preserved.
    pub merges_stderr: bool,
    /// Whether a job lasts until its background processes have ended, instead of killing them.
    pub waits_for_background: bool,
    /// Whether its background processes stay after a job has ended, instead of being killed.
    pub leaves_background: bool,
    /// The user and resource limits of its processes.
    pub confinement: Confinement,
    /// The workers that may run its jobs, and which of them are preferred.
    pub placement: Option<Arc<Placement>>,
    /// The number of jobs that one process may serve in sequence. 0 starts a new process for each job.
    pub reuse: u32,
    /// Whether one process loads the code, and forks a process for each concurrent job.
    pub preloads: bool,
    /// The container to run the command in. `None` runs it directly on the worker.
    pub container: Option<Container>,
    /// The steps, if the action is a workflow. It then has no command, and no worker runs it.
    pub workflow: Option<Arc<Workflow>>,
    /// The webhooks that start its jobs.
    pub trigger: Option<Box<Trigger>>,
}

/// The first component of a `working_dir` in the workspace of a run.
pub(crate) const WORKSPACE: &str = "{workspace}";

/// The default interpreter for `shell`.
const SHELL: &str = "/bin/sh";

impl Action {
    /// Parses an action from the TOML that [`definition`](Self::definition) produces.
    ///
    /// # Errors
    /// Returns every problem in the definition.
    pub fn parse(name: &str, definition: &str) -> Result<Self, Vec<Problem>> {
        let problem = |err| Problem::new("", definition, err);
        let raw = toml::from_str(definition);
        let raw = raw.map_err(|error| vec![problem(KeyError::from(error))])?;
        read::stored(name, raw).map_err(|errors| errors.into_iter().map(problem).collect())
    }

    /// Returns its canonical TOML, without a table header. Equivalent actions produce
    /// identical text.
    pub fn definition(&self) -> String {
        let step = |step: &Step| {
            format!("steps.{} = {}\n", step.name, StepTable::write(step).into_inline())
        };
        self.steps().iter().map(step).fold(self.keys(), |keys, step| keys + &step)
    }

    /// Returns the definition that the cluster stores and sends to workers. The trigger is only in the offer, because a
    /// worker gets every secret that a definition names.
    pub fn stored_definition(&self) -> String {
        Self { trigger: None, ..self.clone() }.definition()
    }

    /// Returns the keys of its table, without its steps.
    pub(crate) fn keys(&self) -> String {
        let mut keys = Raw::write(self);
        keys.add(
            "workspace",
            self.workflow.as_ref().filter(|it| it.has_workspace()).map(|it| {
                if it.frees_workspace() { "\"until_success\"" } else { "true" }.to_owned()
            }),
        );
        keys.into_text()
    }

    /// Rebuilds a workflow from its offer, which has everything that its table declares. Returns `None` for any
    /// other action.
    pub fn from_workflow_offer(offer: &ActionOffer) -> Option<Self> {
        Some(Self {
            workflow: Some(offer.workflow.clone()?),
            trigger: offer.trigger.clone(),
            description: offer.description.clone(),
            tags: offer.tags.clone(),
            defaults: offer.defaults.clone(),
            declarations: offer.declarations.clone(),
            ..Self::new(CommandLine::image_default())
        })
    }

    /// Returns its working directory relative to the run's workspace, if it is in there.
    pub fn dir_in_workspace(&self) -> Option<&Path> {
        self.working_dir.as_ref()?.strip_prefix(WORKSPACE).ok()
    }

    /// Returns its steps. There are none unless it is a workflow.
    pub fn steps(&self) -> &[Step] {
        self.workflow.as_deref().map_or(&[], Workflow::steps)
    }

    /// Checks whether `action` holds the own command of one of its steps.
    pub(crate) fn owns(&self, action: &str) -> bool {
        self.steps().iter().any(|step| step.kind == StepKind::Command && step.action == action)
    }

    /// Creates an action that runs `command` with default settings.
    pub fn new(command: CommandLine) -> Self {
        Self {
            description: String::new(),
            tags: BTreeSet::new(),
            application: Membership::NONE,
            command,
            working_dir: None,
            environment: BTreeMap::new(),
            environment_files: Vec::new(),
            defaults: JobOptions::default(),
            declarations: Declarations::default(),
            traits: ActionTraits { backoff: Backoff::DEFAULT, ..ActionTraits::default() },
            no_retry_exit_codes: BTreeSet::new(),
            submits: BTreeSet::new(),
            output: OutputLimits::default(),
            merges_stderr: false,
            waits_for_background: false,
            leaves_background: false,
            confinement: Confinement::default(),
            placement: None,
            reuse: 0,
            preloads: false,
            container: None,
            workflow: None,
            trigger: None,
        }
    }

    /// Returns the properties that the state machine needs.
    pub fn offer(&self) -> ActionOffer {
        let application = self.application.name.as_ref().filter(|_| self.traits.is_shared());
        // The actions of an application have separate processes if their limits differ.
        let key = |name: &String| {
            ActionTraits::process_key_of(&self.traits.concurrency.to_string(), name)
        };
        ActionOffer {
            traits: ActionTraits { process_key: application.map_or(0, key), ..self.traits },
            description: self.description.clone(),
            tags: self.tags.clone(),
            defaults: self.defaults.clone(),
            declarations: self.all_declarations(),
            values: self.application.values,
            placement: self.placement.clone(),
            workflow: self.workflow.clone(),
            trigger: self.trigger.clone(),
        }
    }

    /// Returns the parameter rules, including those implied by the command line's placeholders.
    pub fn all_declarations(&self) -> Declarations {
        let mut declared = self.declarations.clone();
        for name in self.command.parameters() {
            let declaration = declared.parameters.entry(name.to_owned()).or_default();
            declaration.is_required |= declaration.default.is_none();
        }
        declared
    }

    /// Validates the action and its name.
    ///
    /// # Errors
    /// Returns a message that describes the first problem.
    pub fn check(&self, name: &str) -> Result<(), String> {
        let err = |what: String| Err(format!("action \"{name}\": {what}"));
        if BUILT_IN_ACTIONS.contains(&name) {
            return err("this name belongs to a built-in action; choose another".to_owned());
        }
        if name.is_empty() || name.len() > core_limits::NAME_BYTES_MAX {
            let limit = core_limits::NAME_BYTES_MAX;
            return err(format!("the name must be 1 to {limit} bytes long, not {}", name.len()));
        }
        for (variable, value) in &self.environment {
            if variable.is_empty() || variable.contains(['=', '\0']) || value.contains('\0') {
                return err(format!(
                    "invalid environment variable \"{variable}\": the name must not be empty or contain \"=\", and NUL is not allowed"
                ));
            }
            let bytes = variable.len() + value.len() + 2;
            if bytes > core_limits::VARIABLE_BYTES_MAX {
                let most = core_limits::VARIABLE_BYTES_MAX;
                return err(format!(
                    "the variable {variable} is {bytes} bytes long; the limit is {most}"
                ));
            }
            if variable.starts_with("STINT_") && variable != "STINT_CA" {
                return err(format!(
                    "the variable {variable} cannot be set: names that start with STINT_ are reserved"
                ));
            }
        }
        parameters::check(&self.declarations).or_else(err)?;
        let line = self.output.line_bytes_max;
        let (least, most) = (limits::LINE_BYTES_MIN, limits::LINE_BYTES_LIMIT);
        if !(least..=most).contains(&line) {
            return err(format!("line_bytes_max is {line}; it must be {least} to {most}"));
        }
        if self.output.lines_max >= core_limits::LINES_PER_JOB_MAX {
            // Reserve one line number for the note that says the output was truncated.
            let limit = core_limits::LINES_PER_JOB_MAX - 1;
            return err(format!("lines_max must be at most {limit}"));
        }
        Ok(())
    }
}

/// The limits on a job's output. Output beyond a limit is dropped and replaced by a one-line note.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OutputLimits {
    /// The longest line. A longer one is split.
    pub line_bytes_max: usize,
    /// The most lines over all attempts of a job.
    pub lines_max: u64,
    /// The most stored bytes per attempt.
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
