//! Validates an action's table and converts it to an [`Action`]. All errors are reported together.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::ops::RangeInclusive;
use std::time::Duration;

use stint_core::{
    ActionTraits, Backoff, DISCONNECT_TIMEOUT_MAX, Declaration, Declarations, JobOptions,
    Placement, Span, limits,
};
use toml::Spanned;

use super::raw::{self, Raw};
use super::{Action, OutputLimits, SHELL};
use crate::command_line::CommandLine;
use crate::confinement::Confinement;
use crate::container::Container;
use crate::error::KeyError;
use crate::limits::REUSE_MAX;
use crate::names::{capacity, is_name};
use crate::parameters;

/// Collects the errors in one action's table.
struct Reader<'a> {
    name: &'a str,
    errors: Vec<KeyError>,
}

impl Reader<'_> {
    fn report<T>(&mut self, value: &Spanned<T>, key: &str, what: &str) {
        let message = format!("actions.{}.{key}: {what}", self.name);
        self.errors.push(KeyError::new(&value.span(), &message));
    }

    /// Returns the key's value if it is within `range`, and records an error otherwise.
    fn in_range<T: PartialOrd + Display + Copy>(
        &mut self,
        key: &str,
        value: Option<&Spanned<T>>,
        range: RangeInclusive<T>,
    ) -> Option<T> {
        let value = value?;
        let found = *value.get_ref();
        if range.contains(&found) {
            return Some(found);
        }
        let (least, most) = (range.start(), range.end());
        self.report(value, key, &format!("{found} is out of range: expected {least} to {most}"));
        None
    }

    /// Returns the value, or records the error.
    fn or_report<T>(&mut self, read: Result<T, KeyError>) -> Option<T> {
        read.map_err(|err| self.errors.push(err)).ok()
    }
}

/// Validates the table of the action `name`. A relative `working_dir` is left unresolved.
///
/// # Errors
/// Returns all errors, in the order in which they were found.
pub fn action(name: &str, raw: Spanned<Raw>) -> Result<Action, Vec<KeyError>> {
    let mut reader = Reader { name, errors: Vec::new() };
    let command = command(&mut reader, &raw);
    let raw = raw.into_inner();
    let confinement = confinement(&mut reader, &raw);
    let reuse = reuse(&mut reader, command.as_ref(), &raw);
    let container = container(&mut reader, &raw);
    let disconnect_timeout = disconnect_timeout(&mut reader, &raw);
    let backoff =
        raw.backoff.map(|raw| backoff(*raw.get_ref(), |what| reader.report(&raw, "backoff", what)));
    let environment = environment(&mut reader, raw.environment);
    let retries = reader.in_range("retries", raw.retries.as_ref(), 0..=limits::RETRIES_MAX);
    let capacity_map = raw
        .capacity
        .map(|given| reader.or_report(capacity(&format!("actions.{name}.capacity"), given)));
    let parameters = parameters(&mut reader, command.as_ref(), raw.parameters);
    let Some(command) = command.filter(|_| reader.errors.is_empty()) else {
        return Err(reader.errors);
    };
    let default = OutputLimits::default();
    Ok(Action {
        description: raw.description.unwrap_or_default(),
        command,
        working_dir: raw.working_dir.map(Spanned::into_inner),
        environment,
        defaults: JobOptions {
            deadline: raw.deadline.map(|deadline| deadline.into_inner().0),
            stop_timeout: raw.stop_timeout.map(|timeout| timeout.into_inner().0),
            retries: retries.filter(|count| *count > 0),
            capacity_map: capacity_map.flatten(),
        },
        declarations: Declarations { parameters, is_closed: raw.only_declared },
        traits: ActionTraits {
            on_worker_loss: raw.on_worker_loss.into(),
            has_children: raw.children,
            disconnect_timeout,
            backoff: backoff.unwrap_or(Backoff::DEFAULT),
        },
        output: OutputLimits {
            line_bytes_max: raw.line_bytes_max.map_or(default.line_bytes_max, |bytes| {
                usize::try_from(bytes.into_inner()).unwrap_or(usize::MAX)
            }),
            lines_max: raw.lines_max.map_or(default.lines_max, Spanned::into_inner),
            bytes_max: raw.output_bytes_max.map_or(default.bytes_max, Spanned::into_inner),
        },
        merges_stderr: raw.merge_stderr,
        waits_for_background: raw.wait_for_background.unwrap_or(false),
        confinement,
        placement: Placement::of(
            raw.selector.and_then(|choice| choice.0),
            raw.prefer.and_then(|choice| choice.0),
        ),
        reuse,
        container,
    })
}

