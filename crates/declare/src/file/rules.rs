//! Reads and writes the keys for limits, alerts, notifiers and checks.

use std::num::NonZeroU32;

use serde::Deserialize;
use stint_core::{
    ActionLimits, Alerts, Limit, Mismatch, Notification, Notifier, Occasion, OnWorkerLoss,
    Parameters, PerKey, Rate, Rule, SENDER_PREFIX, SeriesPlace, Slow, check_environment, limits,
};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::tables::{Read, split_off, table};
use crate::error::KeyError;
use crate::limits::{STORM_MAX_DEFAULT, STORM_WITHIN_DEFAULT};
use crate::names::is_name;
use crate::notify::{Names, NotifyTable};
use crate::schema::{self, ParameterValues, Table as _, Value as _};
use crate::sender::{self, Sender};
use crate::toml_text::{Keys, line};
use crate::{APPLICATION_LIMIT_PREFIX, Action};

pub(super) mod cluster;
pub(super) mod team;
mod values;

use values::{Count, Key, RateValue, format_key};
pub(super) use values::{Period, SlowValue};

/// The keys of an action's table that become rules and are not part of its definition.
pub(super) const ACTION_RULE_KEYS: &[&str] = &[
    "renamed_from",
    "max_running",
    "concurrency_key",
    "max_running_per_key",
    "rate_per_key",
    "burst_per_key",
    "ordered",
    "rate",
    "burst",
    "uses",
    "prefetch",
    "late",
    "slow",
    "expect_every",
    "notify",
];

/// The occasions that apply to a check, which has no queue, ticks or worker.
pub const CHECK_OCCASIONS: [Occasion; 5] =
    [Occasion::Failure, Occasion::Recovery, Occasion::Success, Occasion::Slow, Occasion::Missing];

schema::table! {
    /// The [`ACTION_RULE_KEYS`]. [`AlertsTable`] writes the last four.
    pub(super) struct ActionTable for all: ActionLimits, default ActionLimits::default();
    renamed_from: Option<Spanned<String>>,
    max_running: Option<Count> => own.max_running,
    rate: Option<RateValue> => own.rate,
    burst: Option<Count> = write_burst(all.own.rate),
    concurrency_key: Option<Key> = all.per_key.as_ref().map(|it| format_key(&it.key)),
    max_running_per_key: Option<Spanned<Count>> =
        all.per_key.as_ref().filter(|it| it.max_running.get() > 1).map(|it| it.max_running.to_string()),
    rate_per_key: Option<RateValue> = all.per_key.as_ref().and_then(|it| it.rate.as_ref()).map(RateValue::write),
    burst_per_key: Option<Count> = all.per_key.as_ref().and_then(|it| write_burst(it.rate)),
    ordered: Option<bool> = all.per_key.as_ref().and_then(|it| it.is_ordered.then(|| true.to_string())),
    uses: Option<Names<{ limits::USES_MAX }>> => uses,
    prefetch: Option<Count> => prefetch,
    late: Option<Period>,
    slow: Option<SlowValue>,
    expect_every: Option<Period>,
    notify: Option<NotifyTable>,
}

schema::table! {
    /// A `[limits.NAME]` table.
    pub(super) struct LimitTable for all: ActionLimits, default ActionLimits::default();
    max_running: Option<Count> => own.max_running,
    rate: Option<RateValue> => own.rate,
    burst: Option<Count> = write_burst(all.own.rate),
    concurrency_key: Option<Key> = all.per_key.as_ref().map(|it| format_key(&it.key)),
    max_running_per_key: Option<Spanned<Count>> =
        all.per_key.as_ref().filter(|it| it.max_running.get() > 1).map(|it| it.max_running.to_string()),
    rate_per_key: Option<RateValue> = all.per_key.as_ref().and_then(|it| it.rate.as_ref()).map(RateValue::write),
    burst_per_key: Option<Count> = all.per_key.as_ref().and_then(|it| write_burst(it.rate)),
    ordered: Option<bool> = all.per_key.as_ref().and_then(|it| it.is_ordered.then(|| true.to_string())),
}

