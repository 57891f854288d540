//! Encodes rules and the token buckets of their rate limits.

use std::num::NonZeroU32;

use stint_core::{
    ActionLimits, Alerts, Bucket, ClusterAlerts, CronId, DeclaredRule, KeyPart, Limit, Notifier,
    Notify, Occasion, PerKey, Rate, RetainedRule, Rule, RuleKey, Span, Subject, Timestamp,
};
use stint_proto::log::v1 as pb;

use super::{DecodeError, Decoded, at, cron, missing, strings, uuid};

pub(super) fn key(key: &RuleKey) -> pb::RuleKey {
    let (kind, name, schedule): (_, &str, _) = match key {
        RuleKey::Notifier(name) => (0, name, None),
        RuleKey::Pool(name) => (1, name, None),
        RuleKey::Default(set) => (2, set, None),
        RuleKey::Limits(action) => (3, action, None),
        RuleKey::Alerts(Subject::Action(action)) => (4, action, None),
        RuleKey::Alerts(Subject::Schedule(cron)) => (5, &cron.action, cron.name.clone()),
        RuleKey::Alerts(Subject::Check(name)) => (6, name, None),
        RuleKey::Exclusive(set) => (7, set, None),
        RuleKey::Cluster => (8, "", None),
        RuleKey::Alerts(Subject::Condition(title)) => (9, title, None),
    };
    pb::RuleKey { kind, name: name.to_owned(), schedule: schedule.unwrap_or_default().into() }
}

pub(super) fn key_of(key: Option<pb::RuleKey>) -> Decoded<RuleKey> {
    let pb::RuleKey { kind, name, schedule } = key.ok_or_else(|| missing("rule key"))?;
    Ok(match kind {
        0 => RuleKey::Notifier(name),
        1 => RuleKey::Pool(name),
        2 => RuleKey::Default(name.into()),
        3 => RuleKey::Limits(name.into()),
        4 => RuleKey::Alerts(Subject::Action(name.into())),
        5 => RuleKey::Alerts(Subject::Schedule(cron::key_of(name, schedule))),
        6 => RuleKey::Alerts(Subject::Check(name)),
        7 => RuleKey::Exclusive(name.into()),
        8 => RuleKey::Cluster,
        9 => RuleKey::Alerts(Subject::Condition(name)),
        other => return Err(DecodeError::new("rule kind", other)),
    })
}

/// Encodes a rule. Inside a declaration `set` is empty, because the declaration names the set.
pub(super) fn rule(set: &str, rule: &Rule) -> pb::Rule {
    let rest = pb::Rule { key: Some(key(&rule.key())), set: set.to_owned(), ..pb::Rule::default() };
    match rule {
        Rule::Notifier(_, one) => pb::Rule { notifier: Some(notifier(one)), ..rest },
        Rule::Pool(_, own) => pb::Rule { limit: Some(limit(*own)), ..rest },
        Rule::Default(_, all) => pb::Rule { notify: notify(all), ..rest },
        Rule::Limits(_, limits) => pb::Rule {
            limit: Some(limit(limits.own)),
            per_key: limits.per_key.as_ref().map(per_key),
            uses: limits.uses.iter().cloned().collect(),
            ..rest
        },
        Rule::Alerts(_, alerts) => pb::Rule {
            notify: notify(&alerts.notify),
            late_ms: alerts.late.map(Span::as_ms),
            slow_ms: alerts.slow.map(Span::as_ms),
            expect_every_ms: alerts.expect_every.map(Span::as_ms),
            ..rest
        },
        Rule::Exclusive(_) => rest,
        Rule::Cluster(alerts) => {
            let cluster = pb::ClusterAlerts {
                notify: alerts.notify.iter().cloned().collect(),
                grace_ms: alerts.grace.as_ms(),
                heartbeat: alerts.heartbeat.clone(),
                heartbeat_every_ms: alerts.heartbeat_every.as_ms(),
            };
            pb::Rule { cluster: Some(cluster), ..rest }
        }
    }
}

pub(super) fn retained(retained: &RetainedRule) -> pb::RetainedRule {
    let crons = retained.crons.iter().map(|id| id.to_bytes().to_vec()).collect();
    pb::RetainedRule { rule: Some(rule("", &retained.rule)), crons }
}

pub(super) fn retained_of(wire: pb::RetainedRule) -> Decoded<RetainedRule> {
    let rule = rule_of(wire.rule.ok_or_else(|| missing("retained rule"))?)?.rule;
    let crons = wire.crons.iter().map(|id| uuid("cron id", id).map(CronId::from_bytes));
    Ok(RetainedRule { rule, crons: crons.collect::<Decoded<_>>()? })
}

