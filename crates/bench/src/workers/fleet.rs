//! Many remote workers in one process. Each is a real worker with its own connection, but its runs start no
//! processes.

use std::future::{pending, ready};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context as _, anyhow, ensure};
use futures_util::{StreamExt as _, stream};
use stint_client::{Client, v0};
use stint_console::connect::POLL_INTERVAL;
use stint_console::print;
use stint_console::usage::Usage;
use stint_core::{Attempt, Job};
use stint_credentials::Invitation;
use stint_server::setup::invitation::generate_identity;
use stint_worker::{Config, RunOutput, Runner, Worker};
use stint_worker_api::Cluster;
use tempfile::TempDir;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use super::STEP_TIMEOUT;
use crate::{CONCURRENCY_MAX, ClusterUnderTest};

/// An action whose runs finish immediately.
pub(super) const INSTANT_ACTION: &str = "bench-brief";

/// An action whose runs never finish. Each worker has capacity for one.
pub(super) const ENDLESS_ACTION: &str = "bench-endless";

pub(super) struct Fleet {
    workers: Vec<(Worker, Cluster)>,
    config: Config,
    /// A label that only these workers have.
    label: String,
    starts: mpsc::UnboundedReceiver<Instant>,
    interrupted: Arc<AtomicU64>,
    _dir: TempDir,
}

impl Fleet {
    pub(super) fn new(ttl: Duration) -> anyhow::Result<Self> {
        let dir = tempfile::tempdir().context("cannot create a temporary directory")?;
        let file = dir.path().join("actions.toml");
        let actions = format!(
            "[actions.{INSTANT_ACTION}]\ncommand = [\"true\"]\n\
             [actions.{ENDLESS_ACTION}]\ncommand = [\"true\"]\ncapacity = {{ bench = 1 }}\n"
        );
        std::fs::write(&file, actions).with_context(|| file.display().to_string())?;
        let (started, starts) = mpsc::unbounded_channel();
        let interrupted = Arc::default();
        let label = format!("bench-{}", std::process::id());
        let config = Config {
            actions: stint_server::config::read_actions(&file)?,
            capacity: [("bench".to_owned(), 1)].into_iter().collect(),
            labels: [(label.clone(), String::new())].into(),
            runner: Some(Arc::new(FakeRunner { started, interrupted: Arc::clone(&interrupted) })),
            ttl,
            ..Config::new(dir.path().to_owned())
        };
        config.check().map_err(|error| Usage(format!("--lease-ttl: {error}")))?;
        Ok(Self { workers: Vec::new(), config, label, starts, interrupted, _dir: dir })
    }

    /// Joins `count` workers and waits until they are all live.
    pub(super) async fn join(
        &mut self,
        target: &ClusterUnderTest,
        count: u16,
    ) -> anyhow::Result<()> {
        print::note(&format!("joining {count} workers"));
        stint_gateway::raise_open_files();
        let client = target.client()?;
        let request = v0::InviteWorkerRequest { uses: Some(count.into()), ..Default::default() };
        let invitation = Invitation::parse(&client.invite_worker(request).await?.invitation)
            .map_err(|why| anyhow!("invalid invitation: {why}"))?;
        let one = async || {
            let identity = generate_identity(invitation.cluster)?;
            let secret = invitation.secret.reveal();
            let began = Instant::now();
            // Retry, because a join whose response was lost may have succeeded and would leave a stray
            // worker.
            while let Err(error) = stint_dispatch::join(&target.route, &secret, &identity).await {
                let is_transient = error.is_transient();
                ensure!(
                    is_transient && began.elapsed() < STEP_TIMEOUT,
                    "a worker failed to join: {error}"
                );
            }
            let link = stint_dispatch::connect(target.route.clone(), identity);
            let cluster = Arc::clone(&link.cluster);
            anyhow::Ok((Worker::start(link, self.config.clone())?, cluster))
        };
        let joining = stream::iter(0..count).take_while(|_| ready(!target.is_stopped()));
        let all: Vec<_> = joining.map(|_| one()).buffer_unordered(CONCURRENCY_MAX).collect().await;
        let (joined, failed): (Vec<_>, Vec<_>) = all.into_iter().partition(Result::is_ok);
        self.workers.extend(joined.into_iter().flatten());
        failed.into_iter().next().transpose()?;
        let ours =
            v0::ListWorkersRequest { r#where: self.label.clone(), limit: 1, ..Default::default() };
        let began = Instant::now();
        loop {
            let live = client.page_workers(ours.clone()).await?.live.unwrap_or_default();
            if live >= u64::try_from(self.workers.len())? {
                return Ok(());
            }
            ensure!(began.elapsed() < STEP_TIMEOUT, "only {live} of {count} workers became live");
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns a job that only these workers can run.
    pub(super) fn job(&self, action: &str) -> v0::SubmitJobRequest {
        let (action, r#where) = (action.to_owned(), self.label.clone());
        v0::SubmitJobRequest { action, r#where, ..Default::default() }
    }

    /// Waits for the next run of [`INSTANT_ACTION`] or [`ENDLESS_ACTION`] and returns its start time.
    pub(super) async fn next_start(&mut self) -> anyhow::Result<Instant> {
        let start = timeout(STEP_TIMEOUT, self.starts.recv()).await;
        start.ok().flatten().context("timed out waiting for a job to start on a worker")
    }

    /// Discards pending start times, so that a job's second attempt is not mistaken for the next job.
    pub(super) fn discard_starts(&mut self) {
        while self.starts.try_recv().is_ok() {}
    }

    /// Returns how many runs of [`ENDLESS_ACTION`] were interrupted.
    pub(super) fn interrupted_runs(&self) -> u64 {
        self.interrupted.load(Ordering::Relaxed)
    }

    /// Returns the replica address that each worker is or was last connected to.
    pub(super) fn replicas(&self) -> Vec<String> {
        self.workers
            .iter()
            .filter_map(|(_, cluster)| cluster.addresses().into_iter().next())
            .collect()
    }

    /// Shuts down and revokes all workers.
    pub(super) async fn leave(self, client: &Client) -> anyhow::Result<()> {
        print::note(&format!("revoking {} workers", self.workers.len()));
        let leaving =
            stream::iter(self.workers).map(async |(worker, cluster): (Worker, Cluster)| {
                worker.shutdown().await;
                client.revoke_worker(&cluster.me().to_string()).await.map(drop)
            });
        let left: Vec<_> = leaving.buffer_unordered(CONCURRENCY_MAX).collect().await;
        let left: Result<(), _> = left.into_iter().collect();
        left.with_context(|| format!("failed to revoke some workers with the label {}", self.label))
    }
}

#[derive(Debug)]
struct FakeRunner {
    started: mpsc::UnboundedSender<Instant>,
    interrupted: Arc<AtomicU64>,
}

impl Runner for FakeRunner {
    fn run(
        &self,
        job: &Job,
        _: &Attempt,
        _: RunOutput,
    ) -> Pin<Box<dyn Future<Output = i32> + Send>> {
        self.started.send(Instant::now()).ok();
        if job.spec.action != ENDLESS_ACTION {
            return Box::pin(ready(0));
        }
        let counted = DropCounter(Arc::clone(&self.interrupted));
        Box::pin(async move {
            let _counted = counted;
            pending().await
        })
    }
}

/// Increments a counter when the run that holds it is dropped.
struct DropCounter(Arc<AtomicU64>);

impl Drop for DropCounter {
    fn drop(&mut self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}
