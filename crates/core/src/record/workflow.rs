//! The definition of a workflow: a graph of steps.
//!
//! A [`Workflow`] is sorted so that each step comes after its predecessors. It therefore has no cycle, and one pass
//! over its steps evaluates it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::num::NonZeroU32;

use crate::record::bounds::truncated;
use crate::record::{ActionName, Level, OldRule, Span, limits};

mod adopt;
mod encoding;
mod graph;
mod json;
mod only;
mod rename;
mod template;

pub(crate) use adopt::Selection;
pub use adopt::{Adopted, Repairs, Resume};
pub use encoding::{encoding_of_list, is_encoding};
pub(crate) use json::{JsonReader, items_of, json_field};
pub use template::Template;
pub(crate) use template::{BoundTemplate, Scope};

/// A valid graph of steps.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, GetSize)]
pub struct Workflow {
    steps: Vec<Step>,
    /// The edges of each step, derived from `steps`.
    links: Vec<Links>,
    has_workspace: bool,
    frees_workspace: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default, GetSize)]
struct Links {
    predecessors: Vec<usize>,
    /// Whether a template reads the step's result.
    is_read: bool,
    /// Whether a `for_each` reads the step's result.
    lists_items: bool,
    /// The digest of the step's parameters.
    templates: u64,
}

/// One step of a workflow.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, GetSize)]
pub struct Step {
    pub name: String,
    pub kind: StepKind,
    /// The action of its jobs. Unless the kind is [`StepKind::Action`], this is [`Step::own_action`].
    pub action: ActionName,
    /// The steps that it waits for, besides those whose results it reads.
    pub after: Vec<String>,
    pub when: When,
    /// Whether the run continues and can succeed if this step fails.
    pub may_fail: bool,
    /// The exit codes that skip the step without failing it.
    pub skip_exit_codes: BTreeSet<i32>,
    pub parameters: BTreeMap<String, Template>,
    /// The encodings of those parameters that a client library has written.
    pub encodings: BTreeMap<String, String>,
    pub for_each: Option<ForEach>,
}

/// The work that a step does.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, GetSize)]
pub enum StepKind {
    /// It runs another action, which may be a workflow.
    Action,
    /// It runs its own command, which is declared as a separate action. It gets all parameters of the run.
    Command,
    /// It waits for a person.
    Approval {
        /// The time after which the step fails without a decision.
        timeout: Option<Span>,
        /// The question to the person. May be empty.
        message: String,
    },
    /// It waits until another action has succeeded for a scheduled date.
    Wait {
        action: ActionName,
        /// The number of days by which that date is before the run's own.
        days_before: u32,
        by: WaitBy,
        /// The time after which the step fails.
        timeout: Option<Span>,
    },
}

named_enum! {
    /// The condition on its predecessors under which a job runs.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, GetSize)]
    pub enum When {
        /// All of them succeeded.
        #[default]
        Success = "success",
        /// At least one of them failed, or did not run because of an earlier failure.
        Failure = "failure",
        /// They have finished, in whatever way.
        Always = "always",
        /// Each of them succeeded or was skipped, and no failure caused that.
        NoneFailed = "none_failed",
    }
}

/// The ticks of the other action that a `wait_for` step needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, GetSize)]
pub enum WaitBy {
    /// Those on the run's date.
    #[default]
    Date,
    /// Those within the run's period.
    Period,
}

/// The settings of a step that runs one job for each item of a list.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, GetSize)]
pub struct ForEach {
    /// The list, which must expand to a JSON array.
    pub items: Template,
    /// The most unfinished items. `None` means [`limits::ITEMS_AT_ONCE_DEFAULT`].
    pub max_running: Option<NonZeroU32>,
    /// The number of failed items above which no further item starts.
    pub max_failures: Option<u32>,
}

/// A problem with the definition of a workflow.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StepError {
    /// The name of the step, or empty if the problem concerns the whole workflow.
    pub step: String,
    /// The key in the jobs file that has the problem.
    pub key: String,
    pub problem: String,
}

