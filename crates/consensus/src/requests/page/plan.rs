//! Chooses the index for a list. The choice affects only the cost, because each candidate is checked against the
//! filter. No candidate belongs to an action outside the filter, so a cursor never names another team's job.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use stint_codec::{Facet, kind_of_status};
use stint_core::{Filter, Status, StoredFilter, Timestamp, WorkerId};
use stint_storage::{Error as StorageError, HistoryView, Key, KeySet, ZoneFilter};

use crate::limits::history::{LIST_BYTES_MAX, LIST_SORTED_MAX};

/// The statuses for which [`stint_core::Job::has_failed_permanently`] can be true.
const FAILURES: [Status; 3] = [Status::Error, Status::WorkerDead, Status::WorkerShutdown];

const ANY_TIME: RangeInclusive<u64> = 0..=u64::MAX;

/// The source of the finished jobs that may match a filter.
pub(super) enum Plan {
    /// Disjoint sets to merge, and the conditions by which parts of them can be skipped.
    Merge(Vec<KeySet>, Option<ZoneFilter>),
    /// All candidates, in no order.
    Sort(Vec<Key>),
}

pub(super) fn choose(view: &HistoryView, stored: &StoredFilter) -> Result<Plan, StorageError> {
    let filter = &stored.conditions;
    if filter.matches_only_live() {
        return Ok(Plan::Sort(Vec::new()));
    }
    let actions: Option<BTreeSet<_>> =
        stored.actions.as_ref().map(|all| all.iter().map(|id| id.key().to_owned()).collect());
    let ended = end_times(filter);
    let is_indexed = !filter.is_plain() && view.is_indexed()?;
    let kinds: Vec<_> = filter.statuses.iter().copied().map(kind_of_status).collect();
    let can_skip = is_indexed && (ended != ANY_TIME || !kinds.is_empty());
    let zones = can_skip.then(|| ZoneFilter { ended: ended.clone(), kinds });
    if is_indexed && let Some(sets) = by_facet(view, filter, actions.clone())? {
        return Ok(Plan::Merge(sets, zones));
    }
    if ended != ANY_TIME
        && let Some(keys) = by_end(view, &ended, actions.as_ref())?
    {
        return Ok(Plan::Sort(keys));
    }
    let worker = filter.worker.map(WorkerId::get);
    let set = |action| KeySet::Matching(stint_storage::Filter { action, worker });
    let sets = match actions {
        Some(actions) => actions.into_iter().map(Some).map(set).collect(),
        None => vec![set(None)],
    };
    Ok(Plan::Merge(sets, zones))
}

/// Returns the end times that a filter allows, in milliseconds.
pub(super) fn end_times(filter: &Filter) -> RangeInclusive<u64> {
    let since = filter.ended_since.map_or(0, Timestamp::as_ms);
    since..=filter.ended_until.map_or(u64::MAX, Timestamp::as_ms)
}

/// Returns the sets of the facet index that contain all matches, or `None` if an ordinary job can match.
fn by_facet(
    view: &HistoryView,
    filter: &Filter,
    mut actions: Option<BTreeSet<String>>,
) -> Result<Option<Vec<KeySet>>, StorageError> {
    let origin = filter.parent.map(Facet::Parent).or(filter.cron.map(Facet::Cron));
    if let Some(origin) = origin {
        let is_allowed = |name: &String| actions.as_ref().is_none_or(|all| all.contains(name));
        actions =
            Some(view.actions_with(&origin.encode())?.into_iter().filter(is_allowed).collect());
    }
    // A job has few children, whereas a schedule usually has more jobs than its action has failures.
    let statuses = status_facets(filter).filter(|_| filter.parent.is_none());
    let Some(facets) = statuses.or_else(|| Some(vec![origin?])) else { return Ok(None) };
    let mut sets = Vec::new();
    for facet in facets.into_iter().map(Facet::encode) {
        let names = match &actions {
            Some(actions) => actions.iter().cloned().collect(),
            None => view.actions_with(&facet)?,
        };
        sets.extend(names.into_iter().map(|action| KeySet::Facet(facet.clone(), action)));
    }
    Ok(Some(sets))
}

/// Returns the facets of the statuses that a filter allows, or `None` if it allows `done`.
fn status_facets(filter: &Filter) -> Option<Vec<Facet>> {
    let allows = |status: &Status| filter.statuses.is_empty() || filter.statuses.contains(status);
    if filter.is_failed || filter.needs_unresolved() {
        let undone = allows(&Status::Cancel).then_some(Facet::Undone);
        return Some(
            FAILURES.into_iter().filter(allows).map(Facet::Status).chain(undone).collect(),
        );
    }
    let both = |status: &Status| [Facet::Status(*status), Facet::Retried(*status)];
    if filter.statuses.is_empty() && filter.exit_code.is_some_and(|code| code != 0) {
        return Some([Status::Error, Status::Cancel].iter().flat_map(both).collect());
    }
    (!allows(&Status::Done)).then(|| filter.statuses.iter().flat_map(both).collect())
}

/// Returns the keys of the jobs that ended within a range, or `None` if they are too many to sort for one page.
fn by_end(
    view: &HistoryView,
    ended: &RangeInclusive<u64>,
    actions: Option<&BTreeSet<String>>,
) -> Result<Option<Vec<Key>>, StorageError> {
    let ids = view.ended_within(ended, LIST_SORTED_MAX + 1)?;
    if ids.len() > LIST_SORTED_MAX {
        return Ok(None);
    }
    let (mut keys, mut bytes) = (Vec::new(), 0);
    for id in ids {
        let Some(record) = view.record(&id)? else { continue };
        bytes += record.body.len();
        if bytes > LIST_BYTES_MAX {
            return Ok(None);
        }
        if actions.is_none_or(|all| all.contains(&record.action)) {
            keys.push(Key { scheduled_at: record.scheduled_at, id });
        }
    }
    Ok(Some(keys))
}
