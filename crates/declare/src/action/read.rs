//! Validates an action's table and converts it to an [`Action`]. All errors are reported together.

use std::collections::BTreeMap;
use std::mem;
use std::ops::RangeInclusive;
use std::time::Duration;

use stint_core::{ActionOffer, DISCONNECT_TIMEOUT_MAX, Declaration, Declarations, limits};
use toml::Spanned;

use super::raw::{Parameter, Raw};
use super::{Action, SHELL, WORKSPACE, check_backoff, parameters};
use crate::CommandLine;
use crate::error::{Errors, KeyError};
use crate::limits::REUSE_MAX;
use crate::names::{check_capacity, check_label, is_name};
use crate::schema::{Strings, Table as _};

/// Validates the table of the action `name`. A relative `working_dir` is left unresolved.
///
/// # Errors
/// Returns all errors, in the order in which they were found.
pub(crate) fn action(name: &str, mut raw: Spanned<Raw>) -> Result<Action, Vec<KeyError>> {
    super::shebang::follow(&format!("actions.{name}"), raw.get_mut())
        .map_err(|error| vec![error])?;
    stored(name, raw)
}

/// Validates the table of an action in a worker's own configuration.
///
/// # Errors
/// Returns all problems, including a placeholder that would not be filled in.
pub fn configured_action(name: &str, mut raw: Spanned<Raw>) -> Result<Action, Vec<KeyError>> {
    let mut errors = Vec::new();
    super::literal::unescape_placeholders(
        &format!("actions.{name}"),
        raw.get_mut(),
        false,
        &mut errors,
    );
    if let Some(trigger) = &raw.get_ref().trigger {
        let what =
            format!("actions.{name}.trigger: only an action in a jobs file can have a trigger");
        errors.push(KeyError::new(&trigger.span(), &what));
    }
    if errors.is_empty() { action(name, raw) } else { Err(errors) }
}

/// Validates a definition that the cluster has stored. Its `#!` line was followed before that, or never.
pub(super) fn stored(name: &str, raw: Spanned<Raw>) -> Result<Action, Vec<KeyError>> {
    let mut errors = Errors::new(format!("actions.{name}"));
    let command = command(&mut errors, &raw);
    validate(errors, command, raw.into_inner())
}

/// Validates the table of a workflow, without its steps.
pub(crate) fn without_command(name: &str, raw: Raw) -> Result<Action, Vec<KeyError>> {
    validate(Errors::new(format!("actions.{name}")), Some(CommandLine::image_default()), raw)
}

fn validate(
    mut errors: Errors,
    command: Option<CommandLine>,
    mut raw: Raw,
) -> Result<Action, Vec<KeyError>> {
    check_tags(&mut errors, &raw);
    check_application(&mut errors, command.as_ref(), &raw);
    check_values(&mut errors, &raw);
    check_confinement(&mut errors, &raw);
    check_reuse(&mut errors, command.as_ref(), &raw);
    check_preload(&mut errors, command.as_ref(), &raw);
    check_concurrency(&mut errors, command.as_ref(), &raw);
    check_container(&mut errors, &raw);
    check_leave_background(&mut errors, &raw);
    if let Some(timeout) = &raw.disconnect_timeout
        && timeout.get_ref().span() > DISCONNECT_TIMEOUT_MAX
    {
        errors.report(timeout, "disconnect_timeout", "too long: the maximum is 7d");
    }
    check_backoff(&mut errors, raw.backoff.as_ref());
    check_submits(&mut errors, &raw);
    if let Some(codes) = &raw.no_retry_exit_codes {
        for code in codes.get_ref() {
            errors.check_range(
                "no_retry_exit_codes",
                Some(&Spanned::new(codes.span(), *code)),
                1..=255,
            );
        }
    }
    check_environment(&mut errors, &raw.environment);
    check_environment_files(&mut errors, &raw);
    errors.check_range("retries", raw.retries.as_ref(), 0..=limits::RETRIES_MAX);
    check_capacity(&mut errors, raw.capacity.as_ref());
    let parameters = declarations(&mut errors, command.as_ref(), mem::take(&mut raw.parameters));
    let Some(command) = command.filter(|_| errors.all.is_empty()) else { return Err(errors.all) };
    let placement = raw.take_placement();
    let mut action = raw.read(Action { placement, ..Action::new(command) });
    action.declarations.parameters = parameters;
    action.defaults.retries.take_if(|count| *count == 0);
    if action.traits.concurrency == 1 {
        action.traits.concurrency = 0;
    }
    Ok(action)
}

