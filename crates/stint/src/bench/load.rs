//! Closed-loop load generator: many clients, each sending one request at a time.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::bail;
use stint_client::{Client, Error, v0};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::times::{Times, rate};
use super::{Stopped, Target, distribution};
use crate::args::bench::Load;
use crate::print::{Row, Unit};

/// The names of a benchmark's results.
pub(super) struct Words {
    /// JSON names of the rate and the latencies.
    pub(super) rate: &'static str,
    pub(super) times: [&'static str; 4],
    /// Table labels.
    pub(super) accepted: &'static str,
    pub(super) failed: &'static str,
    pub(super) a_second: &'static str,
    pub(super) took: &'static str,
}

pub(super) const SUBMISSIONS: Words = Words {
    rate: "submit",
    times: ["submitP50", "submitP90", "submitP99", "submitLongest"],
    accepted: "jobs accepted in total",
    failed: "submissions failed",
    a_second: "jobs accepted",
    took: "submit to accepted",
};

/// The combined results of all clients.
#[derive(Debug)]
pub(super) struct Loaded<T> {
    /// Each client's responses in order, including those that arrived after the deadline.
    answers: Vec<Vec<T>>,
    /// Latencies of the responses that arrived before the deadline.
    times: Times,
    failed: u64,
    /// How long the load ran.
    pub(super) window: Duration,
}

/// The results of one client.
struct Share<T> {
    answers: Vec<T>,
    times: Times,
    /// Failure counts by error message.
    failures: BTreeMap<String, u64>,
}

/// Submits copies of `job` for the configured duration. Responses after the deadline are kept for cleanup but
/// not timed, except for a client's first response.
pub(super) async fn submit(
    target: &Target,
    args: Load,
    job: &v0::SubmitJobRequest,
) -> anyhow::Result<Loaded<String>> {
    let job = job.clone();
    let submit = move |client: Client| {
        let job = job.clone();
        async move { Ok(client.submit_job(job).await?.id) }
    };
    run(target, args, submit).await
}

/// Sends requests for the configured duration.
pub(super) async fn run<T, F, A>(target: &Target, args: Load, ask: F) -> anyhow::Result<Loaded<T>>
where
    F: Fn(Client) -> A + Clone + Send + 'static,
    A: Future<Output = Result<T, Error>> + Send + 'static,
    T: Send + 'static,
{
    let began = Instant::now();
    let end = began + Duration::from_secs(args.seconds);
    let mut clients = JoinSet::new();
    for (_, connection) in (0..args.clients).zip(target.connections.iter().cycle()) {
        clients.spawn(until(end, target.stopped.clone(), connection.clone(), ask.clone()));
    }
    let mut all =
        Loaded { answers: Vec::new(), times: Times::default(), failed: 0, window: Duration::ZERO };
    let mut failures = BTreeMap::new();
    while let Some(share) = clients.join_next().await {
        let Share { answers, times, failures: its } = share?;
        all.answers.push(answers);
        all.times.add_all(&times);
        for (text, count) in its {
            all.failed += count;
            *failures.entry(text).or_insert(0_u64) += count;
        }
    }
    for (text, count) in &failures {
        crate::print::note(&format!("{count} failed: {text}"));
    }
    all.window = began.elapsed().min(Duration::from_secs(args.seconds).max(all.times.longest()));
    if all.times.count() == 0 {
        bail!("no request succeeded");
    }
    Ok(all)
}

async fn until<T, F, A>(end: Instant, stopped: Stopped, client: Client, ask: F) -> Share<T>
where
    F: Fn(Client) -> A,
    A: Future<Output = Result<T, Error>>,
{
    let mut share =
        Share { answers: Vec::new(), times: Times::default(), failures: BTreeMap::new() };
    while Instant::now() < end && !*stopped.borrow() {
        let began = Instant::now();
        match ask(client.clone()).await {
            Ok(answer) => {
                if Instant::now() <= end || share.answers.is_empty() {
                    share.times.add(began.elapsed());
                }
                share.answers.push(answer);
            }
            Err(error) => *share.failures.entry(kind(&error)).or_insert(0) += 1,
        }
    }
    share
}

/// Describes an error without per-request details, so that equal failures are grouped.
fn kind(error: &Error) -> String {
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

impl<T: Clone> Loaded<T> {
    /// Returns all responses in no particular order.
    pub(super) fn all(&self) -> Vec<T> {
        self.answers.iter().flatten().cloned().collect()
    }

    /// Returns each client's last response.
    pub(super) fn last(&self) -> impl Iterator<Item = &T> {
        self.answers.iter().filter_map(|answers| answers.last())
    }

    /// Counts all responses, including those after the deadline.
    pub(super) fn count(&self) -> u64 {
        u64::try_from(self.answers.iter().map(Vec::len).sum::<usize>()).unwrap_or(u64::MAX)
    }

    /// Returns the request counts, rate and latencies.
    pub(super) fn rows(&self, args: Load, words: &Words) -> Vec<Row> {
        let accepted = self.times.count();
        let a_second = Unit::PerSecond(rate(accepted, self.window));
        let mut rows = vec![
            Row::new("clients", "clients", Unit::Count(args.clients.into())),
            Row::new("seconds", "seconds", Unit::Count(self.window.as_secs())),
            Row::new("accepted", words.accepted, Unit::Count(accepted)),
            Row::new("failed", words.failed, Unit::Count(self.failed)),
            Row::new(words.rate, words.a_second, a_second),
        ];
        rows.extend(distribution(words.times, words.took, &self.times));
        rows
    }
}
