//! Reads an action with `steps`. A step's own command becomes the ordinary action `WORKFLOW.STEP`, so that workers,
//! limits and alarms treat it like any other.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use stint_core::{Step, StepError, StepKind, Workflow};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::{Reader, definition};
use crate::action::{Raw, StepTable, without_command};
use crate::error::{Errors, KeyError};
use crate::file::rules::ACTION_RULE_KEYS;
use crate::file::tables::{for_each, split_off, table};
use crate::limits::INHERITED_BYTES_MAX;
use crate::memory::memory_to_keep;
use crate::unknown_key::closest;
use crate::{Action, Schedule};

/// The keys of an action's definition that apply to a whole run.
const WORKFLOW_KEYS: &[&str] =
    &["description", "tags", "parameters", "only_declared", "deadline", "trigger"];

/// The keys that give a step its own command.
const COMMAND_KEYS: [&str; 3] = ["shell", "command", "container"];

/// The keys of an action that a step's own command cannot have.
const NOT_FOR_STEPS: [(&str, &str); 6] = [
    ("trigger", "a step cannot have a trigger; set it on the workflow"),
    ("renamed_from", "a step cannot be renamed; set this on the workflow to rename that"),
    ("tags", "a step has the tags of its workflow; set them there"),
    ("schedules", "a step cannot have a schedule; schedule its workflow"),
    ("steps", "to nest a workflow, declare it as an action and name it with `action`"),
    ("only_declared", "a step gets all parameters of its run; set this on the workflow"),
];

/// The position of each step's name under the key "", and of each of its keys, by step name.
type Places = BTreeMap<String, BTreeMap<String, Range<usize>>>;

impl Reader {
    /// Reads a workflow's table without its rules and schedules, and records the commands of its steps.
    pub(super) fn workflow(
        &mut self,
        name: &Spanned<String>,
        mut value: Spanned<DeValue<'_>>,
        errors: &mut Vec<KeyError>,
    ) -> Option<Action> {
        let (path, before) = (format!("actions.{}", name.get_ref()), errors.len());
        let DeValue::Table(keys) = value.get_mut() else { return None };
        let tables = keys.remove("steps")?;
        let defaults =
            keys.remove("defaults").and_then(|it| self.step_defaults(&path, it, &tables, errors));
        let workspace = keys.remove("workspace");
        let is_freed =
            workspace.as_ref().is_some_and(|it| it.get_ref().as_str() == Some("until_success"));
        let has_workspace = is_freed
            || workspace.is_some_and(|it| {
                it.get_ref().as_bool().unwrap_or_else(|| {
                    errors.push(KeyError::new(
                        &it.span(),
                        &format!("{path}.workspace: expected true, false or \"until_success\""),
                    ));
                    false
                })
            });
        let action = run_keys(name, &path, value, errors);
        let (mut steps, mut places) = (Vec::new(), Places::new());
        for_each(tables, &format!("{path}.steps"), errors, |step, mut value, errors| {
            if let Some(defaults) = &defaults
                && has_own_command(value.get_ref())
            {
                copy_missing(value.get_mut(), defaults);
            }
            let keys = value.get_ref().as_table().into_iter().flatten();
            let keys = keys.map(|(key, _)| (key.get_ref().to_string(), key.span()));
            places.insert(
                step.get_ref().clone(),
                keys.chain([(String::new(), step.span())]).collect(),
            );
            steps.extend(
                self.step(name.get_ref(), step, value, errors).map(|it| (step.span().start, it)),
            );
        });
        // The graph is incomplete if a step is invalid.
        let action = action.filter(|_| errors.len() == before)?;
        steps.sort_by_key(|(start, _)| *start);
        let workflow = Workflow::new(steps.into_iter().map(|(_, step)| step).collect());
        let problems = match &workflow {
            Ok(workflow) => self.unfilled_placeholders(&action, workflow),
            Err(error) => vec![error.clone()],
        };
        for StepError { step, key, problem } in problems {
            let place = places.get(&step).and_then(|keys| keys.get(&key).or_else(|| keys.get("")));
            let keys = ["steps", &step, if key == "steps" { "" } else { &key }].join(".");
            let what = format!("{path}.{}: {problem}", keys.trim_end_matches('.').escape_debug());
            errors.push(KeyError::new(place.unwrap_or(&name.span()), &what));
        }
        Some(Action {
            workflow: Some(Arc::new(
                workflow.ok()?.with_workspace(has_workspace).freeing_workspace(is_freed),
            )),
            ..action
        })
    }