/// Builds the command line from `command` or `shell`.
fn command(errors: &mut Errors, raw: &Spanned<Raw>) -> Option<CommandLine> {
    let Raw { command, shell, interpreter, container, .. } = raw.get_ref();
    if let (Some(interpreter), None) = (interpreter, shell) {
        let what = format!("{}.interpreter: this key requires a script in `shell`", errors.path);
        errors.all.push(KeyError::missing(&interpreter.span(), &what));
        return None;
    }
    match (command, shell) {
        (Some(command), None) => CommandLine::parse(command.get_ref())
            .map_err(|error| errors.report(command, "command", &error.to_string()))
            .ok(),
        (None, Some(script)) => {
            let shell = interpreter.as_ref().map_or(SHELL, |path| path.get_ref());
            CommandLine::script(shell, script.get_ref())
                .map_err(|error| errors.report(script, "shell", &error.to_string()))
                .ok()
        }
        (Some(_), Some(script)) => {
            let what = "`command` is also set; use only one of them";
            errors.report(script, "shell", what);
            None
        }
        (None, None) if container.is_some() => Some(CommandLine::image_default()),
        (None, None) => {
            let what = format!(
                "{}: missing key \"command\" or \"shell\": set one of them to say what the action runs",
                errors.path
            );
            errors.all.push(KeyError::missing(&raw.span(), &what));
            None
        }
    }
}

/// Validates `reuse`, which conflicts with per-job settings that are fixed when the process starts.
fn check_reuse(errors: &mut Errors, command: Option<&CommandLine>, raw: &Raw) {
    let Some(reuse) = raw.reuse.as_ref().filter(|jobs| *jobs.get_ref() > 0) else { return };
    check_shared_start(errors, reuse, "reuse", command, raw);
    if raw.cpu_time.is_some() {
        let what = "cannot be combined with `cpu_time`, which would count all jobs of a process together: use `deadline` instead";
        errors.report(reuse, "reuse", what);
    }
    errors.check_range("reuse", Some(reuse), 0..=REUSE_MAX);
}

fn check_preload(errors: &mut Errors, command: Option<&CommandLine>, raw: &Raw) {
    if let Some(preload) = raw.preload.as_ref().filter(|preload| *preload.get_ref()) {
        check_shared_start(errors, preload, "preload", command, raw);
    }
}

/// Validates `concurrency`, which conflicts with the settings that need a process for each job.
fn check_concurrency(errors: &mut Errors, command: Option<&CommandLine>, raw: &Raw) {
    errors.check_range("concurrency", raw.concurrency.as_ref(), 1..=limits::CONCURRENCY_MAX);
    let Some(jobs) = raw.concurrency.as_ref().filter(|jobs| *jobs.get_ref() > 1) else { return };
    check_shared_start(errors, jobs, "concurrency", command, raw);
    let is_on = |key: &Option<Spanned<bool>>| key.as_ref().is_some_and(|it| *it.get_ref());
    let timeout = raw.disconnect_timeout.as_ref().map_or(0, |it| it.get_ref().span().as_ms());
    for (key, is_set) in [
        ("cpu_time", raw.cpu_time.is_some()),
        ("disconnect_timeout", timeout > 0),
        ("leave_background", is_on(&raw.leave_background)),
        ("preload", is_on(&raw.preload)),
        ("wait_for_background", raw.wait_for_background == Some(true)),
    ] {
        if is_set {
            let what = format!(
                "cannot be combined with `{key}`, which needs a process for each job: remove one of them"
            );
            errors.report(jobs, "concurrency", &what);
        }
    }
}

fn check_application(errors: &mut Errors, command: Option<&CommandLine>, raw: &Raw) {
    let Some(name) = &raw.application else {
        for (key, place) in [
            ("code_revision", raw.code_revision.as_ref().map(Spanned::span)),
            ("code_needs", raw.code_needs.as_ref().map(Spanned::span)),
            ("describe", raw.describe.as_ref().map(Spanned::span)),
            ("submits_application", raw.submits_application.as_ref().map(Spanned::span)),
        ] {
            if let Some(place) = place {
                errors.report(&Spanned::new(place, ()), key, "this key requires `application`");
            }
        }
        return;
    };
    if let Err(why) = check_label(name.get_ref()) {
        errors.report(name, "application", &why);
    }
    if let Some(revision) = &raw.code_revision {
        errors.all.extend(is_name("revision", revision.get_ref(), &revision.span()).err());
    }
    if let Some(describe) = raw.describe.as_ref().filter(|it| *it.get_ref()) {
        check_shared_start(errors, describe, "describe", command, raw);
        if raw.working_dir.as_ref().is_some_and(|dir| dir.get_ref().starts_with(WORKSPACE)) {
            errors.report(describe, "describe", "needs a `working_dir` outside the workspace");
        }
    }
}