/// Builds the command line from `command` or `shell`.
fn command(reader: &mut Reader<'_>, raw: &Spanned<Raw>) -> Option<CommandLine> {
    let Raw { command, shell, interpreter, container, .. } = raw.get_ref();
    if let (Some(interpreter), None) = (interpreter, shell) {
        let what =
            format!("actions.{}.interpreter: this key requires a script in `shell`", reader.name);
        reader.errors.push(KeyError::missing(&interpreter.span(), &what));
        return None;
    }
    match (command, shell) {
        (Some(command), None) => CommandLine::parse(command.get_ref())
            .map_err(|error| reader.report(command, "command", &error.to_string()))
            .ok(),
        (None, Some(script)) => {
            let shell = interpreter.as_ref().map_or(SHELL, |path| path.get_ref());
            CommandLine::script(shell, script.get_ref())
                .map_err(|error| reader.report(script, "shell", &error.to_string()))
                .ok()
        }
        (Some(_), Some(script)) => {
            let what = "`command` is also set; use only one of them";
            reader.report(script, "shell", what);
            None
        }
        (None, None) if container.is_some() => Some(CommandLine::image_default()),
        (None, None) => {
            let what = format!(
                "actions.{}: missing key \"command\" or \"shell\": set one of them to say what the action runs",
                reader.name
            );
            reader.errors.push(KeyError::missing(&raw.span(), &what));
            None
        }
    }
}

/// Validates `reuse`, which conflicts with per-job settings that are fixed when the process starts.
fn reuse(reader: &mut Reader<'_>, command: Option<&CommandLine>, raw: &Raw) -> u32 {
    let Some(reuse) = raw.reuse.as_ref().filter(|jobs| *jobs.get_ref() > 0) else { return 0 };
    if raw.container.is_some() {
        reader.report(
            reuse,
            "reuse",
            "cannot be combined with `container`, because each job gets its own container",
        );
    }
    if raw.cpu_time.is_some() {
        let what = "cannot be combined with `cpu_time`, which would count all jobs of a process together: use `deadline` instead";
        reader.report(reuse, "reuse", what);
    }
    if let Some(name) = command.and_then(|command| command.parameters().next()) {
        let what = format!(
            "the command uses {{param:{name}}}, which would keep the first job's value: read parameters \
             from the STINT_PARAM_ variables instead"
        );
        reader.report(reuse, "reuse", &what);
    }
    reader.in_range("reuse", Some(reuse), 0..=REUSE_MAX).unwrap_or(0)
}

fn disconnect_timeout(reader: &mut Reader<'_>, raw: &Raw) -> Option<Span> {
    let raw = raw.disconnect_timeout.as_ref()?;
    let timeout = span(raw.get_ref().0);
    if timeout > DISCONNECT_TIMEOUT_MAX {
        reader.report(raw, "disconnect_timeout", "too long: the maximum is 7d");
    }
    Some(timeout)
}

/// Validates `container`, and rejects keys that a container engine cannot apply.
fn container(reader: &mut Reader<'_>, raw: &Raw) -> Option<Container> {
    let container = raw.container.as_ref()?;
    for (key, is_set) in [
        ("umask", raw.umask.is_some()),
        ("nice", raw.nice.is_some()),
        ("private_pids", raw.private_pids.is_some()),
        ("wait_for_background", raw.wait_for_background == Some(true)),
    ] {
        if is_set {
            reader.report(container, key, "not supported in a container: remove it");
        }
    }
    if let (Some(group), None) = (&raw.group, &raw.user) {
        reader.report(group, "group", "in a container, this also requires `user`");
    }
    if let Some(dir) = raw.working_dir.as_ref().filter(|dir| !dir.get_ref().is_absolute()) {
        reader.report(dir, "working_dir", "must be an absolute path inside the container");
    }
    Some(container.get_ref().clone())
}

fn environment(
    reader: &mut Reader<'_>,
    raw: BTreeMap<Spanned<String>, Spanned<String>>,
) -> BTreeMap<String, String> {
    let mut environment = BTreeMap::new();
    for (variable, value) in raw {
        // `STINT_CA` is allowed because a process that submits children may need the CA of the replicas'
        // certificates.
        if variable.get_ref().starts_with("STINT_") && variable.get_ref() != "STINT_CA" {
            let what = format!(
                "{} cannot be set: names that start with STINT_ are reserved for the worker",
                variable.get_ref()
            );
            reader.report(&variable, "environment", &what);
        }
        environment.insert(variable.into_inner(), value.into_inner());
    }
    environment
}