pub(super) fn rule_of(wire: pb::Rule) -> Decoded<DeclaredRule> {
    let own = limit_of(wire.limit.unwrap_or_default());
    let notify = notify_of(wire.notify)?;
    let rule = match key_of(wire.key)? {
        RuleKey::Notifier(name) => {
            Rule::Notifier(name, notifier_of(wire.notifier.unwrap_or_default())?)
        }
        RuleKey::Pool(name) => Rule::Pool(name, own),
        RuleKey::Default(set) => Rule::Default(set, notify),
        RuleKey::Limits(action) => {
            let per_key = wire.per_key.map(per_key_of).transpose()?;
            let uses = wire.uses.into_iter().collect();
            Rule::Limits(action, ActionLimits { own, per_key, uses })
        }
        RuleKey::Alerts(subject) => {
            let spans = [wire.late_ms, wire.slow_ms, wire.expect_every_ms];
            let [late, slow, expect_every] = spans.map(|ms| ms.map(Span::from_ms));
            Rule::Alerts(subject, Alerts { notify, late, slow, expect_every })
        }
        RuleKey::Exclusive(set) => Rule::Exclusive(set),
        RuleKey::Cluster => {
            let cluster = wire.cluster.ok_or_else(|| missing("cluster alerts"))?;
            Rule::Cluster(ClusterAlerts {
                notify: cluster.notify.into_iter().collect(),
                grace: Span::from_ms(cluster.grace_ms),
                heartbeat: cluster.heartbeat,
                heartbeat_every: Span::from_ms(cluster.heartbeat_every_ms),
            })
        }
    };
    Ok(DeclaredRule { set: wire.set.into(), rule })
}

fn notifier(notifier: &Notifier) -> pb::Notifier {
    pb::Notifier {
        action: notifier.action.to_string(),
        parameters: Some(strings(&notifier.parameters)),
        storm_max: notifier.storm_max.get(),
        storm_within_ms: notifier.storm_within.as_ms(),
    }
}

fn notifier_of(notifier: pb::Notifier) -> Decoded<Notifier> {
    Ok(Notifier {
        action: notifier.action.into(),
        parameters: notifier.parameters.unwrap_or_default().entries.into(),
        storm_max: NonZeroU32::new(notifier.storm_max).ok_or_else(|| missing("storm limit"))?,
        storm_within: Span::from_ms(notifier.storm_within_ms),
    })
}

fn limit(Limit { max_running, rate }: Limit) -> pb::Limit {
    pb::Limit {
        max_running: max_running.map_or(0, NonZeroU32::get),
        rate_count: rate.map_or(0, |rate| rate.count.get()),
        rate_per_ms: rate.map_or(0, |rate| rate.per.as_ms()),
        burst: rate.and_then(|rate| rate.burst).map_or(0, NonZeroU32::get),
    }
}

fn limit_of(limit: pb::Limit) -> Limit {
    let (per, burst) = (Span::from_ms(limit.rate_per_ms), NonZeroU32::new(limit.burst));
    let rate = NonZeroU32::new(limit.rate_count).map(|count| Rate { count, per, burst });
    Limit { max_running: NonZeroU32::new(limit.max_running), rate }
}

fn per_key(per_key: &PerKey) -> pb::PerKey {
    let key = per_key.key.iter().cloned().map(|part| match part {
        KeyPart::Text(text) => pb::KeyPart { text, is_parameter: false },
        KeyPart::Parameter(text) => pb::KeyPart { text, is_parameter: true },
    });
    pb::PerKey { key: key.collect(), max_running: per_key.max_running.get() }
}

fn per_key_of(per_key: pb::PerKey) -> Decoded<PerKey> {
    let key = per_key.key.into_iter().map(|pb::KeyPart { text, is_parameter }| {
        if is_parameter { KeyPart::Parameter(text) } else { KeyPart::Text(text) }
    });
    let max_running =
        NonZeroU32::new(per_key.max_running).ok_or_else(|| missing("per-key limit"))?;
    Ok(PerKey { key: key.collect(), max_running })
}

fn notify(notify: &Notify) -> Vec<pb::Notify> {
    let all = notify.iter().map(|(occasion, names)| pb::Notify {
        occasion: occasion.name().to_owned(),
        notifiers: names.iter().cloned().collect(),
    });
    all.collect()
}

fn notify_of(all: Vec<pb::Notify>) -> Decoded<Notify> {
    let all = all.into_iter().map(|pb::Notify { occasion, notifiers }| {
        let known =
            Occasion::named(&occasion).ok_or_else(|| DecodeError::new("occasion", &occasion))?;
        Ok((known, notifiers.into_iter().collect()))
    });
    all.collect()
}

pub(super) fn bucket(bucket: &Bucket) -> pb::Bucket {
    let opens_at_ms = bucket.opens_at.map(Timestamp::as_ms);
    pb::Bucket { of: Some(key(&bucket.of)), full_at_us: bucket.full_at_us, opens_at_ms }
}

pub(super) fn bucket_of(bucket: pb::Bucket) -> Decoded<Bucket> {
    let opens_at = bucket.opens_at_ms.map(at);
    Ok(Bucket { of: key_of(bucket.of)?, full_at_us: bucket.full_at_us, opens_at })
}
