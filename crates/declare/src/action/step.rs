//! The keys that all steps of a workflow share. A step's own command has the keys of an action as well.

use std::collections::BTreeSet;
use std::num::NonZeroU32;

use serde::{Deserialize, Deserializer};
use stint_core::{ForEach, Span, Step, StepKind, Template, WaitBy, When};
use toml::Spanned;

use crate::error::Errors;
use crate::schema::{
    ParameterValues, StringList, Strings, Table as _, Value as _, table, value, variants,
};
use crate::text::Delay;
use crate::toml_text::{Keys, line, list};

table! {
    /// An `[actions.NAME.steps.STEP]` table.
    pub(crate) struct StepTable for step: Step, default Step::new("", StepKind::Command, "");
    action: Option<String> = (step.kind == StepKind::Action).then(|| line(&step.action)),
    approval: Option<ApprovalTable> = write_approval(&step.kind),
    wait_for: Option<WaitTable> = write_wait(&step.kind),
    after: Option<StepNames> => after,
    when: Option<WhenName> => when,
    may_fail: Option<bool> => may_fail,
    skip_exit_codes: Option<BTreeSet<i32>> => skip_exit_codes,
    for_each: Option<Spanned<String>> = step.for_each.as_ref().map(|it| line(it.items.text())),
    max_running: Option<Spanned<u32>> =
        step.for_each.as_ref().and_then(|it| Some(it.max_running?.to_string())),
    max_failures: Option<Spanned<u32>> =
        step.for_each.as_ref().and_then(|it| Some(it.max_failures?.to_string())),
    parameters: Option<Spanned<ParameterValues>> = write_templates(step),
    encodings: Option<Strings> => encodings,
}

table! {
    /// A step's `approval`: its timeout and its message.
    #[serde(expecting = "a table like { timeout = \"4h\" }, or {}")]
    struct ApprovalTable for approval: (Option<Span>, String);
    timeout: Option<Delay> = approval.0.as_ref().map(Delay::write),
    #[serde(default)]
    message: String = (!approval.1.is_empty()).then(|| line(&approval.1)),
}

table! {
    /// A step's `wait_for`: the action, the number of days before, the timeout, and the unit.
    #[serde(expecting = "a table like { action = \"orders\", timeout = \"6h\" }")]
    struct WaitTable for wait: (String, u32, Option<Span>, WaitBy);
    action: String = Some(line(&wait.0)),
    by: Option<WaitByName> = (wait.3 != WaitBy::Date).then(|| WaitByName::write(&wait.3)),
    offset: Option<Spanned<String>> = (wait.1 > 0).then(|| line(&format!("-{}d", wait.1))),
    timeout: Option<Delay> = wait.2.as_ref().map(Delay::write),
}

/// The timeout of a `wait_for` step that sets none.
const WAIT_TIMEOUT_DEFAULT: Span = Span::from_ms(24 * 60 * 60 * 1_000);

/// The value of `after`. A single name may be written without brackets.
#[derive(Debug)]
struct StepNames(Vec<String>);

impl<'de> Deserialize<'de> for StepNames {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let expected = "a step's name, or a list like [\"extract\", \"clean\"]";
        StringList { expected, allows_single: true }.read(from).map(Self)
    }
}

variants!(WaitByName => WaitBy { Date, Period });
variants!(WhenName => When { Success, Failure, Always, NoneFailed });
value!(StepNames => Vec<String>, |names| names.0, |names| list(names));
value!(
    BTreeSet<i32> => BTreeSet<i32>,
    |codes| codes,
    |codes| format!("[{}]", codes.iter().map(i32::to_string).collect::<Vec<_>>().join(", "))
);

impl StepTable {
    /// The keys that never belong to a step's own command. `max_running` does, unless the step has `for_each`.
    pub(crate) const KEYS: &[&str] = &[
        "action",
        "approval",
        "wait_for",
        "after",
        "when",
        "may_fail",
        "skip_exit_codes",
        "for_each",
        "max_failures",
        "parameters",
        "encodings",
    ];

    /// Converts the table. [`stint_core::Workflow::new`] checks the step against the others.
    pub(crate) fn into_step(mut self, workflow: &str, name: &str, errors: &mut Errors) -> Step {
        let own = Step::own_action(workflow, name);
        let mut step = match (self.action.take(), self.approval.take()) {
            (Some(action), _) => Step::new(name, StepKind::Action, &action),
            (None, Some(ApprovalTable { timeout, message })) => {
                Step::new(name, StepKind::Approval { timeout: timeout.read(), message }, &own)
            }
            (None, None) => Step::new(name, StepKind::Command, &own),
        };
        if let Some(WaitTable { action, by, offset, timeout }) = self.wait_for.take() {
            let days_before = errors.parse("wait_for.offset", &offset, read_offset).unwrap_or(0);
            let timeout = timeout.read().or(Some(WAIT_TIMEOUT_DEFAULT));
            step.kind = StepKind::Wait {
                action: action.into(),
                days_before,
                by: by.read().unwrap_or_default(),
                timeout,
            };
        }
        if let (Some(count), None) = (&self.max_running, &self.for_each) {
            let what =
                "this requires `for_each`; to limit an action, set it in the action's own table";
            errors.report(count, "max_running", what);
        }
        errors.check_range(
            "max_running",
            self.max_running.as_ref(),
            1..=stint_core::limits::ITEMS_AT_ONCE_MAX,
        );
        let max_running = self.max_running.take().read().and_then(NonZeroU32::new);
        if let (Some(count), None) = (&self.max_failures, &self.for_each) {
            errors.report(count, "max_failures", "this requires `for_each`");
        }
        let max_failures = self.max_failures.take().read();
        let items = errors.parse("for_each", &self.for_each, Template::parse);
        step.for_each = items.map(|items| ForEach { items, max_running, max_failures });
        if let Some(all) = self.parameters.take() {
            let place = all.span();
            for (name, text) in &all.read().unwrap_or_default() {
                let text = Spanned::new(place.clone(), text.to_owned());
                let template = errors.parse(&format!("parameters.{name}"), &text, Template::parse);
                step.parameters.extend(template.map(|template| (name.to_owned(), template)));
            }
        }
        self.read(step)
    }
}

fn write_approval(kind: &StepKind) -> Option<String> {
    let StepKind::Approval { timeout, message } = kind else { return None };
    Some(ApprovalTable::write(&(*timeout, message.clone())).into_inline())
}

fn write_wait(kind: &StepKind) -> Option<String> {
    let StepKind::Wait { action, days_before, by, timeout } = kind else { return None };
    Some(WaitTable::write(&(action.to_string(), *days_before, *timeout, *by)).into_inline())
}

/// Returns the number of days that an offset goes back.
fn read_offset(text: &str) -> Result<u32, String> {
    let days =
        text.strip_suffix('d').and_then(|it| it.parse::<i16>().ok()).filter(|days| *days <= 0);
    days.map(|days| days.unsigned_abs().into())
        .ok_or_else(|| format!("{text:?} is not a number of days back; write it like \"-1d\""))
}

fn write_templates(step: &Step) -> Option<String> {
    let all = step.parameters.iter().map(|(name, template)| (name.as_str(), line(template.text())));
    (!step.parameters.is_empty()).then(|| all.collect::<Keys>().into_inline())
}
