//! Encodes rules and the token buckets of their rate limits.

use std::collections::BTreeSet;
use std::num::NonZeroU32;

use stint_core::{
    ActionLimits, Alerts, Bucket, ClusterAlerts, DeclaredRule, KeyPart, KeyRecord, KeyRecords,
    Limit, Notifier, Notify, Occasion, PerKey, Quota, Rate, RetainedRule, Rule, RuleKey, Span,
    Subject, Team, TeamAccount,
};
use stint_proto::log::v1 as pb;

use super::stats::SLOW;
use crate::convert::{Convert, from_wire, or_default, required};
use crate::{DecodeError, Decoded};

record! {
    Notifier => Notifier { action, parameters, storm_max, storm_within: storm_within_ms }
    Limit => Limit { max_running, rate: (rate_count, rate_per_ms, burst) }
    ActionLimits => Rule { own: limit, per_key, uses, prefetch }
    PerKey => PerKey { key, max_running, rate: (rate_count, rate_per_ms, burst), is_ordered }
    KeyRecords => KeyRecords { of, keys }
    KeyRecord => KeyRecord { number, turn, full_at_us, opens_at: opens_at_ms, held_until: held_until_ms }
    Notify => Rule { notifiers: notify, after: notify_after }
    Alerts => Rule {
        notify as Notify { notifiers: notify, after: notify_after },
        late: late_ms,
        slow: (slow_ms, is_slow_auto) with SLOW,
        expect_every: expect_every_ms,
    }
    ClusterAlerts => ClusterAlerts { notify, grace: grace_ms, heartbeat, heartbeat_every: heartbeat_every_ms }
    (Occasion, BTreeSet<String>) => Notify (occasion, notifiers)
    Team => Team { workers, users, max_running, max_waiting, quotas, groups }
    TeamAccount => TeamAccount { name, identity, last_lease, actions, has_default_percent, capacities, messages_over_storage }
    RetainedRule => RetainedRule { rule, crons }
    Bucket => Bucket { of, full_at_us, opens_at: opens_at_ms }
}

tagged! {
    RuleKey => RuleKey by wire.kind, "rule kind" {
        0 => Notifier(name),
        1 => Pool(name),
        2 => Default(name),
        3 => Limits(name),
        7 => Exclusive(name),
        8 => Cluster {},
        10 => Team(name),
        11 => Owner(name),
    }
    encode {
        Self::Alerts(subject) => subject.to_wire(),
        Self::RenamedFrom(subject) => {
            let key: pb::RuleKey = subject.to_wire();
            pb::RuleKey { kind: key.kind + 100, ..key }
        }
    }
    decode {
        4..=6 | 9 => from_wire(wire).map(Self::Alerts),
        104..=106 | 109 => from_wire(pb::RuleKey { kind: wire.kind - 100, ..wire }).map(Self::RenamedFrom),
    }
}

// A subject shares the numbers of `RuleKey`.
tagged! {
    Subject => RuleKey by wire.kind, "alert subject" {
        4 => Action(name),
        5 => Schedule(cron: (name, schedule)),
        6 => Check(name),
        9 => Condition(name),
    }
}

/// The message's `set` stays empty. A declaration or a `DeclaredRule` names the set.
impl Convert<pb::Rule> for Rule {
    fn to_wire(&self) -> pb::Rule {
        let empty = pb::Rule::default();
        let body = match self {
            Self::Notifier(_, notifier) => pb::Rule { notifier: Some(notifier.to_wire()), ..empty },
            Self::Pool(_, limit, per_key) => {
                pb::Rule { limit: limit.to_wire(), per_key: per_key.to_wire(), ..empty }
            }
            Self::Default(_, notify) => notify.to_wire(),
            Self::Limits(_, limits) => limits.to_wire(),
            Self::Alerts(_, alerts) => alerts.to_wire(),
            Self::Exclusive(_) => empty,
            Self::Shared(_) => pb::Rule { is_shared: true, ..empty },
            Self::RenamedFrom(_, name) => pb::Rule { renamed_from: name.clone(), ..empty },
            Self::Team(_, team) => pb::Rule { team: Some(team.to_wire()), ..empty },
            Self::Owner(_, team) => pb::Rule { owner: team.to_wire(), ..empty },
            Self::Cluster(alerts) => pb::Rule { cluster: Some(alerts.to_wire()), ..empty },
        };
        pb::Rule { key: self.key().to_wire(), ..body }
    }

