//! The problems of the cluster's data and declarations, and its maintenance.

use stint_core::{ScheduledTime, Timestamp};
use stint_proto::v0::{self, AttentionItem};
use stint_text::counted;

use super::items::{for_cluster, in_title};
use super::{About, Problem, Scope, Search, schedules};
use crate::api::{maintenance, notifiers, secrets};

/// Finds a return to earlier data, until an administrator has decided about the held work.
pub(super) fn restored<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let Some(restore) = search.state.restore() else { return Vec::new() };
    let time =
        |at: Timestamp| ScheduledTime::utc(Timestamp::from_ms(at.as_ms() / 1_000 * 1_000)).time();
    let text = format!(
        "a {} has lost what the cluster accepted from {} to {}, and holds {} that may have run then. To run that work: \
         stint maintenance end restore. To cancel it, add --dismiss",
        restore.request.reason,
        time(restore.started_at),
        time(restore.lost_until()),
        counted(maintenance::count_held_by_restore(search.state), "job"),
    );
    vec![Problem::of_cluster(text).titled("the cluster was restored from earlier data".to_owned())]
}

/// Finds the calendars and cluster alerts that will not work as declared.
pub(super) fn declarations<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let of_alerts = notifiers::outage_gap(search.state, search.status);
    schedules::full_calendars(search.state).chain(of_alerts).map(Problem::of_cluster).collect()
}

/// Finds stored secrets that are lost, or that a backup could not restore.
pub(super) fn secrets<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    secrets::warnings(search.state).map(Problem::of_cluster).collect()
}

pub(super) fn backups<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let all = search.reads.backups.iter().map(|(title, detail)| {
        let problem = Problem::of_cluster(format!("{title}: {detail}"));
        problem.titled((*title).to_owned()).with_detail(|| detail.clone())
    });
    all.collect()
}

pub(super) fn quotas<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let all = search.reads.quotas.iter().map(|(team, text)| {
        Problem::of_cluster(text.clone()).titled(format!("team {} is near a quota", in_title(team)))
    });
    all.collect()
}

pub(super) fn maintenance<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let Scope::Caller(caller) = search.scope else { return Vec::new() };
    let all = maintenance::in_view(search.state, caller).into_iter();
    all.map(|one| Problem::new(About::Cluster, move || maintenance_item(one.clone()))).collect()
}

fn maintenance_item(one: v0::Maintenance) -> AttentionItem {
    let v0::Maintenance { id, by, reason, until, .. } = one;
    let what = match one.actions.as_slice() {
        [action] => format!("the action \"{action}\""),
        _ => counted(one.action_count, "action"),
    };
    let who = if by.is_empty() { String::new() } else { format!(" by {by}") };
    let why = if reason.is_empty() { String::new() } else { format!(" ({reason})") };
    let jobs = counted(one.held, "waiting job");
    AttentionItem {
        since: one.started_at,
        count: one.held,
        maintenance: Some(v0::Hold { id, by, reason, until }),
        ..for_cluster(format!("maintenance{who}{why} holds {what}, with {jobs}"))
    }
}
