//! Serializes an action to the canonical TOML that the cluster stores and [`Action::parse`] reads. Equivalent
//! actions produce identical text.

use std::time::Duration;

use stint_core::{Backoff, Declaration, OnWorkerLoss, Span};

use super::{Action, OutputLimits, SHELL};
use crate::container::Container;
use crate::toml_text::{self, Keys, line, list, table, text};

impl Action {
    /// Returns the action's keys as TOML, without a table header. Nested tables use dotted keys, so the text
    /// is valid under any header.
    pub fn definition(&self) -> String {
        let Self {
            description,
            command,
            working_dir,
            environment,
            defaults,
            declarations,
            traits,
            output,
            merges_stderr,
            waits_for_background,
            confinement,
            placement,
            reuse,
            container,
        } = self;
        let mut keys = Keys::default();
        keys.add_if(!description.is_empty(), "description", || text(description));
        if let Some((interpreter, script)) = command.as_script() {
            keys.add("shell", &text(script));
            keys.add_if(interpreter != SHELL, "interpreter", || line(interpreter));
        } else if !command.is_image_default() {
            keys.add("command", &list(command.elements().iter().map(String::as_str)));
        }
        keys.add_some("container", container.as_ref(), Container::definition);
        if let Some(placement) = placement {
            keys.add_some("where", placement.selector.as_ref(), |selector| line(selector.text()));
            keys.add_some("prefer", placement.prefer, |prefer| line(prefer.name()));
        }
        keys.add_if(*reuse > 0, "reuse", || reuse.to_string());
        keys.add_some("working_dir", working_dir.as_ref(), |dir| line(&dir.to_string_lossy()));
        for (name, value) in environment {
            keys.add_within("environment", name, &text(value));
        }
        keys.add_some("user", confinement.user.as_ref(), |name| line(name));
        keys.add_some("group", confinement.group.as_ref(), |name| line(name));
        keys.add_some("umask", confinement.umask, |mask| format!("\"{mask:03o}\""));
        keys.add_some("nice", confinement.nice, |nice| nice.to_string());
        keys.add_some("memory", confinement.memory_bytes, size);
        keys.add_some("pids", confinement.pids, |pids| pids.to_string());
        keys.add_some("cpu_time", confinement.cpu_time, length);
        keys.add_some("open_files", confinement.open_files, |files| files.to_string());
        keys.add_some("private_pids", confinement.private_pids, |flag| flag.to_string());
        keys.add_some("deadline", defaults.deadline.as_ref(), |time| line(time.text()));
        keys.add_some("stop_timeout", defaults.stop_timeout.as_ref(), |time| line(time.text()));
        keys.add_some("retries", defaults.retries, |count| count.to_string());
        keys.add_some("capacity", defaults.capacity_map.as_ref(), toml_text::amounts);
        let is_abandoned = traits.on_worker_loss == OnWorkerLoss::Abandon;
        keys.add_if(is_abandoned, "on_worker_loss", || line("abandon"));
        keys.add_some("disconnect_timeout", traits.disconnect_timeout, span);
        keys.add_if(traits.backoff != Backoff::DEFAULT, "backoff", || backoff(traits.backoff));
        keys.add_if(traits.has_children, "children", || true.to_string());
        for (name, declared) in &declarations.parameters {
            keys.add_within("parameters", name, &parameter(declared));
        }
        keys.add_if(declarations.is_closed, "only_declared", || true.to_string());
        let default = OutputLimits::default();
        let OutputLimits { line_bytes_max, lines_max, bytes_max } = *output;
        let is_other = line_bytes_max != default.line_bytes_max;
        keys.add_if(is_other, "line_bytes_max", || line_bytes_max.to_string());
        keys.add_if(lines_max != default.lines_max, "lines_max", || lines_max.to_string());
        keys.add_if(bytes_max != default.bytes_max, "output_bytes_max", || bytes_max.to_string());
        keys.add_if(*merges_stderr, "merge_stderr", || true.to_string());
        keys.add_if(*waits_for_background, "wait_for_background", || true.to_string());
        keys.into_text()
    }
}

pub(crate) fn backoff(backoff: Backoff) -> String {
    let Backoff { first, factor_percent, max, jitter_percent } = backoff;
    if backoff == Backoff::constant(first) {
        return span(first);
    }
    let mut entries = vec![("first", span(first))];
    if factor_percent != 100 {
        entries.push(("factor_percent", factor_percent.to_string()));
    }
    entries.extend(max.map(|max| ("max", span(max))));
    if jitter_percent > 0 {
        entries.push(("jitter_percent", jitter_percent.to_string()));
    }
    table(entries)
}

fn parameter(declared: &Declaration) -> String {
    let Declaration {
        description,
        is_required,
        default,
        bytes_max,
        minimum,
        maximum,
        values,
        pattern,
    } = declared;
    let entries = [
        ("description", (!description.is_empty()).then(|| line(description))),
        ("required", is_required.then(|| true.to_string())),
        ("default", default.as_ref().map(|default| line(default))),
        ("bytes_max", bytes_max.map(|bytes| bytes.to_string())),
        ("minimum", minimum.map(|minimum| minimum.to_string())),
        ("maximum", maximum.map(|maximum| maximum.to_string())),
        ("values", (!values.is_empty()).then(|| list(values.iter().map(String::as_str)))),
        ("pattern", pattern.as_ref().map(|pattern| line(pattern))),
    ];
    table(entries.into_iter().filter_map(|(name, value)| Some((name, value?))))
}

/// Formats a size in the largest unit that divides it exactly.
fn size(bytes: u64) -> String {
    let units = [(40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")];
    let fitting = units.into_iter().find(|(bits, _)| bytes > 0 && bytes.trailing_zeros() >= *bits);
    let (bits, unit) = fitting.unwrap_or((0, "B"));
    format!("\"{}{unit}\"", bytes >> bits)
}

fn length(length: Duration) -> String {
    span(Span::from_ms(u64::try_from(length.as_millis()).unwrap_or(u64::MAX)))
}

fn span(span: Span) -> String {
    let ms = span.as_ms();
    let units = [(3_600_000, "h"), (60_000, "m"), (1_000, "s")];
    let fitting = units.into_iter().find(|(unit, _)| ms > 0 && ms.is_multiple_of(*unit));
    let (unit, name) = fitting.unwrap_or((1, "ms"));
    format!("\"{}{name}\"", ms / unit)
}
