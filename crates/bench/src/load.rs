//! Closed-loop load generator: many clients, each sending one request at a time.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::bail;
use stint_client::{Client, Error, v0};
use stint_console::args::bench::Load;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::times::{Latencies, rate};
use super::{ClusterUnderTest, Stopped, latency_rows};
use crate::report::{Measurement, Row};

/// The names of a benchmark's results.
pub(crate) struct Labels {
    /// The JSON name of the rate, and the prefix for those of the latencies.
    pub(crate) rate: &'static str,
    pub(crate) times: &'static str,
    /// Table labels.
    pub(crate) accepted: &'static str,
    pub(crate) failed: &'static str,
    pub(crate) per_second: &'static str,
    pub(crate) took: &'static str,
}

pub(crate) const SUBMISSIONS: Labels = Labels {
    rate: "submit",
    times: "submit",
    accepted: "jobs accepted in total",
    failed: "submissions failed",
    per_second: "jobs accepted",
    took: "submit to accepted",
};

/// The combined results of all clients.
#[derive(Debug)]
pub(crate) struct LoadResults<T> {
    /// Each client's responses in order, including those that arrived after the deadline.
    responses: Vec<Vec<T>>,
    /// Latencies of the responses that arrived before the deadline.
    times: Latencies,
    failed: u64,
    /// How long the load ran.
    pub(crate) window: Duration,
}

/// The results of one client.
struct ClientResults<T> {
    responses: Vec<T>,
    times: Latencies,
    /// Failure counts by error message.
    failures: BTreeMap<String, u64>,
}

/// Submits copies of `job` for the configured duration. Responses after the deadline are kept for cleanup but
/// not timed, except for a client's first response.
pub(crate) async fn submit(
    target: &ClusterUnderTest,
    args: Load,
    job: &v0::SubmitJobRequest,
) -> anyhow::Result<LoadResults<String>> {
    let job = job.clone();
    let submit = move |client: Client| {
        let job = job.clone();
        async move { Ok(client.submit_job(job).await?.id) }
    };
    run(target, args, submit).await
}

/// Sends requests for the configured duration.
pub(crate) async fn run<T, F, A>(
    target: &ClusterUnderTest,
    args: Load,
    request: F,
) -> anyhow::Result<LoadResults<T>>
where
    F: Fn(Client) -> A + Clone + Send + 'static,
    A: Future<Output = Result<T, Error>> + Send + 'static,
    T: Send + 'static,
{
    let began = Instant::now();
    let end = began + Duration::from_secs(args.seconds);
    let mut clients = JoinSet::new();
    for (_, connection) in (0..args.clients).zip(target.connections.iter().cycle()) {
        clients.spawn(run_client(end, target.stopped.clone(), connection.clone(), request.clone()));
    }
    let mut all = LoadResults {
        responses: Vec::new(),
        times: Latencies::default(),
        failed: 0,
        window: Duration::ZERO,
    };
    let mut failures = BTreeMap::new();
    while let Some(results) = clients.join_next().await {
        let ClientResults { responses, times, failures: client_failures } = results?;
        all.responses.push(responses);
        all.times.add_all(&times);
        for (text, count) in client_failures {
            all.failed += count;
            *failures.entry(text).or_insert(0_u64) += count;
        }
    }
    for (text, count) in &failures {
        stint_console::print::note(&format!("{count} failed: {text}"));
    }
    all.window = began.elapsed().min(Duration::from_secs(args.seconds).max(all.times.longest()));
    if all.times.count() == 0 {
        bail!("no request succeeded");
    }
    Ok(all)
}

async fn run_client<T, F, A>(
    end: Instant,
    stopped: Stopped,
    client: Client,
    request: F,
) -> ClientResults<T>
where
    F: Fn(Client) -> A,
    A: Future<Output = Result<T, Error>>,
{
    let mut results = ClientResults {
        responses: Vec::new(),
        times: Latencies::default(),
        failures: BTreeMap::new(),
    };
    while Instant::now() < end && !*stopped.borrow() {
        let began = Instant::now();
        match request(client.clone()).await {
            Ok(response) => {
                if Instant::now() <= end || results.responses.is_empty() {
                    results.times.add(began.elapsed());
                }
                results.responses.push(response);
            }
            Err(error) => *results.failures.entry(error_summary(&error)).or_insert(0) += 1,
        }
    }
    results
}

/// Describes an error without per-request details, so that equal failures are grouped.
fn error_summary(error: &Error) -> String {
    match error {
        Error::Refused { code, message, .. } => format!("{code}: {message}"),
        Error::OutcomeUnknown { reason, .. } => format!("outcome unknown: {reason}"),
        Error::Unreachable { .. } => "no replica responded in time".to_owned(),
        Error::StillWaiting { .. }
        | Error::Interrupted { .. }
        | Error::BadEndpoint { .. }
        | Error::BadCertificate { .. }
        | Error::BadToken => error.to_string(),
    }
}

impl<T: Clone> LoadResults<T> {
    /// Returns all responses in no particular order.
    pub(crate) fn all(&self) -> Vec<T> {
        self.responses.iter().flatten().cloned().collect()
    }

    /// Returns each client's last response.
    pub(crate) fn last(&self) -> impl Iterator<Item = &T> {
        self.responses.iter().filter_map(|responses| responses.last())
    }

    /// Counts all responses, including those after the deadline.
    pub(crate) fn count(&self) -> u64 {
        u64::try_from(self.responses.iter().map(Vec::len).sum::<usize>()).unwrap_or(u64::MAX)
    }

    /// Returns the request counts, rate and latencies.
    pub(crate) fn rows(&self, args: Load, labels: &Labels) -> Vec<Row> {
        let accepted = self.times.count();
        let per_second = Measurement::PerSecond(rate(accepted, self.window));
        let mut rows = vec![
            Row::new("clients", "clients", Measurement::Count(args.clients.into())),
            Row::new("seconds", "seconds", Measurement::Count(self.window.as_secs())),
            Row::new("accepted", labels.accepted, Measurement::Count(accepted)),
            Row::new("failed", labels.failed, Measurement::Count(self.failed)),
            Row::new(labels.rate, labels.per_second, per_second),
        ];
        rows.extend(latency_rows(labels.times, labels.took, &self.times));
        rows
    }
}