/// Validates the keys that only the description of a worker's code can confirm.
fn check_values(errors: &mut Errors, raw: &Raw) {
    let version = raw.code_version.as_ref();
    errors.check_range("code_version", version, 1..=limits::CODE_VERSION_MAX);
    match (&raw.code_reads_from, version) {
        (Some(from), None) => {
            errors.report(from, "code_reads_from", "this key requires `code_version`");
        }
        (from, _) => errors.check_range(
            "code_reads_from",
            from.as_ref(),
            1..=version.map_or(1, |it| *it.get_ref()),
        ),
    }
    if raw.describe.as_ref().is_none_or(|it| !it.get_ref()) {
        let what = "this key requires `describe`";
        if let Some(version) = version {
            errors.report(version, "code_version", what);
        }
        if let Some(large) = raw.large_values.as_ref().filter(|it| *it.get_ref()) {
            errors.report(large, "large_values", what);
        }
    }
}

/// Rejects the settings that need a new start of the command for each job.
fn check_shared_start<T>(
    errors: &mut Errors,
    value: &Spanned<T>,
    key: &str,
    command: Option<&CommandLine>,
    raw: &Raw,
) {
    if raw.container.is_some() {
        let what = "cannot be combined with `container`, because each job gets its own container";
        errors.report(value, key, what);
    }
    if let Some(name) = command.and_then(|command| command.parameters().next()) {
        let what = format!(
            "the command uses {{param:{name}}}, which would keep the first job's value: read parameters \
             from the STINT_PARAM_ variables instead"
        );
        errors.report(value, key, &what);
    }
}

/// Validates `container`, and rejects keys that a container engine cannot apply.
fn check_container(errors: &mut Errors, raw: &Raw) {
    let Some(container) = &raw.container else { return };
    for (key, is_set) in [
        ("umask", raw.umask.is_some()),
        ("nice", raw.nice.is_some()),
        ("environment_file", raw.environment_file.is_some()),
        ("private_pids", raw.private_pids.is_some()),
        ("wait_for_background", raw.wait_for_background == Some(true)),
    ] {
        if is_set {
            errors.report(container, key, "not supported in a container: remove it");
        }
    }
    if let (Some(group), None) = (&raw.group, &raw.user) {
        errors.report(group, "group", "in a container, this also requires `user`");
    }
    if let Some(dir) = raw
        .working_dir
        .as_ref()
        .filter(|dir| !dir.get_ref().is_absolute() && !dir.get_ref().starts_with(WORKSPACE))
    {
        errors.report(dir, "working_dir", "must be an absolute path inside the container");
    }
}

fn check_leave_background(errors: &mut Errors, raw: &Raw) {
    let Some(leave) = raw.leave_background.as_ref().filter(|leave| *leave.get_ref()) else {
        return;
    };
    for (key, is_set) in [
        ("container", raw.container.is_some()),
        ("preload", raw.preload.as_ref().is_some_and(|preload| *preload.get_ref())),
        ("reuse", raw.reuse.as_ref().is_some_and(|jobs| *jobs.get_ref() > 0)),
        ("wait_for_background", raw.wait_for_background == Some(true)),
    ] {
        if is_set {
            let what = format!("cannot be combined with `{key}`: remove one of them");
            errors.report(leave, "leave_background", &what);
        }
    }
}

fn check_tags(errors: &mut Errors, raw: &Raw) {
    let Some(tags) = &raw.tags else { return };
    let (count, most) = (tags.get_ref().len(), ActionOffer::TAGS_MAX);
    if count > most {
        errors.report(tags, "tags", &format!("there are {count} tags; the limit is {most}"));
    }
    for tag in tags.get_ref().iter().take(most) {
        if let Err(why) = check_label(tag) {
            errors.report(tags, "tags", &format!("{tag:?}: {why}"));
        }
    }
}

