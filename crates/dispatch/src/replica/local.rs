//! The local worker's access to the cluster, through direct calls to its replica.

use std::collections::BTreeMap;
use std::time::Duration;

use stint_codec::compress_lines;
use stint_consensus::Replica;
use stint_core::{Command, JobId, LeaseId, Line, LineBatch, Refusal, Reply, WorkerId};
use stint_worker_api::{
    ActionCatalog, Call, ClusterClient, Compacted, Host, InputPage, NotificationContext, Want,
};
use tokio::sync::{Notify, Semaphore};

use super::{SessionHandle, compaction, failed, queries};
use crate::limits::{BATCH_BYTES_MIN, OUTPUT_BYTES_PER_WORKER_MAX};

pub(super) struct Local {
    session: SessionHandle,
    /// Limits the output in flight, because renewals and ticks queue behind it. Jobs take turns.
    output: Semaphore,
}

impl Local {
    pub(super) fn new(session: SessionHandle) -> Self {
        Self { session, output: Semaphore::new(OUTPUT_BYTES_PER_WORKER_MAX) }
    }

    fn replica(&self) -> &Replica {
        &self.session.hub().replica
    }
}

impl ClusterClient for Local {
    fn me(&self) -> WorkerId {
        self.replica().id()
    }

    fn propose(&self, command: Command) -> Call<'_, Result<Reply, Refusal>> {
        Box::pin(async move {
            let _permit = match output_weight(&command) {
                Some(bytes) => self.output.acquire_many(bytes).await.ok(),
                None => None,
            };
            self.replica().propose(command).await.map_err(failed)
        })
    }

    fn stand(&self, claim: Command) -> Call<'_, Result<Reply, Refusal>> {
        Box::pin(self.session.stand(claim))
    }

    fn compress(&self, lines: &[Line]) -> LineBatch {
        compress_lines(lines)
    }

    fn want(&self, want: Want) {
        self.session.want(want);
    }

    fn declared(&self, known: u64, after: String) -> Call<'_, ActionCatalog> {
        Box::pin(async move { Ok(queries::catalog(self.replica(), self.me(), known, &after)) })
    }

    fn notification_context(&self, job: JobId) -> Call<'_, NotificationContext> {
        Box::pin(queries::notification_context(self.replica(), self.me(), job))
    }

    fn input(&self, job: JobId, parameter: String, from: u64) -> Call<'_, InputPage> {
        Box::pin(
            async move { queries::input(self.replica(), self.me(), job, &parameter, from).await },
        )
    }

    fn secrets(
        &self,
        job: JobId,
        lease: LeaseId,
        names: Vec<String>,
    ) -> Call<'_, BTreeMap<String, String>> {
        Box::pin(queries::secrets(self.replica(), self.me(), job, lease, names))
    }

    fn removed_runs(&self, runs: Vec<JobId>) -> Call<'_, Vec<JobId>> {
        Box::pin(queries::removed_runs(self.replica(), runs))
    }

    fn compact(&self, job: JobId) -> Call<'_, Compacted> {
        Box::pin(compaction::step(self.replica(), self.me(), job))
    }

    fn addresses(&self) -> Vec<String> {
        queries::addresses(self.replica())
    }

    fn host(&self) -> Option<&dyn Host> {
        Some(self)
    }
}

impl Host for Local {
    fn disk_hangs_for(&self) -> Option<Duration> {
        self.replica().disk_hangs_for()
    }

    fn is_leader(&self) -> bool {
        self.replica().is_leader()
    }

    fn token_requests(&self) -> &Notify {
        self.replica().token_requests()
    }

    fn warn(&self, warning: Option<String>) {
        self.replica().notice("its worker", warning.into_iter().collect());
    }
}

/// Returns the bytes that a batch of output counts as, or `None` for other commands.
fn output_weight(command: &Command) -> Option<u32> {
    let Command::AppendLines { lines, .. } = command else { return None };
    let bytes = match lines {
        LineBatch::Plain(lines) => {
            lines.iter().map(|line| size_of_val(line) + line.text.len()).sum()
        }
        LineBatch::Compressed(chunk) => chunk.data.len().max(BATCH_BYTES_MIN),
    };
    bytes.min(OUTPUT_BYTES_PER_WORKER_MAX).try_into().ok()
}
