//! Serializes rules to canonical TOML. Equivalent rules produce identical text.

use std::num::NonZeroU32;

use stint_core::{
    ActionLimits, Alerts, KeyPart, Limit, Notifier, Notify, Rule, SENDER_PREFIX, Span,
};

use crate::limits::{STORM_MAX_DEFAULT, STORM_WITHIN_DEFAULT};
use crate::toml_text::{self, Keys, line, list, table};

/// Returns the keys that a rule adds to its subject's table.
pub(in crate::file) fn keys(rule: &Rule) -> String {
    let mut keys = Keys::default();
    match rule {
        Rule::Notifier(_, of) => notifier(&mut keys, of),
        Rule::Pool(_, of) => limit(&mut keys, of),
        Rule::Default(_, notify) => keys.add("notify", &format_notify(notify)),
        Rule::Limits(_, ActionLimits { own, per_key, uses }) => {
            limit(&mut keys, own);
            if let Some(per_key) = per_key {
                keys.add(
                    "concurrency_key",
                    &line(&per_key.key.iter().map(part).collect::<String>()),
                );
                let most = per_key.max_running;
                keys.add_if(most != NonZeroU32::MIN, "max_running_per_key", || most.to_string());
            }
            keys.add_if(!uses.is_empty(), "uses", || list(uses.iter().map(String::as_str)));
        }
        Rule::Alerts(_, Alerts { notify, late, slow, expect_every }) => {
            for (name, time) in [("late", late), ("slow", slow), ("expect_every", expect_every)] {
                keys.add_some(name, *time, span);
            }
            keys.add_if(!notify.is_empty(), "notify", || format_notify(notify));
        }
        Rule::Exclusive(_) => keys.add("exclusive", "true"),
        Rule::Cluster(alerts) => super::cluster::write(&mut keys, alerts),
    }
    keys.into_text()
}

fn notifier(keys: &mut Keys, notifier: &Notifier) {
    let Notifier { action, parameters, storm_max, storm_within } = notifier;
    keys.add_if(!action.starts_with(SENDER_PREFIX), "action", || line(action));
    keys.add_if(!parameters.is_empty(), "parameters", || toml_text::parameters(parameters));
    if (*storm_max, *storm_within) != (STORM_MAX_DEFAULT, STORM_WITHIN_DEFAULT) {
        keys.add(
            "storm",
            &table([("max", storm_max.to_string()), ("within", span(*storm_within))]),
        );
    }
}

fn limit(keys: &mut Keys, limit: &Limit) {
    keys.add_some("max_running", limit.max_running, |most| most.to_string());
    let Some(rate) = limit.rate else { return };
    let per = rate.per.to_string();
    let unit = per.strip_prefix('1').filter(|rest| rest.chars().all(char::is_alphabetic));
    keys.add("rate", &format!("\"{}/{}\"", rate.count, unit.unwrap_or(&per)));
    keys.add_some("burst", rate.burst, |burst| burst.to_string());
}

fn part(part: &KeyPart) -> String {
    match part {
        KeyPart::Text(text) => text.replace('{', "{{").replace('}', "}}"),
        KeyPart::Parameter(name) => format!("{{param:{name}}}"),
    }
}

fn format_notify(notify: &Notify) -> String {
    table(notify.iter().map(|(when, names)| (when.name(), list(names.iter().map(String::as_str)))))
}

fn span(span: Span) -> String {
    format!("\"{span}\"")
}