fn check_submits(errors: &mut Errors, raw: &Raw) {
    let Some(submits) = &raw.submits else { return };
    let count = submits.get_ref().len();
    // The application takes one entry.
    let most = limits::SUBMITS_MAX - usize::from(raw.application.is_some());
    if count > most {
        errors.report(submits, "submits", &format!("has {count} actions; the limit is {most}"));
    }
    let most = limits::NAME_BYTES_MAX;
    if submits
        .get_ref()
        .iter()
        .any(|name| name.is_empty() || name.len() > most || name.contains('*'))
    {
        let what = format!(
            "expected the names of actions, each of 1 to {most} bytes and without wildcards"
        );
        errors.report(submits, "submits", &what);
    }
}

fn check_environment(errors: &mut Errors, raw: &Strings) {
    for variable in raw.keys() {
        // `STINT_CA` is allowed because a process that submits children may need the CA of the replicas'
        // certificates.
        if variable.get_ref().starts_with("STINT_") && variable.get_ref() != "STINT_CA" {
            let what = format!(
                "{} cannot be set: names that start with STINT_ are reserved for the worker",
                variable.get_ref()
            );
            errors.report(variable, "environment", &what);
        }
    }
}

fn check_environment_files(errors: &mut Errors, raw: &Raw) {
    let is_absolute = |path: &String| path.starts_with('/') || path.starts_with("-/");
    if let Some(files) =
        raw.environment_file.as_ref().filter(|it| !it.get_ref().0.iter().all(is_absolute))
    {
        errors.report(
            files,
            "environment_file",
            "must be an absolute path, after a - if the file is optional",
        );
    }
}

fn check_confinement(errors: &mut Errors, raw: &Raw) {
    for (key, name) in [("user", &raw.user), ("group", &raw.group)] {
        if let Some(name) = name.as_ref().filter(|name| name.get_ref().is_empty()) {
            errors.report(
                name,
                key,
                "must not be empty: use a name or a numeric id, or remove the key",
            );
        }
    }
    if let Some(size) = raw.memory.as_ref().filter(|size| size.get_ref().0 < MEMORY_MIN) {
        errors.report(size, "memory", "must be at least 1MiB");
    }
    if let Some(time) = raw.cpu_time.as_ref().filter(|t| t.get_ref().0 < CPU_TIME_MIN) {
        errors.report(time, "cpu_time", "must be at least 1s");
    }
    errors.check_range("nice", raw.nice.as_ref(), -20..=19);
    errors.check_range("pids", raw.pids.as_ref(), 1..=PIDS_MAX);
    errors.check_range("open_files", raw.open_files.as_ref(), FILES);
}

/// The smallest memory limit. No process starts with less, so a smaller value probably has the wrong unit.
const MEMORY_MIN: u64 = 1 << 20;

/// The smallest CPU time limit, because the kernel counts whole seconds.
const CPU_TIME_MIN: Duration = Duration::from_secs(1);

/// The number of process ids that Linux supports.
const PIDS_MAX: u64 = 4_194_304;

/// The range of `open_files`. The standard streams need three, and loading a program needs a few more.
const FILES: RangeInclusive<u64> = 8..=1_048_576;

fn declarations(
    errors: &mut Errors,
    command: Option<&CommandLine>,
    raw: BTreeMap<Spanned<String>, Parameter>,
) -> BTreeMap<String, Declaration> {
    let mut declared = BTreeMap::new();
    for (name, parameter) in raw {
        errors.all.extend(is_name("parameter", name.get_ref(), &name.span()).err());
        let required = parameter.required;
        let mut declaration = parameter.read(Declaration::default());
        let mut in_command = command.into_iter().flat_map(CommandLine::parameters);
        let is_in_command = in_command.any(|one| one == name.get_ref());
        let key = format!("parameters.{}", name.get_ref());
        if is_in_command && required == Some(false) && declaration.default.is_none() {
            let what = "the command uses this parameter, so it is required unless it has a default";
            errors.report(&name, &key, what);
            continue;
        }
        declaration.is_required =
            required.unwrap_or(is_in_command && declaration.default.is_none());
        // The command line already implies this declaration.
        if is_in_command
            && declaration == (Declaration { is_required: true, ..Declaration::default() })
        {
            continue;
        }
        // Check each parameter separately, so that an error points to its position.
        let alone = Declarations {
            parameters: [(name.get_ref().clone(), declaration.clone())].into(),
            is_closed: false,
        };
        if let Err(what) = parameters::check(&alone) {
            errors.report(&name, &key, &what);
        }
        declared.insert(name.into_inner(), declaration);
    }
    declared
}