impl Workflow {
    /// Validates the steps, and sorts each one after its predecessors. Otherwise they keep their order.
    pub fn new(steps: Vec<Step>) -> Result<Self, StepError> {
        check_size(&steps)?;
        let mut by_name = BTreeMap::new();
        for step in &steps {
            if by_name.insert(step.name.as_str(), step).is_some() {
                return Err(step.error("steps", "another step has the same name"));
            }
        }
        for step in &steps {
            step.check()?;
            step.check_references(&by_name)?;
        }
        let steps = graph::sorted(steps)?;
        let links = graph::links_of(&steps);
        Ok(Self { steps, links, has_workspace: false, frees_workspace: false })
    }

    /// Sets whether the steps of each run share one worker and one directory.
    #[must_use]
    pub fn with_workspace(self, has_workspace: bool) -> Self {
        Self { has_workspace, ..self }
    }

    pub fn has_workspace(&self) -> bool {
        self.has_workspace
    }

    /// Sets whether the workspace is deleted as soon as its run has succeeded.
    #[must_use]
    pub fn freeing_workspace(self, frees_workspace: bool) -> Self {
        Self { frees_workspace, ..self }
    }

    pub fn frees_workspace(&self) -> bool {
        self.frees_workspace
    }

    /// Checks whether a template has a default for a result.
    pub fn has_defaults(&self) -> bool {
        self.steps.iter().flat_map(Step::templates).any(|(_, template)| template.has_default())
    }

    /// Returns the steps, each after its predecessors.
    pub fn steps(&self) -> &[Step] {
        &self.steps
    }

    /// Returns the action names of its approvals and `wait_for` steps, which are not declared.
    pub fn approval_actions(&self) -> impl Iterator<Item = &ActionName> {
        self.steps().iter().filter(|step| step.only_waits()).map(|step| &step.action)
    }

    /// Returns the index of the step whose result is that of a run: the last one that works, apart from cleanup.
    pub fn last_step(&self) -> Option<usize> {
        self.steps.iter().rposition(|step| !step.only_waits() && !step.when.handles_failure())
    }

    /// Returns the index of the step with this name.
    pub fn position(&self, name: &str) -> Option<usize> {
        self.steps.iter().position(|step| step.name == name)
    }

    /// Returns the indexes of the steps that a step waits for, including those whose results it reads.
    pub fn predecessors(&self, step: usize) -> &[usize] {
        self.links.get(step).map_or(&[], |links| &links.predecessors)
    }

    /// Checks whether a later step needs this step's result.
    pub(crate) fn is_result_read(&self, step: usize) -> bool {
        self.links.get(step).is_some_and(|links| links.is_read)
    }

    /// Checks whether a `for_each` reads this step's result.
    pub(crate) fn lists_items(&self, step: usize) -> bool {
        self.links.get(step).is_some_and(|links| links.lists_items)
    }

    /// Returns the digest of a step's parameters.
    pub(crate) fn templates_digest(&self, step: usize) -> u64 {
        self.links.get(step).map_or(0, |links| links.templates)
    }

    /// Returns the index of the fan-out whose gathered results this template stands for.
    pub(crate) fn gathered_by(&self, template: &Template) -> Option<usize> {
        let index = self.position(template.whole_result()?)?;
        self.steps.get(index)?.for_each.as_ref().map(|_| index)
    }

    /// Returns the approximate size of the definition in memory.
    pub fn bytes(&self) -> usize {
        self.steps.iter().map(Step::bytes).sum()
    }
}

impl Step {
    /// Creates a step without predecessors or parameters.
    pub fn new(name: &str, kind: StepKind, action: &str) -> Self {
        Self {
            name: name.to_owned(),
            kind,
            action: action.into(),
            after: Vec::new(),
            when: When::default(),
            may_fail: false,
            skip_exit_codes: BTreeSet::new(),
            parameters: BTreeMap::new(),
            encodings: BTreeMap::new(),
            for_each: None,
        }
    }

    /// Returns the name of the action that holds a step's own command.
    pub fn own_action(workflow: &str, step: &str) -> String {
        format!("{workflow}.{step}")
    }