fn confinement(reader: &mut Reader<'_>, raw: &Raw) -> Confinement {
    for (key, name) in [("user", &raw.user), ("group", &raw.group)] {
        if let Some(name) = name.as_ref().filter(|name| name.get_ref().is_empty()) {
            reader.report(
                name,
                key,
                "must not be empty: use a name or a numeric id, or remove the key",
            );
        }
    }
    if let Some(size) = raw.memory.as_ref().filter(|size| size.get_ref().0 < MEMORY_MIN) {
        reader.report(size, "memory", "must be at least 1MiB");
    }
    if let Some(time) = raw.cpu_time.as_ref().filter(|t| t.get_ref().0 < CPU_TIME_MIN) {
        reader.report(time, "cpu_time", "must be at least 1s");
    }
    let text = |name: &Option<Spanned<String>>| name.as_ref().map(|name| name.get_ref().clone());
    Confinement {
        user: text(&raw.user),
        group: text(&raw.group),
        umask: raw.umask.as_ref().map(|umask| umask.get_ref().0),
        nice: reader.in_range("nice", raw.nice.as_ref(), -20..=19),
        memory_bytes: raw.memory.as_ref().map(|size| size.get_ref().0),
        pids: reader.in_range("pids", raw.pids.as_ref(), 1..=PIDS_MAX),
        cpu_time: raw.cpu_time.as_ref().map(|time| time.get_ref().0),
        open_files: reader.in_range("open_files", raw.open_files.as_ref(), FILES),
        private_pids: raw.private_pids,
    }
}

/// The smallest memory limit. No process starts with less, so a smaller value probably has the wrong unit.
const MEMORY_MIN: u64 = 1 << 20;

/// The smallest CPU time limit, because the kernel counts whole seconds.
const CPU_TIME_MIN: Duration = Duration::from_secs(1);

/// The number of process ids that Linux supports.
const PIDS_MAX: u64 = 4_194_304;

/// The range of `open_files`. The standard streams need three, and loading a program needs a few more.
const FILES: RangeInclusive<u64> = 8..=1_048_576;

pub(crate) fn backoff(raw: raw::Backoff, mut report: impl FnMut(&str)) -> Backoff {
    let raw::Backoff { first, factor_percent, max, jitter_percent } = raw;
    let factor_percent = factor_percent.unwrap_or(100);
    let jitter_percent = jitter_percent.unwrap_or(0);
    let longest = Duration::from_millis(limits::BACKOFF_MAX.as_ms());
    let most = limits::BACKOFF_FACTOR_MAX;
    if !(100..=most).contains(&factor_percent) {
        report(&format!("factor_percent is {factor_percent}: expected 100 (no growth) to {most}"));
    }
    if jitter_percent > 100 {
        report(&format!("jitter_percent is {jitter_percent}: expected 0 to 100"));
    }
    if first.max(max.unwrap_or_default()) > longest {
        report("a retry delay must be at most 168h (one week)");
    }
    if max.is_some_and(|max| max < first) {
        report("max is less than first");
    }
    Backoff { first: span(first), factor_percent, max: max.map(span), jitter_percent }
}

fn parameters(
    reader: &mut Reader<'_>,
    command: Option<&CommandLine>,
    raw: BTreeMap<Spanned<String>, Spanned<raw::Parameter>>,
) -> BTreeMap<String, Declaration> {
    let mut declared = BTreeMap::new();
    for (name, parameter) in raw {
        reader.or_report(is_name("parameter", name.get_ref(), &name.span()));
        let raw::Parameter {
            description,
            required,
            default,
            bytes_max,
            minimum,
            maximum,
            values,
            pattern,
        } = parameter.into_inner();
        let mut in_command = command.into_iter().flat_map(CommandLine::parameters);
        let is_in_command = in_command.any(|one| one == name.get_ref());
        let key = format!("parameters.{}", name.get_ref());
        if is_in_command && required == Some(false) && default.is_none() {
            let what = "the command uses this parameter, so it is required unless it has a default";
            reader.report(&name, &key, what);
            continue;
        }
        let declaration = Declaration {
            description: description.unwrap_or_default(),
            is_required: required.unwrap_or(is_in_command && default.is_none()),
            default,
            bytes_max,
            minimum,
            maximum,
            values,
            pattern,
        };
        // The command line already implies this declaration.
        if is_in_command && declaration == REQUIRED {
            continue;
        }
        // Check each parameter separately, so that an error points to its position.
        let alone = Declarations {
            parameters: [(name.get_ref().clone(), declaration.clone())].into(),
            is_closed: false,
        };
        if let Err(what) = parameters::check(&alone) {
            reader.report(&name, &key, &what);
        }
        declared.insert(name.into_inner(), declaration);
    }
    declared
}

/// The implicit declaration of a parameter that the command line uses.
const REQUIRED: Declaration = Declaration {
    description: String::new(),
    is_required: true,
    default: None,
    bytes_max: None,
    minimum: None,
    maximum: None,
    values: Vec::new(),
    pattern: None,
};

fn span(length: Duration) -> Span {
    Span::from_ms(u64::try_from(length.as_millis()).unwrap_or(u64::MAX))
}