    fn from_wire(mut wire: pb::Rule) -> Decoded<Self> {
        // An unknown occasion is rejected even in a rule that does not use it.
        let notifiers = from_wire(std::mem::take(&mut wire.notify))?;
        let notify = Notify { notifiers, after: from_wire(wire.notify_after)? };
        Ok(match from_wire(wire.key.take())? {
            RuleKey::Notifier(name) => Self::Notifier(name, or_default(wire.notifier)?),
            RuleKey::Pool(name) => {
                Self::Pool(name, from_wire(wire.limit)?, from_wire(wire.per_key)?)
            }
            RuleKey::Default(set) => Self::Default(set, notify),
            RuleKey::Limits(action) => Self::Limits(action, from_wire(wire)?),
            RuleKey::Alerts(of) => Self::Alerts(of, Alerts { notify, ..from_wire(wire)? }),
            RuleKey::Exclusive(set) if wire.is_shared => Self::Shared(set),
            RuleKey::Exclusive(set) => Self::Exclusive(set),
            RuleKey::RenamedFrom(of) => Self::RenamedFrom(of, wire.renamed_from),
            RuleKey::Team(name) => Self::Team(name, required(wire.team, "team")?),
            RuleKey::Owner(set) => Self::Owner(set, from_wire(wire.owner)?),
            RuleKey::Cluster => Self::Cluster(required(wire.cluster, "cluster alerts")?),
        })
    }
}

convert! {
    Rule => Option<pb::Rule> { |rule| Some(rule.to_wire()), |wire| required(wire, "retained rule") }
    RuleKey => Option<pb::RuleKey> { |key| Some(key.to_wire()), |wire| required(wire, "rule key") }
    Subject => Option<pb::RuleKey> { |key| Some(key.to_wire()), |wire| required(wire, "rule key") }
    Limit => Option<pb::Limit> { |limit| Some(limit.to_wire()), |wire| or_default(wire) }
    DeclaredRule => pb::Rule {
        |Self { set, rule }| pb::Rule { set: set.to_wire(), ..rule.to_wire() },
        |wire| Ok(Self { set: from_wire(wire.set.clone())?, rule: from_wire(wire)? }),
    }
    Quota => String {
        |quota| quota.name().to_owned(),
        |name| Self::named(&name).ok_or_else(|| DecodeError::new("quota", &name)),
    }
    Occasion => String {
        |occasion| occasion.name().to_owned(),
        |name| Self::named(&name).ok_or_else(|| DecodeError::new("occasion", &name)),
    }
    Option<Rate> => (u32, u64, u32) {
        |rate| rate.map_or((0, 0, 0), |Rate { count, per, burst }| (count.get(), per.as_ms(), burst.to_wire())),
        |(count, per_ms, burst)| {
            let (per, burst) = (Span::from_ms(per_ms), NonZeroU32::new(burst));
            Ok(NonZeroU32::new(count).map(|count| Rate { count, per, burst }))
        },
    }
    KeyPart => pb::KeyPart {
        |part| pb::KeyPart {
            text: part.text().clone(),
            is_parameter: !matches!(part, Self::Text(_)),
            is_field: matches!(part, Self::Field(_)),
        },
        |wire| Ok(match (wire.is_parameter, wire.is_field) {
            (false, _) => Self::Text(wire.text),
            (true, false) => Self::Parameter(wire.text),
            (true, true) => Self::Field(wire.text),
        }),
    }
}
