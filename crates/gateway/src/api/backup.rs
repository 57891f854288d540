//! Streams a backup of the cluster to a client.

pub(super) mod scheduled;

use std::sync::Arc;

use bytes::Bytes;
use stint_consensus::Backup;
use tokio::sync::{OwnedSemaphorePermit, watch};

use super::{Api, ApiError, Caller};
use crate::stopping::stopped;

/// A backup stream in progress.
pub(crate) struct BackupReader {
    api: Arc<Api>,
    caller: Caller,
    backup: Backup,
    stopping: watch::Receiver<bool>,
    _permit: OwnedSemaphorePermit,
}

impl Api {
    /// Starts a backup. Only one runs at a time, because each prevents freed disk space from being reused.
    pub(crate) async fn backup(
        self: &Arc<Self>,
        caller: &Caller,
    ) -> Result<BackupReader, ApiError> {
        let permit = Arc::clone(&self.backups).try_acquire_owned().map_err(|_| {
            let message = "this replica is already streaming a backup; wait for it to finish, or \
             use another replica";
            ApiError::TooManyRequests(message.to_owned())
        })?;
        // Without a quorum, fail before the proposal waits for one too.
        self.barrier().await?;
        self.audit_backup(caller).await;
        let backup = self.replica.backup().await.map_err(ApiError::from_read_error)?;
        let (caller, stopping) = (caller.clone(), self.stopping.clone());
        Ok(BackupReader { api: Arc::clone(self), caller, backup, stopping, _permit: permit })
    }
}

impl BackupReader {
    /// Returns the next chunk, or `None` at the end.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, ApiError> {
        let (api, caller) = (Arc::clone(&self.api), self.caller.clone());
        let next = async {
            tokio::select! {
                biased;
                () = stopped(&mut self.stopping) => {
                    Err(stint_consensus::Error::ShuttingDown.into())
                }
                chunk = self.backup.next() => chunk.transpose().map_err(ApiError::from_read_error),
            }
        };
        api.while_authorized(&caller, next).await
    }
}