    /// Checks the `defaults` of a workflow. Their values are validated with each step that takes them.
    fn step_defaults<'a>(
        &mut self,
        path: &str,
        value: Spanned<DeValue<'a>>,
        steps: &Spanned<DeValue<'_>>,
        errors: &mut Vec<KeyError>,
    ) -> Option<DeTable<'a>> {
        let steps = steps.get_ref().as_table().into_iter().flat_map(|all| all.values());
        let copies: u64 = steps.map(|step| u64::from(has_own_command(step.get_ref()))).sum();
        self.inherited_bytes += copies * memory_to_keep(value.get_ref());
        let mut keys =
            StepTable::KEYS.iter().chain(&["shell", "command", "max_running", "application"]);
        let (place, misplaced) =
            (value.span(), keys.find(|key| value.get_ref().get(**key).is_some()));
        let problem = if let Some(key) = misplaced {
            format!("`{key}` cannot have a default; set it on each step")
        } else if copies == 0 {
            "they apply only to steps with their own command, and this workflow has none".to_owned()
        } else if self.inherited_bytes > INHERITED_BYTES_MAX {
            "they are too large to copy to every step; move long values to a file".to_owned()
        } else if let DeValue::Table(defaults) = value.into_inner() {
            return Some(defaults);
        } else {
            "expected a table like { retries = 3 }".to_owned()
        };
        errors.push(KeyError::new(&place, &format!("{path}.defaults: {problem}")));
        None
    }

    fn step(
        &mut self,
        workflow: &str,
        name: &Spanned<String>,
        mut value: Spanned<DeValue<'_>>,
        errors: &mut Vec<KeyError>,
    ) -> Option<Step> {
        let key = format!("{workflow}.steps.{}", name.get_ref().escape_debug());
        let path = format!("actions.{key}");
        let has = |key: &str| value.get_ref().get(key).is_some();
        let (has_command, is_fan_out) = (has_own_command(value.get_ref()), has("for_each"));
        if [has_command, has("action"), has("approval"), has("wait_for")]
            .into_iter()
            .filter(|has| *has)
            .count()
            != 1
        {
            let what = format!(
                "{path}: a step is a table with exactly one of: its own command (`shell`, `command` or \
                 `container`), `action`, `approval`, or `wait_for`"
            );
            errors.push(KeyError::new(&name.span(), &what));
            return None;
        }
        if let Some(list) = value.get_ref().get("for_each").filter(|it| it.get_ref().is_array()) {
            let what = format!(
                "{path}.for_each: write the list as JSON in a string, like '[\"a\", \"b\"]'"
            );
            errors.push(KeyError::new(&list.span(), &what));
            return None;
        }
        if has_command {
            let keys = [StepTable::KEYS, if is_fan_out { &["max_running"] } else { &[] }].concat();
            let empty = Spanned::new(value.span(), DeValue::Table(DeTable::new()));
            let shared = split_off(&mut value, &keys).unwrap_or(empty);
            let own = Spanned::new(name.span(), Step::own_action(workflow, name.get_ref()));
            self.own_command(&own, &key, value, is_fan_out, errors);
            value = shared;
        }
        let raw = table::<StepTable>(&path, value, errors)?.value;
        let mut more = Errors::new(path);
        let step = raw.into_step(workflow, name.get_ref(), &mut more);
        errors.append(&mut more.all);
        Some(step)
    }

    /// Records a step's own command as the action `name`. `key` is the step's path below `actions`.
    fn own_command(
        &mut self,
        name: &Spanned<String>,
        key: &str,
        mut value: Spanned<DeValue<'_>>,
        has_item: bool,
        errors: &mut Vec<KeyError>,
    ) {
        let (path, before) = (format!("actions.{key}"), errors.len());
        for (key, why) in NOT_FOR_STEPS {
            if let DeValue::Table(keys) = value.get_mut()
                && let Some((key, _)) = keys.remove_entry(key)
            {
                errors.push(KeyError::new(&key.span(), &format!("{path}.{key}: {why}")));
            }
        }
        let rules = split_off(&mut value, ACTION_RULE_KEYS);
        // A clash of names is reported when all sources are read.
        if let Some(action) = definition::action(name, key, value, &self.defaults, has_item, errors)
        {
            self.actions.insert(name.get_ref().into(), (action, (self.number, name.span())));
        }
        if let Some(rules) = rules {
            self.action_rules(name, &path, rules, errors);
        }
        let step_keys = "\"after\", \"when\", \"may_fail\", \"skip_exit_codes\", \"for_each\"";
        for error in errors.iter_mut().skip(before) {
            error.message = error.message.replacen("\"schedules\", \"steps\"", step_keys, 1);
        }
    }

    /// Returns the placeholders that no run could fill, because they are misspelled or in the wrong place.
    fn unfilled_placeholders(&self, action: &Action, workflow: &Workflow) -> Vec<StepError> {
        let is_declared = |name: &str| action.declarations.parameters.contains_key(name);
        let mut problems = Vec::new();
        for step in workflow.steps() {
            let mut report = |key: &str, problem: String| {
                problems.push(StepError { step: step.name.clone(), key: key.to_owned(), problem });
            };
            let items = step.for_each.iter().map(|for_each| ("for_each", &for_each.items));
            for (key, template) in
                items.chain(step.parameters.values().map(|it| ("parameters", it)))
            {
                for name in template.parameters().filter(|name| !is_declared(name)) {
                    report(
                        key,
                        format!(
                            "the workflow has no parameter \"{name}\": declare it with `parameters.{name} = {{}}`, or \
                         write {{{{{name}}}}} for the literal text"
                        ),
                    );
                }
            }
            let own = self.actions.get(&step.action).filter(|_| step.kind == StepKind::Command);
            let Some((own, _)) = own else { continue };
            for name in own.command.parameters() {
                if !is_declared(name) && !step.parameters.contains_key(name) {
                    report(
                        "command",
                        format!(
                            "{{param:{name}}} cannot be filled: add \"{name}\" to the `parameters` of the step or its \
                         workflow"
                        ),
                    );
                }
            }
            let script = own.command.as_script().map(|(_, script)| ("shell", script));
            for (key, text) in
                script.into_iter().chain(own.environment.values().map(|it| ("environment", &**it)))
            {
                if let Some(name) = result_in(text, workflow) {
                    report(
                        key,
                        format!(
                            "a result is passed only as a parameter: add `parameters = {{ input = \"{{result:{name}}}\" }}` \
                         and read $STINT_PARAM_INPUT"
                        ),
                    );
                }
            }
        }
        problems
    }

    /// Reports each `[actions.NAME]` table whose name belongs to the command of a step.
    pub(super) fn check_step_names(&mut self) {
        for (name, (source, place)) in &self.tables {
            let Some((workflow, step)) = name.rsplit_once('.') else { continue };
            if self.actions.get(workflow).is_some_and(|(action, _)| action.owns(name)) {
                let what = format!(
                    "actions.{name:?}: the step \"{step}\" of the workflow \"{workflow}\" has this name; rename one \
                     of them"
                );
                self.errors.push((*source, KeyError::new(place, &what)));
            }
        }
    }
}

