//! Operations on the statistics of actions and crons, and the timeline of workers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stint_core::{
    ActionName, CronId, CronKey, Filter, Job, JobId, Order, State, Stats, Subject, Timestamp,
    WorkerId,
};
use stint_proto::v0;

use super::{Api, ApiError, Caller};
use crate::limits::{SUMMARIES_MAX, TIMELINE_DEFAULT_MS, TIMELINE_JOBS_MAX};
use crate::parse::{self, quoted, truncate_action};

/// The last runs of an action or of one of its crons.
pub(crate) struct Summary {
    pub(crate) action: String,
    pub(crate) cron: Option<CronId>,
    pub(crate) stats: Stats,
}

/// One page of the timeline.
pub(crate) struct Timeline {
    /// The running jobs, and then the finished ones.
    pub(crate) jobs: Vec<Arc<Job>>,
    pub(crate) hosts: BTreeMap<WorkerId, String>,
    pub(crate) since: Timestamp,
    /// The end time and id of the last job, if more follow.
    pub(crate) next: Option<(Timestamp, JobId)>,
    pub(crate) now: Timestamp,
}

impl Api {
    /// Returns the statistics of an action and the current time. A removed action keeps its statistics.
    pub(crate) async fn action_stats(
        &self,
        caller: &Caller,
        name: &str,
    ) -> Result<(Stats, Timestamp), ApiError> {
        let found = self.stats_of(caller, Subject::Action(name.into()), |state| state.offers(name));
        let none = || format!("action \"{}\": no worker offers it", truncate_action(name));
        found.await?.ok_or_else(|| ApiError::NoSuchAction(none()))
    }

    /// Returns the statistics of a cron and the current time. A deleted cron keeps its statistics.
    pub(crate) async fn cron_stats(
        &self,
        caller: &Caller,
        key: &CronKey,
    ) -> Result<(Stats, Timestamp), ApiError> {
        let exists = |state: &State| state.cron(key.clone()).is_some();
        let found = self.stats_of(caller, Subject::Schedule(key.clone()), exists).await?;
        let action = truncate_action(&key.action).into();
        found.ok_or_else(|| ApiError::NoSuchCron(CronKey { action, name: key.name.clone() }))
    }

    async fn stats_of(
        &self,
        caller: &Caller,
        subject: Subject,
        exists: impl FnOnce(&State) -> bool,
    ) -> Result<Option<(Stats, Timestamp)>, ApiError> {
        let _slot = self.acquire_page_slot(caller).await?;
        self.barrier().await?;
        let mut stats = self.replica.run_stats(subject).await.map_err(ApiError::from_read_error)?;
        // Log time stands still while the cluster is idle.
        let now = self.replica.now();
        stats.trim(now);
        Ok((!stats.runs.is_empty() || self.replica.with_state(exists)).then_some((stats, now)))
    }

    /// Returns the last runs of the requested actions and crons that have any.
    pub(crate) async fn run_summaries(
        &self,
        caller: &Caller,
        request: v0::ListRunSummariesRequest,
    ) -> Result<Vec<Summary>, ApiError> {
        for (field, names) in [("actions", &request.actions), ("crons", &request.crons)] {
            if names.len() > SUMMARIES_MAX {
                let expected = format!("at most {SUMMARIES_MAX} items");
                return Err(ApiError::field(field, expected, names.len().to_string()));
            }
        }
        let cron_id = |text: &String| {
            let id = parse::uuid(text).map(CronId::from_bytes);
            id.ok_or_else(|| ApiError::field("crons", "the ids of schedules", quoted(text)))
        };
        let ids = request.crons.iter().map(cron_id).collect::<Result<Vec<_>, _>>()?;
        let _slot = self.acquire_page_slot(caller).await?;
        self.barrier().await?;
        let actions = request.actions.into_iter().map(|name| (Subject::Action(name.into()), None));
        let wanted: Vec<_> = self.replica.with_state(|state| {
            let cron = |id| Some((Subject::Schedule(state.cron_key(id)?.clone()), Some(id)));
            let all = actions.chain(ids.into_iter().filter_map(cron));
            all.filter(|(of, _)| caller.view().has_action(state, of.action().unwrap_or_default()))
                .collect()
        });
        let subjects = wanted.iter().map(|(subject, _)| subject.clone()).collect();
        let found = self.replica.last_runs(subjects).await.map_err(ApiError::from_read_error)?;
        let found = wanted.into_iter().zip(found).filter(|(_, stats)| !stats.runs.is_empty());
        let summary = |((subject, cron), stats): ((Subject, _), _)| Summary {
            action: subject.action().unwrap_or_default().to_owned(),
            cron,
            stats,
        };
        Ok(found.map(summary).collect())
    }