    /// Checks whether it is an approval or a `wait_for` step.
    pub fn only_waits(&self) -> bool {
        matches!(self.kind, StepKind::Approval { .. } | StepKind::Wait { .. })
    }

    /// Checks whether the step may still start after the deadline of its run, or without the files of its workspace.
    pub(crate) fn reports_failure(&self, level: Level) -> bool {
        self.when == When::Failure
            && !self.only_waits()
            && !level.replays(OldRule::NoFailureReports)
    }

    /// Returns the other action that it runs or waits for.
    pub fn named_action(&self) -> Option<&ActionName> {
        match &self.kind {
            StepKind::Action => Some(&self.action),
            StepKind::Wait { action, .. } => Some(action),
            StepKind::Command | StepKind::Approval { .. } => None,
        }
    }

    pub(crate) fn error(&self, key: &str, problem: impl Into<String>) -> StepError {
        StepError { step: truncated(&self.name), key: key.to_owned(), problem: problem.into() }
    }

    /// Returns its templates, each with the key that holds it.
    pub fn templates(&self) -> impl Iterator<Item = (&'static str, &Template)> {
        let items = self.for_each.iter().map(|for_each| ("for_each", &for_each.items));
        items.chain(self.parameters.values().map(|template| ("parameters", template)))
    }

    pub(crate) fn reads_results(&self) -> bool {
        self.templates().any(|(_, template)| template.results().next().is_some())
    }

    /// Returns the names of its predecessors, each with the key that names it.
    fn references(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let read = self.templates().flat_map(|(key, it)| it.results().map(move |name| (key, name)));
        self.after.iter().map(|name| ("after", name.as_str())).chain(read)
    }

    pub(crate) fn bytes(&self) -> usize {
        let message = match &self.kind {
            StepKind::Approval { message, .. } => message.len(),
            StepKind::Wait { action, .. } => action.len(),
            StepKind::Action | StepKind::Command => 0,
        };
        let names = self.after.iter().chain(self.parameters.keys());
        let names =
            names.chain(self.encodings.iter().flat_map(<[_; 2]>::from)).map(|it| it.len() + 2);
        self.name.len()
            + self.action.len()
            + message
            + names.sum::<usize>()
            + self.templates().map(|(_, template)| template.text().len()).sum::<usize>()
            + self.skip_exit_codes.len() * size_of::<i32>()
    }

    fn check(&self) -> Result<(), StepError> {
        let is_of_name = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-');
        let most = limits::STEP_NAME_BYTES_MAX;
        if !(1..=most).contains(&self.name.len()) || !self.name.bytes().all(is_of_name) {
            let problem =
                format!("a step name must be 1 to {most} letters, digits, \"_\" or \"-\"");
            return Err(self.error("steps", problem));
        }
        if self.action.len().max(self.named_action().map_or(0, |name| name.len()))
            > limits::NAME_BYTES_MAX
        {
            let most = limits::NAME_BYTES_MAX;
            return Err(
                self.error("action", format!("the name of its action exceeds {most} bytes"))
            );
        }
        if let Some(code) = self.skip_exit_codes.iter().find(|code| !(1..=255).contains(*code)) {
            return Err(self.error("skip_exit_codes", format!("{code} is not from 1 to 255")));
        }
        if self.when == When::Failure && self.references().next().is_none() {
            return Err(self.error("when", "\"failure\" needs a step in `after`"));
        }
        let misplaced = |(key, template): &(&str, &Template)| {
            template.reads_item() && (self.for_each.is_none() || *key == "for_each")
        };
        if let Some((key, _)) = self.templates().find(misplaced) {
            return Err(
                self.error(key, "{item} exists only in the parameters of a `for_each` step")
            );
        }
        let is_valid = |(name, text): (&String, &String)| {
            self.parameters.contains_key(name) && is_encoding(text)
        };
        if !self.encodings.iter().all(is_valid) {
            return Err(
                self.error("encodings", "expected a JSON object for one of the `parameters`")
            );
        }
        let at_once = self.for_each.as_ref().and_then(|for_each| for_each.max_running);
        if at_once.is_some_and(|count| count.get() > limits::ITEMS_AT_ONCE_MAX) {
            let most = limits::ITEMS_AT_ONCE_MAX;
            return Err(self.error("max_running", format!("at most {most} items can run at once")));
        }
        self.check_waiting()
    }