fn has_own_command(step: &DeValue<'_>) -> bool {
    COMMAND_KEYS.into_iter().any(|key| step.get(key).is_some())
}

/// Gives a table the defaults that it does not set. `environment` is merged by variable.
pub(super) fn copy_missing<'a>(table: &mut DeValue<'a>, defaults: &DeTable<'a>) {
    let DeValue::Table(keys) = table else { return };
    let skipped: &[&str] = if keys.contains_key("shell") {
        &["command"]
    } else if keys.contains_key("command") || !defaults.contains_key("shell") {
        &["shell", "interpreter"]
    } else {
        &[]
    };
    for (key, default) in defaults.iter().filter(|(key, _)| !skipped.contains(&&**key.get_ref())) {
        let own = keys.entry(key.clone()).or_insert_with(|| default.clone());
        if let (DeValue::Table(own), DeValue::Table(variables)) = (own.get_mut(), default.get_ref())
            && key.get_ref() == "environment"
        {
            for (name, value) in variables {
                own.entry(name.clone()).or_insert_with(|| value.clone());
            }
        }
    }
}

/// Reads the keys that apply to a whole run, and rejects all others.
fn run_keys(
    name: &Spanned<String>,
    path: &str,
    mut value: Spanned<DeValue<'_>>,
    errors: &mut Vec<KeyError>,
) -> Option<Action> {
    let empty = Spanned::new(value.span(), DeValue::Table(DeTable::new()));
    let own = split_off(&mut value, WORKFLOW_KEYS).unwrap_or(empty);
    for key in value.get_ref().as_table().into_iter().flat_map(|keys| keys.keys()) {
        let of_runs =
            [WORKFLOW_KEYS, ACTION_RULE_KEYS, &["defaults", "workspace", "schedules"]].concat();
        let of_steps = ["retries", "backoff", "environment", "working_dir"];
        let fix = match (closest(key.get_ref(), &of_runs), closest(key.get_ref(), &of_steps)) {
            (Some(meant), _) => format!(" (did you mean {meant:?}?)"),
            (None, Some(meant)) if *key.get_ref() != meant => {
                format!(" (did you mean {meant:?}?); set it on a step")
            }
            (None, _) => "; set it on a step".to_owned(),
        };
        let what = format!(
            "{path}: a workflow cannot have the key {:?}{fix}. A workflow accepts {}, defaults, \
             workspace, schedules, limits and alarms",
            key.get_ref(),
            WORKFLOW_KEYS.join(", ")
        );
        errors.push(KeyError::new(&key.span(), &what));
    }
    let raw = table::<Raw>(path, own, errors)?.value;
    let action = without_command(name.get_ref(), raw).map_err(|more| errors.extend(more)).ok()?;
    definition::check(name, path, &action, errors);
    Some(action)
}

/// Returns a step whose result `text` refers to. `${result:...}` is shell syntax.
fn result_in<'a>(text: &'a str, workflow: &Workflow) -> Option<&'a str> {
    text.match_indices("{result:").find_map(|(start, prefix)| {
        let (before, rest) = text.split_at(start);
        let name = rest.strip_prefix(prefix)?.split(['.', '|', '}']).next()?;
        (!before.ends_with('$') && workflow.position(name).is_some()).then_some(name)
    })
}

/// Returns a key of the schedule that needs a process, which a run does not have.
pub(super) fn unsupported_key(schedule: &Schedule) -> Option<&'static str> {
    let keys = [
        ("retries", schedule.options.retries.is_some_and(|count| count > 0)),
        ("capacity", schedule.options.capacity_map.is_some()),
        ("everywhere", schedule.policy.everywhere),
    ];
    keys.into_iter().find_map(|(key, is_set)| is_set.then_some(key))
}
