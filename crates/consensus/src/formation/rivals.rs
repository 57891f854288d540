//! Decides what happens when two clusters with one secret meet, as after a repair or a restore beside living replicas.
//!
//! A replica gives way by itself only if its side has no leader, and has done nothing since the repair that split the two.
//! The original cluster, without a leader, also gives way to a repair by 0.4.0, whose time is unknown.
//! In every other case each side may have work that the other lacks. Both then go on, and an alert advises saving one
//! before emptying it.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use stint_core::{ScheduledTime, Timestamp};
use tokio::time::Instant;

use super::messages::{ClusterSummary, Survey, answers};
use crate::error::Error;
use crate::limits::formation::STRANGER_AGE_MAX;

/// The way out of two clusters that loses nothing.
pub(super) const WAY_OUT: &str = "Each may have work that the other lacks. Choose one to give up, and save it with \
    `stint backup`, or copy its data directories. Then stop all its replicas, empty them, and start them: they join the other";

/// The members of other clusters that have called, by address. They may be in no list of this host.
#[derive(Default)]
pub(super) struct Callers(Mutex<BTreeMap<String, (ClusterSummary, Instant)>>);

impl Callers {
    pub(super) fn record(&self, address: String, cluster: ClusterSummary) {
        self.0.lock().insert(address, (cluster, Instant::now()));
    }

    /// Returns the warnings about other clusters: those that work beside this one, and the rest.
    pub(super) fn warnings(
        &self,
        own: ClusterSummary,
        survey: &Survey,
    ) -> (Vec<String>, Vec<String>) {
        let mut callers = self.0.lock();
        callers.retain(|address, (_, at)| {
            at.elapsed() < STRANGER_AGE_MAX && !survey.get(address).is_some_and(Result::is_ok)
        });
        let called = callers.iter().map(|(address, (cluster, _))| (address, *cluster));
        let all: Vec<_> = clusters(survey).chain(called).collect();
        let own = merged(own, &all);
        let (mut working, mut idle) = (BTreeMap::new(), Vec::new());
        for (address, other) in all.iter().filter(|(_, it)| it.lineage != own.lineage) {
            let other = merged(*other, &all);
            let (theirs, ours) = (describe(other), describe(own));
            if own.has_leader && other.has_leader {
                working.entry(other.lineage).or_insert_with(|| {
                    format!("{address} belongs to a second cluster{theirs}, so jobs run twice, there and in this one{ours}. {WAY_OUT}")
                });
            } else if is_superseded(other, own) {
                idle.push(format!(
                    "{address} has outdated data, and no work since the repair. Stop it, move the contents of its data \
                     directory away, and start it again"
                ));
            } else if !is_superseded(own, other) {
                idle.push(format!(
                    "{address} belongs to a second cluster{theirs}, beside this one{ours}. {WAY_OUT}"
                ));
            }
        }
        (working.into_values().collect(), idle)
    }
}

/// Fails if a working cluster has made the data of a replica outdated.
pub(super) fn check_not_superseded(own: ClusterSummary, survey: &Survey) -> Result<(), Error> {
    let all: Vec<_> = clusters(survey).collect();
    let own = merged(own, &all);
    let is_successor =
        |it: ClusterSummary| is_superseded(own, it) || has_undated_takeover(merged(it, &all), own);
    let Some((address, other)) = all.iter().find(|(_, it)| is_successor(*it)) else {
        return Ok(());
    };
    let reason = match other.takeover.filter(|_| has_taken_over(*other, own)) {
        Some(takeover) if own.worked_at_ms > Some(takeover.data_until_ms) => format!(
            "{address} has taken over with the data up to {}, so this replica's data is outdated. Keep it, because the new \
             cluster lacks what it has from then until {}",
            time(takeover.data_until_ms),
            time(own.worked_at_ms.unwrap_or(0))
        ),
        Some(_) => format!("{address} has taken over, so this replica's data is outdated"),
        None if own.lineage == own.id => format!(
            "{address} has taken over at an unknown time. Keep this replica's data, which may have work that the new \
             cluster lacks"
        ),
        None => {
            format!("this replica was repaired, but its previous cluster still works, at {address}")
        }
    };
    Err(Error::Invalid(format!(
        "{reason}. To join that cluster, move the data directory's contents away and start again"
    )))
}

/// Returns the addresses of members, each with its cluster.
pub(super) fn clusters(survey: &Survey) -> impl Iterator<Item = (&String, ClusterSummary)> {
    answers(survey).filter_map(|(address, status)| Some((address, status.cluster()?)))
}

