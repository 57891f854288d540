//! Tables of actions.

use stint_client::v0;

use super::{Field, details, held, or_dash, plain, table_of};

pub(crate) fn actions(actions: &[v0::Action]) -> String {
    let rows = actions.iter().map(|action| {
        let needed = action.parameters.iter().filter(|parameter| parameter.is_required);
        let needed: Vec<_> = needed.map(|parameter| parameter.name.as_str()).collect();
        [
            plain(&action.name),
            action.worker_count.to_string(),
            or_dash(&needed.join(",")),
            plain(&action.description),
        ]
    });
    table_of(&["action", "workers", "needs", "description"], rows)
}

pub(crate) fn action(action: &v0::Action) -> String {
    let has_more_workers = usize::try_from(action.worker_count) != Ok(action.workers.len());
    let is_workflow = !action.steps.is_empty();
    let fields = [
        ("action", Field::text(&action.name)),
        ("description", Field::text(&action.description)),
        ("tags", Field::text(&action.tags.join(", "))),
        ("set", Field::text(&action.set)),
        ("team", Field::text(&action.team)),
        ("trigger", Field::text(&action.trigger)),
        ("maintenance", Field::Text(held(action.maintenance.as_ref()))),
        ("workers", Field::Text(or_dash(&action.workers.join(",")))),
        ("total workers", Field::text_if(has_more_workers, &action.worker_count.to_string())),
        ("where", Field::text(&action.r#where)),
        ("prefer", Field::text(&action.prefer)),
        ("on worker loss", Field::text(&action.on_worker_loss)),
        ("disconnect timeout", Field::text(&action.disconnect_timeout)),
        ("backoff", Field::Text(action.backoff.as_ref().map_or_default(backoff))),
        ("deadline", Field::text(&action.deadline)),
        ("stop timeout", Field::text(&action.stop_timeout)),
        ("retries", Field::Text(action.retries.to_string())),
        ("capacity", Field::amounts(action.capacity_map.as_ref())),
        ("children", Field::text_if(action.children, "its jobs can submit child jobs")),
        ("parameters", Field::text_if(action.only_declared, "only those listed below")),
    ];
    // A workflow has no process of its own.
    let applies = |(label, _): &(&'static str, _)| {
        !is_workflow || !["workers", "on worker loss", "backoff", "retries"].contains(label)
    };
    let mut head = details(fields.into_iter().filter(applies));
    if is_workflow {
        head = format!("{head}\n\n{}", steps(&action.steps));
    }
    if action.parameters.is_empty() {
        return head;
    }
    let rows = action.parameters.iter().map(|parameter| {
        [
            plain(&parameter.name),
            if parameter.is_required { "required".to_owned() } else { String::new() },
            plain(&rules(parameter)),
            plain(&parameter.description),
        ]
    });
    format!("{head}\n\n{}", table_of(&["parameter", "", "rules", "description"], rows))
}

fn steps(steps: &[v0::StepDefinition]) -> String {
    let rows = steps.iter().map(|step| {
        let runs = if step.kind == "action" { &step.action } else { &step.kind };
        let may_fail_note = if step.may_fail { " (may fail)" } else { "" };
        [
            plain(&step.name),
            plain(&format!("{runs}{may_fail_note}")),
            or_dash(&step.after.join(",")),
            or_dash(&step.when),
            or_dash(&step.for_each),
        ]
    });
    table_of(&["step", "runs", "after", "when", "for each"], rows)
}

fn backoff(backoff: &v0::Backoff) -> String {
    let v0::Backoff { first, factor_percent, max, jitter_percent } = backoff;
    let growth = format!(", then {factor_percent}% of the previous delay, up to {max}");
    let growth = if *factor_percent == 100 { "" } else { &growth };
    let jitter = format!(", randomly reduced by up to {jitter_percent}%");
    let jitter = if *jitter_percent == 0 { "" } else { &jitter };
    format!("{first}{growth}{jitter}")
}

fn rules(parameter: &v0::Parameter) -> String {
    let number = |what: &str, number: Option<i64>| number.map(|number| format!("{what} {number}"));
    let rules = [
        parameter.default.as_ref().map(|default| format!("default {default:?}")),
        number("at least", parameter.minimum),
        number("at most", parameter.maximum),
        parameter.bytes_max.map(|bytes| format!("at most {bytes} bytes")),
        (!parameter.values.is_empty()).then(|| format!("one of {}", parameter.values.join(", "))),
        parameter.pattern.as_ref().map(|pattern| format!("matches {pattern}")),
    ];
    rules.into_iter().flatten().collect::<Vec<_>>().join("; ")
}