    /// Returns a page of the jobs that ran since a given time.
    pub(crate) async fn timeline_page(
        &self,
        caller: &Caller,
        request: v0::GetTimelineRequest,
    ) -> Result<Timeline, ApiError> {
        let (since, before) =
            (parse::instant("since", request.since)?, parse_cursor(&request.after)?);
        let _slot = self.acquire_page_slot(caller).await?;
        self.barrier().await?;
        let now = self.replica.now();
        let since =
            since.unwrap_or(Timestamp::from_ms(now.as_ms().saturating_sub(TIMELINE_DEFAULT_MS)));
        let actions = self.replica.with_state(|state| caller.view().actions(state));
        let actions = actions.as_ref();
        // Read the running jobs first, so that one that finishes in between is found in at least one place.
        let mut jobs = match before {
            None => self.replica.scan_state(|state| running_jobs(state, actions)),
            Some(_) => Vec::new(),
        };
        let finished = self.replica.finished_jobs(actions, since, before, TIMELINE_JOBS_MAX).await;
        let finished = finished.map_err(ApiError::from_read_error)?;
        let mut next = finished.last().map(|job| (job.last_updated, job.id));
        if next.is_some() {
            let more = self.replica.finished_jobs(actions, since, next, 1).await;
            let more = more.map_err(ApiError::from_read_error)?;
            next = next.filter(|_| !more.is_empty());
        }
        let finished_ids: BTreeSet<_> = finished.iter().map(|job| job.id).collect();
        jobs.retain(|job| !finished_ids.contains(&job.id));
        jobs.extend(finished.into_iter().map(Arc::new));
        let hosts = self.replica.with_state(|state| {
            let used =
                jobs.iter().flat_map(|job| &job.extra().attempts).map(|attempt| attempt.worker);
            let used = used.collect::<BTreeSet<_>>().into_iter();
            used.filter_map(|id| Some((id, state.host_of_worker(id)?.to_owned()))).collect()
        });
        Ok(Timeline { jobs, hosts, since, next, now })
    }
}

impl Timeline {
    /// Returns the `after` value for the next page, which is empty on the last one.
    pub(crate) fn cursor(&self) -> String {
        self.next.map_or_else(String::new, |(at, id)| format!("{}_{id}", at.as_ms()))
    }
}

fn parse_cursor(text: &str) -> Result<Option<(Timestamp, JobId)>, ApiError> {
    if text.is_empty() {
        return Ok(None);
    }
    let parsed = text.split_once('_').and_then(|(ms, id)| {
        Some((Timestamp::from_ms(ms.parse().ok()?), JobId::from_bytes(parse::uuid(id)?)))
    });
    let invalid =
        || ApiError::field("after", "the `next` value of an earlier response", quoted(text));
    parsed.map(Some).ok_or_else(invalid)
}

fn running_jobs(state: &State, actions: Option<&BTreeSet<ActionName>>) -> Vec<Arc<Job>> {
    let Some(actions) = actions else {
        let ids = state.workers().flat_map(|worker| worker.runs.keys());
        return ids.filter_map(|id| state.job(*id)).take(TIMELINE_JOBS_MAX).cloned().collect();
    };
    let actions = Some(Arc::new(actions.clone()));
    let filter = Filter { actions, is_running: Some(true), ..Filter::default() };
    let jobs = state.scan(&filter, Order::NewestFirst, None, usize::MAX, usize::MAX).jobs;
    jobs.into_iter().filter(|job| job.running_attempt().is_some()).take(TIMELINE_JOBS_MAX).collect()
}