    fn check_waiting(&self) -> Result<(), StepError> {
        let (own_key, noun, message, timeout) = match &self.kind {
            StepKind::Approval { message, timeout } => {
                ("approval", "an approval", message.as_str(), timeout)
            }
            StepKind::Wait { by: WaitBy::Period, days_before: 1.., .. } => {
                return Err(
                    self.error("wait_for", "`offset` selects a date; remove it, or remove `by`")
                );
            }
            StepKind::Wait { timeout, .. } => ("wait_for", "a `wait_for` step", "", timeout),
            StepKind::Action | StepKind::Command => return Ok(()),
        };
        let exit_codes = (!self.skip_exit_codes.is_empty()).then_some("skip_exit_codes");
        if let Some(key) = self.templates().map(|(key, _)| key).chain(exit_codes).next() {
            return Err(self.error(key, format!("{noun} runs no command, so remove this key")));
        }
        if *timeout == Some(Span::ZERO) {
            return Err(self.error(own_key, "the timeout must be longer than zero"));
        }
        let most = limits::APPROVAL_TEXT_BYTES_MAX;
        if message.len() > most || message.contains('\0') {
            let problem = format!("the message must have at most {most} bytes, and no NUL");
            return Err(self.error("approval", problem));
        }
        Ok(())
    }

    fn check_references(&self, steps: &BTreeMap<&str, &Self>) -> Result<(), StepError> {
        if let Some((key, name)) = self.references().find(|(_, name)| !steps.contains_key(name)) {
            return Err(self.error(key, format!("there is no step {:?}", truncated(name))));
        }
        for (key, template) in self.templates() {
            let is_whole_parameter = key == "parameters" && template.whole_result().is_some();
            for source in template.results().filter_map(|name| steps.get(name)) {
                let name = &source.name;
                if matches!(source.kind, StepKind::Wait { .. }) {
                    return Err(
                        self.error(key, format!("the `wait_for` step \"{name}\" has no result"))
                    );
                }
                if source.for_each.is_some() && !is_whole_parameter {
                    let problem = format!(
                        "the results of \"{name}\" are gathered in a file, so {{result:{name}}} must be the whole \
                         value of a parameter, which then holds the file's path"
                    );
                    return Err(self.error(key, problem));
                }
            }
        }
        Ok(())
    }
}

fn check_size(steps: &[Step]) -> Result<(), StepError> {
    let (count, bytes) = (steps.len(), steps.iter().map(Step::bytes).sum::<usize>());
    let (count_max, bytes_max) = (limits::STEPS_MAX, limits::WORKFLOW_BYTES_MAX);
    let problem = if !(1..=count_max).contains(&count) {
        format!("a workflow must have 1 to {count_max} steps, not {count}")
    } else if bytes > bytes_max {
        format!(
            "the names and parameters of its steps have {bytes} bytes; the limit is {bytes_max}"
        )
    } else {
        return Ok(());
    };
    Err(StepError::of_workflow(problem))
}

/// Hashes texts with FNV-1a, to notice that they have changed. Digests are stored, so this function cannot change.
pub(crate) fn digest<'a>(texts: impl IntoIterator<Item = &'a str>) -> u64 {
    let mix = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    // UTF-8 never has the byte that ends each text.
    texts
        .into_iter()
        .fold(0xcbf2_9ce4_8422_2325, |hash, text| mix(text.bytes().fold(hash, mix), 0xff))
}

impl StepError {
    pub(crate) fn of_workflow(problem: impl Into<String>) -> Self {
        Self { step: String::new(), key: "steps".to_owned(), problem: problem.into() }
    }
}

impl fmt::Display for StepError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { step, key, problem } = self;
        match (step.is_empty(), key.as_str()) {
            (true, _) => f.write_str(problem),
            (false, "steps") => write!(f, "step {step:?}: {problem}"),
            (false, _) => write!(f, "step {step:?}: {key}: {problem}"),
        }
    }
}

impl std::error::Error for StepError {}
