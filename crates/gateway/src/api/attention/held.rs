//! Attention items for maintenance, and for runs that block their schedule.

use stint_core::State;
use stint_proto::v0;
use stint_text::counted;

use super::{Attention, AttentionItem, ItemKind, for_cluster, for_subject};
use crate::api::stalled::BlockingRun;
use crate::api::{Caller, maintenance};
use crate::parse::timestamp;

impl Attention {
    pub(super) fn add_maintenance(&mut self, state: &State, caller: &Caller) {
        for one in maintenance::in_view(state, caller) {
            let v0::Maintenance { id, by, reason, until, .. } = one;
            let what = match one.actions.as_slice() {
                [action] => format!("the action \"{action}\""),
                _ => counted(one.action_count, "action"),
            };
            let who = if by.is_empty() { String::new() } else { format!(" by {by}") };
            let why = if reason.is_empty() { String::new() } else { format!(" ({reason})") };
            let jobs = counted(one.held, "waiting job");
            self.add(ItemKind::Maintenance, || AttentionItem {
                since: one.started_at,
                count: one.held,
                maintenance: Some(v0::Hold { id, by, reason, until }),
                ..for_cluster(format!("maintenance{who}{why} holds {what}, with {jobs}"))
            });
        }
    }

    /// Adds the runs that are not listed for their background processes already.
    pub(super) fn add_blocking(&mut self, state: &State, runs: Vec<BlockingRun>) {
        for BlockingRun { job, schedule, description } in runs {
            if job.extra().progress.as_ref().is_none_or(|it| !it.progress.awaits_background) {
                self.add(ItemKind::Slow, || AttentionItem {
                    since: job.running_since().map(timestamp),
                    count: 1,
                    job_id: job.id.to_string(),
                    ..for_subject(state, &schedule, &description)
                });
            }
        }
    }
}
