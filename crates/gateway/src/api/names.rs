//! The names that people read and type: host names for workers, and prefixes for job ids.

use stint_consensus::Replica;
use stint_core::{Attempt, Command, Job, JobId, State, Worker, WorkerId};

use super::{Api, ApiError, Caller, expect_done};
use crate::parse::{self, quoted};

/// The lengths at which a job id may be cut. The shortest keeps the millisecond of its creation, so that a job
/// created later does not share the prefix.
const SHORT_ID_CHARS: [usize; 5] = [13, 18, 23, 28, 32];

/// The host names that a job does not record: of the worker that it is pinned to, and for the attempts of
/// releases that stored none.
#[derive(Debug, Clone, Default)]
pub(crate) struct Hosts(Vec<(WorkerId, String)>);

impl Hosts {
    pub(super) fn of(state: &State, job: &Job) -> Self {
        let unnamed = job.extra().attempts.iter().filter(|attempt| attempt.host.is_empty());
        let mut ids: Vec<_> =
            unnamed.map(|attempt| attempt.worker).chain(job.policy.pinned_to()).collect();
        ids.sort_unstable();
        ids.dedup();
        let named = |id| Some((id, state.host_of_worker(id)?.to_owned()));
        Self(ids.into_iter().filter_map(named).collect())
    }

    /// Returns the name of the host that an attempt ran on, or an empty string if it is unknown.
    pub(crate) fn get(&self, attempt: &Attempt) -> String {
        let current =
            self.0.iter().find(|(id, _)| *id == attempt.worker && attempt.host.is_empty());
        current.map_or(&attempt.host, |(_, host)| host).clone()
    }

    /// Returns the host of the worker that the job is pinned to, or an empty string.
    pub(crate) fn pinned(&self, job: &Job) -> String {
        let Some(worker) = job.policy.pinned_to() else { return String::new() };
        let current = self.0.iter().find(|(id, _)| *id == worker).map(|(_, host)| host);
        current
            .or_else(|| job.extra().attempts.last().map(|last| &last.host))
            .cloned()
            .unwrap_or_default()
    }
}

/// Returns a prefix of the id that no other job has. Blocks on the disk.
pub(super) fn short_id(replica: &Replica, id: JobId) -> String {
    let text = id.to_string();
    let is_unique =
        |prefix: &&str| parse::job_ids(prefix).is_ok_and(|within| replica.is_only_job(id, within));
    let mut prefixes = SHORT_ID_CHARS.into_iter().filter_map(|chars| text.get(..chars));
    prefixes.find(is_unique).unwrap_or(&text).to_owned()
}

/// Checks whether `name` is the worker's host name, or has the form `HOST/END_OF_ID`, which distinguishes the
/// workers of one host. Case is ignored.
pub(super) fn is_named(worker: &Worker, name: &str) -> bool {
    let is_host = |text: &str| worker.host().is_some_and(|host| host.eq_ignore_ascii_case(text));
    is_host(name)
        || name.rsplit_once('/').is_some_and(|(host, end)| {
            is_host(host) && worker.id.to_string().ends_with(&end.to_ascii_lowercase())
        })
}

impl Api {
    /// Returns a prefix of `id` that no other job has.
    pub(crate) async fn short_id(&self, id: JobId) -> Result<String, ApiError> {
        let replica = self.replica.clone();
        let found = stint_consensus::blocking(move || short_id(&replica, id)).await;
        found.map_err(|error| ApiError::internal(&error.to_string()))
    }

    /// Proposes a command about a worker. A refusal names the worker's host, which the core does not report.
    pub(crate) async fn execute_on_worker(
        &self,
        caller: &Caller,
        id: WorkerId,
        command: Command,
    ) -> Result<(), ApiError> {
        let reply = self.propose(caller, command).await?.map_err(|refusal| {
            let name = self.replica.with_state(|state| state.worker(id).map(|it| it.name()));
            let id = id.to_string();
            let message = refusal.to_string().replacen(&id, name.as_ref().unwrap_or(&id), 1);
            ApiError::from_refusal(refusal, message)
        })?;
        expect_done(&reply)
    }

    /// Replaces a host name in the `worker` field of a job filter with the worker's id. An unknown name is left as it
    /// is, and matches no job. A worker that the caller cannot list counts as unknown.
    pub(super) fn resolve_worker(
        &self,
        caller: &Caller,
        field: &mut String,
    ) -> Result<(), ApiError> {
        let Some(name) = parse::optional_filter(field) else { return Ok(()) };
        let (one, other) = self.replica.with_state(|state| {
            // A host name can look like an id, as in a container. A worker with that id comes first.
            let is_id = parse::replica(name).is_some_and(|id| state.worker(id).is_some());
            let own = if is_id { Vec::new() } else { caller.view().workers(state) };
            let mut ids = own.iter().filter(|it| is_named(it, name)).map(|it| it.id);
            (ids.next(), ids.next())
        });
        match (one, other) {
            (Some(one), Some(other)) => {
                let got = format!("{}, which matches both {one} and {other}", quoted(name));
                return Err(ApiError::field("worker", "a worker id or a unique host name", got));
            }
            (Some(id), None) => *field = id.to_string(),
            (None, _) => {}
        }
        Ok(())
    }
}
