//! Gauges for the recent outcomes of schedules, checks and actions.
//!
//! A counter reveals a failure only within a query window, and resets on restart. These gauges show it until
//! the next success.

use std::collections::BTreeMap;
use std::sync::Arc;

use stint_core::{Health, SENDER_PREFIX, State, Subject};

use super::page::{Labels, Page};
use super::process::number;
use crate::limits::METRICS_HEALTHY_MAX;

/// A copy of the health records, so that they can be rendered without the state lock.
pub(super) struct HealthMetrics {
    shown: Vec<Arc<Health>>,
    left_out: usize,
}

impl HealthMetrics {
    /// Copies all unhealthy records, and the first healthy ones of each kind.
    pub(super) fn from_state(state: &State) -> Self {
        let (mut shown, mut omitted) = (Vec::new(), 0);
        let mut healthy = BTreeMap::<_, usize>::new();
        for health in state.healths().filter(|one| !matches!(one.subject, Subject::Condition(_))) {
            let count = healthy.entry(kind(&health.subject)).or_default();
            *count += usize::from(!health.is_troubled());
            if health.is_troubled() || *count <= METRICS_HEALTHY_MAX {
                shown.push(Arc::clone(health));
            } else {
                omitted += 1;
            }
        }
        Self { shown, left_out: omitted }
    }

    pub(super) fn write(&self, page: &mut Page) {
        let each = |field: fn(&Health) -> Option<u64>| {
            let all = self.shown.iter();
            all.filter_map(move |health| {
                field(health).map(|n| (labels(&health.subject), number(n)))
            })
        };
        let last_success = each(|one| Some(one.last_success?.as_ms() / 1_000));
        let failures = each(|one| Some(one.failing.map_or(0, |failing| failing.count)));
        let missing = each(|one| one.missing.raised().map(|_| 1).or(one.missing.due().map(|_| 0)));
        page.each("stint_last_success_timestamp_seconds", last_success);
        page.each("stint_consecutive_failures", failures);
        page.each("stint_success_missing", missing);
        page.one("stint_healthy_left_out", number(self.left_out));
    }
}

fn kind(subject: &Subject) -> &'static str {
    match subject {
        Subject::Action(action) if action.starts_with(SENDER_PREFIX) => "notifier",
        Subject::Action(_) => "action",
        Subject::Schedule(_) => "schedule",
        Subject::Check(_) => "check",
        Subject::Condition(_) => "cluster",
    }
}

pub(crate) fn labels(subject: &Subject) -> Labels {
    let mut labels = vec![("kind", kind(subject).to_owned())];
    labels.extend(subject.action().map(|action| ("action", action.to_owned())));
    labels.extend(match subject {
        Subject::Action(_) | Subject::Condition(_) => None,
        Subject::Schedule(cron) => cron.name.clone().map(|name| ("schedule", name.into())),
        Subject::Check(name) => Some(("check", name.clone())),
    });
    labels
}