/// Completes one member's summary with those of the others in its lineage.
fn merged(one: ClusterSummary, all: &[(&String, ClusterSummary)]) -> ClusterSummary {
    all.iter().filter(|(_, it)| it.lineage == one.lineage).fold(one, |sum, (_, it)| {
        ClusterSummary {
            has_leader: sum.has_leader || it.has_leader,
            worked_at_ms: sum.worked_at_ms.max(it.worked_at_ms),
            takeover: sum.takeover.or(it.takeover),
            ..sum
        }
    })
}

fn is_superseded(idle: ClusterSummary, by: ClusterSummary) -> bool {
    let is_needless_repair =
        idle.takeover.zip(idle.worked_at_ms).is_some_and(|(repair, worked_at)| {
            repair.previous_lineage == by.lineage && worked_at <= repair.data_until_ms
        });
    let is_related = idle.id == by.id && idle.lineage != by.lineage;
    is_related
        && by.has_leader
        && !idle.has_leader
        && (has_taken_over(by, idle) || is_needless_repair)
}

/// Returns whether `new` began with a repair, since which `old` has done nothing. The repaired data must come from `old`,
/// or be at least as recent.
fn has_taken_over(new: ClusterSummary, old: ClusterSummary) -> bool {
    new.takeover.zip(old.worked_at_ms).is_some_and(|(repair, worked_at)| {
        let is_ancestor = old.lineage == repair.previous_lineage || old.lineage == old.id;
        worked_at < repair.at_ms && (is_ancestor || worked_at <= repair.data_until_ms)
    })
}

/// Returns whether `new` works in place of the original cluster `old`, after a repair by a version that recorded none.
fn has_undated_takeover(new: ClusterSummary, old: ClusterSummary) -> bool {
    let is_repair_of_old = new.id == old.id && old.lineage == old.id && new.lineage != old.lineage;
    is_repair_of_old && new.takeover.is_none() && new.has_leader && !old.has_leader
}

/// Returns the facts that help to choose between two clusters, in parentheses.
fn describe(cluster: ClusterSummary) -> String {
    let repaired = cluster.takeover.map(|it| format!("repaired at {}", time(it.at_ms)));
    let stopped = cluster.worked_at_ms.filter(|_| !cluster.has_leader);
    let stopped = stopped.map(|at| format!("without a leader, last entry at {}", time(at)));
    let facts: Vec<_> = repaired.into_iter().chain(stopped).collect();
    if facts.is_empty() { String::new() } else { format!(" ({})", facts.join("; ")) }
}

fn time(ms: u64) -> String {
    ScheduledTime::utc(Timestamp::from_ms(ms / 1_000 * 1_000)).time()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recovery::repair::Takeover;

    #[test]
    fn only_a_side_without_work_since_the_repair_gives_way() {
        let old = |has_leader, at| ClusterSummary {
            id: [1; 16],
            lineage: [1; 16],
            has_leader,
            worked_at_ms: Some(at),
            takeover: None,
        };
        let takeover = Some(Takeover { previous_lineage: [1; 16], at_ms: 20, data_until_ms: 10 });
        let new =
            |has_leader, at| ClusterSummary { lineage: [2; 16], takeover, ..old(has_leader, at) };
        let restored = ClusterSummary { id: [3; 16], ..new(true, 30) };
        let sibling = |at| ClusterSummary { lineage: [4; 16], ..new(false, at) };
        let undated = ClusterSummary { takeover: None, ..new(true, 30) };
        assert!(has_undated_takeover(undated, old(false, 15)));
        assert!(!has_undated_takeover(undated, old(true, 15)));
        assert!(!has_undated_takeover(new(true, 30), old(false, 25)));
        assert!(!has_undated_takeover(
            old(true, 30),
            ClusterSummary { has_leader: false, ..undated }
        ));
        for (one, by, expected) in [
            (sibling(15), new(true, 30), false),
            (sibling(10), new(true, 30), true),
            (old(false, 15), new(true, 30), true),
            (old(false, 25), new(true, 30), false),
            (old(true, 15), new(true, 30), false),
            (old(false, 15), new(false, 30), false),
            (old(false, 15), restored, false),
            (new(false, 10), old(true, 30), true),
            (new(false, 25), old(true, 30), false),
        ] {
            assert_eq!(is_superseded(one, by), expected, "{one:?} by {by:?}");
        }
    }

    #[test]
    fn the_status_of_the_last_release_is_understood() {
        let lineage = [7_u8; 16];
        let member = serde_json::json!({
            "lineage": lineage, "cluster": lineage, "has_leader": true, "has_removed_caller": false
        });
        let phase: super::super::messages::Phase =
            serde_json::from_value(serde_json::json!({ "Member": member })).unwrap();
        let sent = serde_json::to_value(&phase).unwrap();
        for (key, value) in member.as_object().unwrap() {
            assert_eq!(&sent["Member"][key], value, "{key}");
        }
    }
}
