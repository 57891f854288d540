//! Finds the schedules whose work does not run although nothing fails, without any alarm being declared.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stint_consensus::{Error, Replica};
use stint_core::limits::NAME_BYTES_MAX;
use stint_core::{ActionName, BACKUP_ACTION, Job, Span, State, Stats, Status, Subject};
use stint_text::in_two_units;

use super::notifiers::unrunnable_reason;
use crate::limits::{
    BLOCKING_AGE_DEFAULT, BLOCKING_AGE_MIN, BLOCKING_FACTOR, BLOCKING_RUNS_MAX, SHAPES_SCANNED_MAX,
};
use crate::metrics::offers::Offers;

const BLOCKED: &str = "blocks its schedule";
const UNRUNNABLE: &str = "cannot run";

/// The search for the cluster alerts about schedules.
#[derive(Debug, Default)]
pub struct StalledSchedules {
    offers: Offers,
}

/// A run that has blocked its schedule far longer than that schedule's runs take.
pub(super) struct BlockingRun {
    pub(super) job: Arc<Job>,
    pub(super) schedule: Subject,
    /// The facts, as a phrase that follows the name of the schedule.
    pub(super) description: String,
}

impl StalledSchedules {
    /// Returns the description of each current condition, by title. Those in `open` last for as long as a pause or
    /// maintenance holds their action, because that is no recovery.
    pub async fn find(
        &self,
        replica: &Replica,
        open: &BTreeSet<String>,
    ) -> Result<BTreeMap<String, String>, Error> {
        let mut all = BTreeMap::new();
        for BlockingRun { job, schedule, description } in blocking_runs(replica, None).await? {
            let detail = format!("{schedule} {description}; see `stint job logs {}`", job.id);
            all.insert(title(&job.spec.action, BLOCKED), detail);
        }
        replica.with_state(|state| {
            all.extend(self.unrunnable(state));
            if !open.is_empty() {
                let held = state.maintenances().flat_map(|it| &it.actions).map(ActionName::as_str);
                let held =
                    held.flat_map(|action| [title(action, BLOCKED), title(action, UNRUNNABLE)]);
                let paused = state.paused().map(|(action, _)| title(action, UNRUNNABLE));
                all.extend(
                    held.chain(paused).filter(|it| open.contains(it)).map(|it| (it, String::new())),
                );
            }
        });
        Ok(all)
    }

    fn unrunnable(&self, state: &State) -> Vec<(String, String)> {
        let unoffered = self.offers.missing(state).into_iter().filter_map(|action| {
            let reason = unrunnable_reason(state, &action)?;
            Some((action, reason))
        });
        let stuck = state.stuck_of_schedules(SHAPES_SCANNED_MAX).into_iter();
        let all = unoffered.chain(stuck.map(|it| (it.action, it.reason.to_string())));
        // Backups have alerts of their own.
        all.filter(|(action, _)| *action != BACKUP_ACTION && state.pause_of(action).is_none())
            .map(|(action, reason)| (title(&action, UNRUNNABLE), reason))
            .collect()
    }
}

/// Returns the blocking runs of these actions, or of all.
pub(super) async fn blocking_runs(
    replica: &Replica,
    actions: Option<&BTreeSet<ActionName>>,
) -> Result<Vec<BlockingRun>, Error> {
    let (jobs, schedules): (Vec<_>, Vec<_>) = replica.with_state(|state| {
        let mut jobs = state.blocking_runs(actions, BLOCKING_AGE_MIN);
        jobs.sort_by_key(|job| job.running_since());
        let oldest = jobs.into_iter().take(BLOCKING_RUNS_MAX);
        oldest.map(|job| (Arc::clone(job), state.subject_of(job))).unzip()
    });
    if jobs.is_empty() {
        return Ok(Vec::new());
    }
    let history = replica.last_runs(schedules.clone()).await?;
    let all = jobs.into_iter().zip(schedules).zip(history);
    let overdue = all.filter_map(|((job, schedule), stats)| {
        let longest = longest_success(&stats);
        let age = replica.now().since(job.running_since()?);
        let allowed = allowed_age(longest);
        if age < allowed
            || replica.with_state(|it| it.silenced_until(&job.spec.action, allowed)).is_some()
        {
            return None;
        }
        let usual = longest.map_or_else(
            || "it has no recent success".to_owned(),
            |it| {
                format!(
                    "its last successes took at most {}",
                    Span::from_ms(it.as_ms().max(1).next_multiple_of(1_000))
                )
            },
        );
        let description =
            format!("is blocked by a job that has run for {}; {usual}", in_two_units(age.into()));
        Some(BlockingRun { job, schedule, description })
    });
    Ok(overdue.collect())
}

fn longest_success(stats: &Stats) -> Option<Span> {
    stats.runs.iter().filter(|run| run.status == Status::Done).filter_map(|run| run.duration).max()
}

fn allowed_age(longest_success: Option<Span>) -> Span {
    longest_success.map_or(BLOCKING_AGE_DEFAULT, |longest| {
        Span::from_ms(longest.as_ms().saturating_mul(BLOCKING_FACTOR)).max(BLOCKING_AGE_MIN)
    })
}

fn title(action: &str, problem: &str) -> String {
    let (name, _) = action.split_at(action.floor_char_boundary(NAME_BYTES_MAX / 2));
    format!("scheduled action {name} {problem}")
}
