//! Parses and validates the keys for limits, alerts, notifiers and checks.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use serde::Deserialize;
use stint_core::{
    ActionLimits, Alerts, Limit, Mismatch, Notification, Notifier, Occasion, Parameters, PerKey,
    Rate, SENDER_PREFIX, check_environment, limits,
};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::schedule::Value;
use super::tables::{Read, split_off, table};
use crate::error::KeyError;
use crate::limits::{STORM_MAX_DEFAULT, STORM_WITHIN_DEFAULT};
use crate::names::is_name;
use crate::sender::{self, Sender};

pub(super) mod cluster;
mod values;
mod write;

use values::{Count, Key, Names, RateValue};
pub(super) use values::{NotifyTable, Period};
pub(super) use write::keys;

/// The keys of an action's table that become rules and are not part of its definition.
pub(super) const ACTION_RULE_KEYS: &[&str] = &[
    "max_running",
    "concurrency_key",
    "max_running_per_key",
    "rate",
    "burst",
    "uses",
    "late",
    "slow",
    "expect_every",
    "notify",
];

/// The occasions that apply to a check, which has no queue, ticks or worker.
pub const CHECK_OCCASIONS: [Occasion; 5] =
    [Occasion::Failure, Occasion::Recovery, Occasion::Success, Occasion::Slow, Occasion::Missing];

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct ActionTable {
    max_running: Option<Count>,
    concurrency_key: Option<Key>,
    max_running_per_key: Option<Spanned<Count>>,
    rate: Option<RateValue>,
    burst: Option<Count>,
    #[serde(default)]
    uses: Names<{ limits::USES_MAX }>,
    late: Option<Period>,
    slow: Option<Period>,
    expect_every: Option<Period>,
    #[serde(default)]
    notify: NotifyTable,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct LimitTable {
    max_running: Option<Count>,
    rate: Option<RateValue>,
    burst: Option<Count>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct CheckTable {
    expect_every: Option<Period>,
    slow: Option<Period>,
    notify: Option<Spanned<NotifyTable>>,
}

/// A notifier that runs an action.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct ActionNotifier {
    action: Spanned<String>,
    parameters: Option<Spanned<BTreeMap<String, Value>>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Storm {
    max: Option<Count>,
    within: Option<Period>,
}

/// Parses the [`ACTION_RULE_KEYS`].
pub(super) fn of_action(
    path: &str,
    value: Spanned<DeValue<'_>>,
    errors: &mut Vec<KeyError>,
) -> Option<(ActionLimits, Alerts)> {
    let has_key = value.get_ref().get("concurrency_key").is_some();
    check_burst_has_rate(path, &value, errors);
    let raw = table::<ActionTable>(path, value, errors)?.value;
    if let Some(count) = &raw.max_running_per_key {
        let mut err = |what: &str| {
            errors
                .push(KeyError::new(&count.span(), &format!("{path}.max_running_per_key: {what}")));
        };
        let (found, most) = (count.get_ref().0.get(), limits::RUNNING_PER_KEY_MAX);
        if !has_key {
            err("this requires a concurrency key: add `concurrency_key = \"{param:NAME}\"`");
        } else if found > most {
            err(&format!("{found} is out of range: expected 1 to {most}"));
        }
    }
    let ActionTable { max_running, rate, burst, late, slow, expect_every, notify, .. } = raw;
    let of_each = raw.max_running_per_key.map_or(NonZeroU32::MIN, |count| count.into_inner().0);
    let limits = ActionLimits {
        own: LimitTable { max_running, rate, burst }.into(),
        per_key: raw.concurrency_key.map(|key| PerKey { key: key.0, max_running: of_each }),
        uses: raw.uses.0,
    };
    Some((limits, alerts(notify, [late, slow, expect_every])))
}

/// Builds alerts from `notify` and the values of `late`, `slow` and `expect_every`.
pub(super) fn alerts(notify: NotifyTable, alarms: [Option<Period>; 3]) -> Alerts {
    let [late, slow, expect_every] = alarms.map(|alarm| alarm.map(|period| period.0));
    Alerts { notify: notify.0, late, slow, expect_every }
}

/// Parses a `[limits.NAME]` table.
pub(super) fn limit(
    path: &str,
    value: Spanned<DeValue<'_>>,
    errors: &mut Vec<KeyError>,
) -> Option<Limit> {
    let what = match value.get_ref().as_table() {
        None => {
            "expected a [limits.NAME] table for each shared limit; request limits belong in a replica's \
             own configuration"
        }
        Some(keys) if keys.is_empty() => "the limit is empty: add `max_running` or `rate`",
        Some(_) => {
            check_burst_has_rate(path, &value, errors);
            return table::<LimitTable>(path, value, errors).map(|read| read.value.into());
        }
    };
    errors.push(KeyError::new(&value.span(), &format!("{path}: {what}")));
    None
}

impl From<LimitTable> for Limit {
    fn from(raw: LimitTable) -> Self {
        let burst = raw.burst.map(|count| count.0);
        Self {
            max_running: raw.max_running.map(|count| count.0),
            rate: raw.rate.map(|RateValue { count, per }| Rate { count, per, burst }),
        }
    }
}

fn check_burst_has_rate(path: &str, table: &Spanned<DeValue<'_>>, errors: &mut Vec<KeyError>) {
    if let (Some(burst), None) = (table.get_ref().get("burst"), table.get_ref().get("rate")) {
        let what = format!("{path}.burst: this requires a rate: add one like `rate = \"30/m\"`");
        errors.push(KeyError::new(&burst.span(), &what));
    }
}

/// Parses a `[checks.NAME]` table.
pub(super) fn check(
    path: &str,
    value: Spanned<DeValue<'_>>,
    errors: &mut Vec<KeyError>,
) -> Option<Alerts> {
    let CheckTable { expect_every, slow, notify } = table(path, value, errors)?.value;
    if let Some(notify) = &notify {
        for never in notify.get_ref().0.keys().filter(|one| !CHECK_OCCASIONS.contains(one)) {
            let (never, known) = (never.name(), CHECK_OCCASIONS.map(Occasion::name).join(", "));
            let what = format!(
                "{path}.notify.{never}: this event does not apply to a check; expected one of {known}"
            );
            errors.push(KeyError::new(&notify.span(), &what));
        }
    }
    Some(alerts(notify.map(Spanned::into_inner).unwrap_or_default(), [None, slow, expect_every]))
}

/// Parses a `[notifiers.NAME]` table. Returns a sender too, unless the notifier runs an action.
pub(super) fn notifier(
    name: &str,
    mut value: Spanned<DeValue<'_>>,
    errors: &mut Vec<KeyError>,
) -> Option<(Notifier, Option<Sender>)> {
    let path = format!("notifiers.{name}");
    let storm = split_off(&mut value, &["storm"]);
    let storm = storm.and_then(|keys| keys.get_ref().get("storm").cloned());
    let storm = storm.and_then(|storm| table::<Storm>(&format!("{path}.storm"), storm, errors));
    let Storm { max, within } = storm.map(|read| read.value).unwrap_or_default();
    let notifier = |action: String, parameters| Notifier {
        action: action.into(),
        parameters,
        storm_max: max.map_or(STORM_MAX_DEFAULT, |count| count.0),
        storm_within: within.map_or(STORM_WITHIN_DEFAULT, |period| period.0),
    };
    let has = |key: &&str| value.get_ref().get(*key).is_some();
    if value.get_ref().is_table()
        && ["mail", "webhook", "action"].into_iter().filter(has).count() != 1
    {
        let what =
            format!("{path}: a notifier needs exactly one of `mail`, `webhook` and `action`");
        errors.push(KeyError::new(&value.span(), &what));
        return None;
    }
    if has(&"action") {
        let ActionNotifier { action, parameters } = table(&path, value, errors)?.value;
        if let Err(err) = is_name("action", action.get_ref(), &action.span()) {
            errors.push(KeyError::new(&err.place, &format!("{path}.action: {}", err.message)));
        }
        let parameters = parameters.map(|raw| notifier_parameters(&path, raw, errors));
        return Some((notifier(action.into_inner(), parameters.unwrap_or_default()), None));
    }
    let Read { value, is_partial } = table::<Spanned<sender::Raw>>(&path, value, errors)?;
    let sender = sender::sender(name, value).map_err(|more| {
        errors.extend(more.into_iter().filter(|err| !(is_partial && err.is_missing_key)));
    });
    Some((notifier(format!("{SENDER_PREFIX}{name}"), Parameters::new()), Some(sender.ok()?)))
}

/// Validates a notifier's parameters, which must not collide with those of a notification.
fn notifier_parameters(
    path: &str,
    raw: Spanned<BTreeMap<String, Value>>,
    errors: &mut Vec<KeyError>,
) -> Parameters {
    let place = raw.span();
    let mut err = |name: &str, what: &str| {
        let what = format!("{path}.parameters: the parameter {name:?} {what}");
        errors.push(KeyError::new(&place, &what));
    };
    let own = raw.into_inner().into_iter();
    let own: Parameters = own.map(|(name, value)| (name, value.0)).collect();
    let mut all = own.clone();
    // The worker adds `link` and `retry`.
    for name in Notification::PARAMETERS.into_iter().chain(["link", "retry"]) {
        if own.contains_key(name) {
            err(name, "is set by each notification: choose another name");
        }
        all.insert(name.to_owned(), String::new());
    }
    if let Err(Mismatch { parameter, problem }) = check_environment(&all) {
        err(&parameter, &problem);
    }
    own
}

/// Returns an error for the first key in a replica's configuration that is only valid in a jobs file.
pub fn misplaced(root: &DeTable<'_>) -> Option<KeyError> {
    let within = |key: &str| root.get(key).and_then(|value| value.get_ref().as_table());
    let tables = ["defaults", "notifiers", "checks", "calendars", "action_configs"].into_iter();
    let tables = tables.filter_map(|key| Some((root.get_key_value(key)?.0.span(), key.to_owned())));
    let limits = within("limits").into_iter().flatten();
    let limits = limits.filter(|(_, value)| value.get_ref().is_table());
    let limits = limits.map(|(name, _)| (name.span(), format!("limits.{name}")));
    let of_actions = within("actions").into_iter().flatten().flat_map(|(name, action)| {
        ACTION_RULE_KEYS.iter().chain(&["schedules"]).filter_map(move |key| {
            let (found, _) = action.get_ref().as_table()?.get_key_value(*key)?;
            Some((found.span(), format!("actions.{name}.{key}")))
        })
    });
    let of_cluster =
        ["notify", "grace", "heartbeat", "heartbeat_every"].into_iter().filter_map(|key| {
            Some((within("cluster")?.get_key_value(key)?.0.span(), format!("cluster.{key}")))
        });
    let (place, key) = tables
        .chain(of_cluster)
        .chain(limits)
        .chain(of_actions)
        .min_by_key(|(place, _)| place.start)?;
    let what = format!(
        "{key}: this is a cluster-wide declaration, not a replica setting: move it to a jobs file and \
         run `stint apply`"
    );
    Some(KeyError::new(&place, &what))
}

#[cfg(test)]
mod tests;