schema::table! {
    /// The alert keys in the table of an action, schedule or check.
    pub(super) struct AlertsTable for alerts: Alerts, default Alerts::default();
    pub(super) late: Option<Period> => late,
    pub(super) slow: Option<SlowValue> => slow,
    pub(super) expect_every: Option<Period> => expect_every,
    pub(super) notify: Option<NotifyTable> => notify,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct CheckTable {
    expect_every: Option<Period>,
    slow: Option<Spanned<SlowValue>>,
    notify: Option<Spanned<NotifyTable>>,
}

schema::table! {
    /// A notifier that runs an action. A sender's action is implied by its definition.
    pub(super) struct ActionNotifier for notifier: Notifier;
    action: Spanned<String> = (!notifier.action.starts_with(SENDER_PREFIX)).then(|| line(&notifier.action)),
    parameters: Option<Spanned<ParameterValues>> =
        (!notifier.parameters.is_empty()).then(|| ParameterValues::write(&notifier.parameters)),
}

schema::table! {
    /// A notifier's `storm`. Both keys are written if either differs from its default.
    #[derive(Default)]
    pub(super) struct Storm for notifier: Notifier;
    max: Option<Count> = Count::write(&notifier.storm_max),
    within: Option<Period> = Period::write(&notifier.storm_within),
}

/// Returns the canonical keys that a rule adds to its subject's table.
pub(super) fn keys(rule: &Rule) -> String {
    let mut keys = Keys::default();
    match rule {
        Rule::Notifier(_, notifier) => {
            keys = ActionNotifier::write(notifier);
            let is_default = notifier.storm_max == STORM_MAX_DEFAULT
                && notifier.storm_within == STORM_WITHIN_DEFAULT;
            keys.add("storm", (!is_default).then(|| Storm::write(notifier).into_inline()));
        }
        Rule::Pool(_, own, per_key) => {
            keys = LimitTable::write(&ActionLimits {
                own: *own,
                per_key: per_key.clone(),
                ..ActionLimits::default()
            });
        }
        Rule::Limits(_, all) => {
            // The action's `application` implies that limit.
            let mut all = all.clone();
            all.uses.retain(|name| !name.starts_with(APPLICATION_LIMIT_PREFIX));
            keys = ActionTable::write(&all);
        }
        Rule::Alerts(_, alerts) => keys = AlertsTable::write(alerts),
        Rule::Cluster(alerts) => keys = cluster::Raw::write(alerts),
        Rule::Default(_, notify) => keys.add("notify", NotifyTable::write(notify)),
        Rule::Team(_, declared) => keys = team::Raw::write(declared),
        Rule::Owner(_, owner) => keys.add("team", line(owner)),
        Rule::RenamedFrom(_, name) => keys.add("renamed_from", line(name)),
        Rule::Exclusive(_) => keys.add("exclusive", true.to_string()),
        Rule::Shared(_) => keys.add("exclusive", false.to_string()),
    }
    keys.into_text()
}

/// Parses the [`ACTION_RULE_KEYS`]. `action` is the definition in the same table, if any.
pub(super) fn of_action(
    path: &str,
    action: Option<&Action>,
    value: Spanned<DeValue<'_>>,
    errors: &mut Vec<KeyError>,
) -> Option<(ActionLimits, Alerts)> {
    let prefetch = value.get_ref().get("prefetch").map(Spanned::span);
    check_required_keys(path, &value, errors);
    let mut raw = table::<ActionTable>(path, value, errors)?.value;
    if let Some(name) = &raw.renamed_from
        && let Err(err) = is_name("action", name.get_ref(), &name.span())
    {
        errors.push(KeyError::new(&err.place, &format!("{path}.renamed_from: {}", err.message)));
    }
    let ActionTable { burst, late, slow, expect_every, .. } = raw;
    let alerts = AlertsTable { late, slow, expect_every, notify: raw.notify.take() };
    let (key, count) = (raw.concurrency_key.take(), raw.max_running_per_key.take());
    let rate = with_burst(raw.rate_per_key.take().read(), raw.burst_per_key);
    let per_key = per_key(path, key, count, rate, raw.ordered, errors);
    let mut limits = raw.read(ActionLimits { per_key, ..ActionLimits::default() });
    limits.own.rate = with_burst(limits.own.rate, burst);
    if let Some((place, what)) = prefetch.zip(prefetch_problem(&limits, action)) {
        errors.push(KeyError::new(&place, &format!("{path}.prefetch: {what}")));
    }
    Some((limits, alerts.read(Alerts::default())))
}

/// Combines the keys that limit each concurrency key.
fn per_key(
    path: &str,
    key: Option<Key>,
    count: Option<Spanned<Count>>,
    rate: Option<Rate>,
    ordered: Option<bool>,
    errors: &mut Vec<KeyError>,
) -> Option<PerKey> {
    let is_ordered = ordered == Some(true);
    if let Some(count) = &count {
        let (found, most) = (count.get_ref().0.get(), limits::RUNNING_PER_KEY_MAX);
        let problem = if is_ordered && found > 1 {
            Some("the jobs of an `ordered` key run one at a time: remove one of the two".to_owned())
        } else {
            (found > most).then(|| format!("{found} is out of range: expected 1 to {most}"))
        };
        let error =
            |what| KeyError::new(&count.span(), &format!("{path}.max_running_per_key: {what}"));
        errors.extend(problem.map(error));
    }
    Some(PerKey {
        key: key?.0,
        max_running: count.read().unwrap_or(NonZeroU32::MIN),
        rate,
        is_ordered,
    })
}

/// Returns why an action cannot have its `prefetch`.
fn prefetch_problem(limits: &ActionLimits, action: Option<&Action>) -> Option<String> {
    let (found, most) =
        (limits.prefetch.map(u32::from).filter(|it| *it > 1)?, SeriesPlace::JOBS_MAX);
    let conflict = if limits.own.rate.is_some() {
        "`rate`, because the worker decides when a prefetched job starts"
    } else if limits.per_key.is_some() {
        "`concurrency_key`, because jobs with different keys would share a slot"
    } else if action.is_some_and(|it| it.traits.on_worker_loss == OnWorkerLoss::Abandon) {
        "`on_worker_loss = \"abandon\"`, because it is unknown which jobs a lost worker has started"
    } else if action.is_some_and(|it| it.traits.is_shared()) {
        "`concurrency`, because a shared process already gets its jobs in batches"
    } else if action.is_some_and(|it| it.workflow.is_some()) {
        "`steps`, because no worker runs a workflow itself"
    } else {
        return (found > most).then(|| format!("{found} is out of range: expected 1 to {most}"));
    };
    Some(format!("cannot be combined with {conflict}: remove one of them"))
}

/// Parses a `[limits.NAME]` table.
pub(super) fn limit(
    path: &str,
    value: Spanned<DeValue<'_>>,
    errors: &mut Vec<KeyError>,
) -> Option<(Limit, Option<PerKey>)> {
    let what = match value.get_ref().as_table() {
        None => {
            "expected a [limits.NAME] table for each shared limit; request limits belong in a replica's \
             own configuration"
        }
        Some(keys) if keys.is_empty() => {
            "the limit is empty: add `max_running`, `rate` or `concurrency_key`"
        }
        Some(_) => {
            check_required_keys(path, &value, errors);
            let raw = table::<LimitTable>(path, value, errors)?.value;
            let rate = with_burst(raw.rate_per_key.read(), raw.burst_per_key);
            let (key, count) = (raw.concurrency_key, raw.max_running_per_key);
            let per_key = per_key(path, key, count, rate, raw.ordered, errors);
            let rate = with_burst(raw.rate.read(), raw.burst);
            return Some((Limit { max_running: raw.max_running.read(), rate }, per_key));
        }
    };
    errors.push(KeyError::new(&value.span(), &format!("{path}: {what}")));
    None
}

fn with_burst(rate: Option<Rate>, burst: Option<Count>) -> Option<Rate> {
    rate.map(|rate| Rate { burst: burst.read(), ..rate })
}

fn write_burst(rate: Option<Rate>) -> Option<String> {
    Some(rate?.burst?.to_string())
}

/// Reports the keys of a limit that have no effect without another one.
fn check_required_keys(path: &str, table: &Spanned<DeValue<'_>>, errors: &mut Vec<KeyError>) {
    let no_key = "a concurrency key: add `concurrency_key = \"{param:NAME}\"`";
    for (key, required, what) in [
        ("burst", "rate", "a rate: add one like `rate = \"30/m\"`"),
        ("burst_per_key", "rate_per_key", "a rate: add one like `rate_per_key = \"30/m\"`"),
        ("max_running_per_key", "concurrency_key", no_key),
        ("rate_per_key", "concurrency_key", no_key),
        ("ordered", "concurrency_key", no_key),
    ] {
        // `ordered = false` overrides the default of an application.
        let found = table.get_ref().get(key).filter(|it| it.get_ref().as_bool() != Some(false));
        if let (Some(found), None) = (found, table.get_ref().get(required)) {
            errors
                .push(KeyError::new(&found.span(), &format!("{path}.{key}: this requires {what}")));
        }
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
    if let Some(slow) = slow.as_ref().filter(|slow| slow.get_ref().0 == Slow::Auto) {
        let what =
            format!("{path}.slow: a check does not support \"auto\": use a duration like \"1h\"");
        errors.push(KeyError::new(&slow.span(), &what));
    }
    let (slow, notify) = (slow.map(Spanned::into_inner), notify.map(Spanned::into_inner));
    Some(AlertsTable { late: None, slow, expect_every, notify }.read(Alerts::default()))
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
    let Storm { max, within } = storm.map_or_default(|read| read.value);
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
    raw: Spanned<ParameterValues>,
    errors: &mut Vec<KeyError>,
) -> Parameters {
    let place = raw.span();
    let mut err = |name: &str, what: &str| {
        let what = format!("{path}.parameters: the parameter {name:?} {what}");
        errors.push(KeyError::new(&place, &what));
    };
    let own = raw.read().unwrap_or_default();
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
    let tables =
        ["defaults", "notifiers", "checks", "calendars", "action_configs", "teams", "applications"]
            .into_iter();
    let tables = tables.filter_map(|key| Some((root.get_key_value(key)?.0.span(), key.to_owned())));
    let limits = within("limits").into_iter().flatten();
    let limits = limits.filter(|(_, value)| value.get_ref().is_table());
    let limits = limits.map(|(name, _)| (name.span(), format!("limits.{name}")));
    let of_actions = within("actions").into_iter().flatten().flat_map(|(name, action)| {
        ACTION_RULE_KEYS.iter().chain(&["schedules", "steps", "application"]).filter_map(
            move |key| {
                let (found, _) = action.get_ref().as_table()?.get_key_value(*key)?;
                Some((found.span(), format!("actions.{name}.{key}")))
            },
        )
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
