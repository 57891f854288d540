//! Batches the lease renewals of a replica's remote workers into one entry per interval.
//!
//! The delay is safe: a worker counts its lease from before it sent the renewal, and the leader from when it
//! sees the entry.

use std::time::Duration;

use stint_consensus::Replica;
use stint_core::{Command, Epoch, Refusal, Reply, WorkerId};
use stint_worker_api::{Error, renewal_wait};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use super::failed;
use crate::limits::RENEWALS_MAX;

type Answer = Result<Result<Reply, Refusal>, Error>;

pub(super) struct Renewals(mpsc::Sender<Renewal>);

struct Renewal {
    worker_epoch: (WorkerId, Epoch),
    /// The latest time at which the batch must be proposed.
    deadline: Instant,
    answer: oneshot::Sender<Answer>,
}

impl Renewals {
    pub(super) fn start(replica: Replica, tasks: &mut JoinSet<()>) -> Self {
        let (renewals, requests) = mpsc::channel(RENEWALS_MAX);
        tasks.spawn(run_batcher(replica, requests));
        Self(renewals)
    }

    /// Renews a lease, and returns the same answer as a heartbeat would.
    pub(super) async fn renew(&self, worker_epoch: (WorkerId, Epoch), lease: Duration) -> Answer {
        let (answer, answered) = oneshot::channel();
        let deadline = Instant::now() + renewal_wait(lease);
        self.0
            .send(Renewal { worker_epoch, deadline, answer })
            .await
            .map_err(|_| Error::ReplicaStopped)?;
        answered.await.unwrap_or(Err(Error::ReplicaStopped))
    }
}

/// Proposes batches concurrently, so that one stuck at a dead leader does not delay the next.
async fn run_batcher(replica: Replica, mut requests: mpsc::Receiver<Renewal>) {
    let mut entries = JoinSet::new();
    while let Some(first) = requests.recv().await {
        let (mut deadline, mut all) = (first.deadline, vec![first]);
        while all.len() < RENEWALS_MAX
            && let Ok(Some(next)) = timeout_at(deadline, requests.recv()).await
        {
            deadline = deadline.min(next.deadline);
            all.push(next);
        }
        while entries.try_join_next().is_some() {}
        entries.spawn(propose(replica.clone(), all));
    }
}

async fn propose(replica: Replica, all: Vec<Renewal>) {
    let command = Command::Renew(all.iter().map(|renewal| renewal.worker_epoch).collect());
    let answers = match replica.propose(command).await {
        Ok(Ok(Reply::Renewed(each))) => {
            each.into_iter().map(|one| Ok(one.map(|()| Reply::Ok))).collect()
        }
        Ok(other) => {
            vec![
                Err(Error::Unavailable(format!("unexpected answer to renewals: {other:?}")));
                all.len()
            ]
        }
        Err(error) => vec![Err(failed(error)); all.len()],
    };
    for (renewal, answer) in all.into_iter().zip(answers) {
        // The worker's stream may have ended.
        drop(renewal.answer.send(answer));
    }
}
