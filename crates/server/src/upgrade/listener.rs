//! The running program's side of an upgrade, up to the last point where it can still be abandoned.

use std::io;
use std::path::PathBuf;

use anyhow::{Context as _, bail};
use stint_consensus::Replica;
use stint_worker::Worker;
use tokio::io::AsyncReadExt as _;
use tokio::net::{UnixListener, UnixStream};
use tokio::time::{Instant, sleep, timeout};

use super::check::{self, ImmutableSettings};
use super::switch::{self, PreparedUpgrade};
use super::{REQUEST, Response, address};
use crate::limits::{UPGRADE_BUSY_TIMEOUT, UPGRADE_REQUEST_TIMEOUT, UPGRADE_RETRY_PAUSE};

/// The socket on which this process accepts `stint upgrade`.
pub(crate) struct UpgradeListener {
    listener: Option<UnixListener>,
    program: PathBuf,
    pinned: ImmutableSettings,
}

impl UpgradeListener {
    /// Starts listening. If that fails, it logs a warning and the process runs without upgrades.
    pub(crate) fn listen(pinned: ImmutableSettings) -> Self {
        let listener = bind().inspect_err(|error| {
            tracing::warn!(%error, "cannot listen for `stint upgrade`; upgrades need a restart");
        });
        Self { listener: listener.ok(), program: switch::program(), pinned }
    }

    /// Serves upgrade requests until one succeeds in saving the worker's runs. On return, the worker has
    /// stopped.
    pub(crate) async fn next(
        &self,
        replica: Option<&Replica>,
        worker: Option<&Worker>,
    ) -> PreparedUpgrade {
        let Some(listener) = &self.listener else { return std::future::pending().await };
        loop {
            let Ok((mut stream, _)) = listener.accept().await else {
                // The process may be out of descriptors.
                sleep(UPGRADE_RETRY_PAUSE).await;
                continue;
            };
            if let Err(error) = read_request(&mut stream).await {
                Response::Failed(format!("{error:#}")).send(&mut stream).await.ok();
                continue;
            }
            tracing::info!(program = %self.program.display(), "upgrade requested");
            match self.prepare(&mut stream, replica, worker).await {
                Ok(switch) => return switch,
                Err(error) => {
                    let error = format!("{error:#}");
                    tracing::error!(error, "upgrade failed; the old program keeps running");
                    let text = format!("upgrade failed, the old program keeps running: {error}");
                    Response::Failed(text).send(&mut stream).await.ok();
                }
            }
        }
    }

    async fn prepare(
        &self,
        stream: &mut UnixStream,
        replica: Option<&Replica>,
        worker: Option<&Worker>,
    ) -> anyhow::Result<PreparedUpgrade> {
        let give_up_at = Instant::now() + UPGRADE_BUSY_TIMEOUT;
        loop {
            check::check_new_program(&self.program, &self.pinned).await?;
            // The worker still renews its lease, so this does not count toward the time that the switch may take.
            if let Some(replica) = replica {
                replica.prepare_to_stop().await;
            }
            let queue = switch::queue(stream, worker.is_some())
                .context("cannot save the state of the process")?;
            let handed_over = match worker {
                Some(worker) => worker.hand_over(queue).await,
                None => Ok(queue),
            };
            match handed_over {
                Ok(queue) => return Ok(PreparedUpgrade { program: self.program.clone(), queue }),
                Err(stint_worker::Error::Busy(reason)) if Instant::now() < give_up_at => {
                    tracing::info!(reason, "upgrade postponed");
                    Response::Waiting(reason)
                        .send(stream)
                        .await
                        .context("the upgrade was canceled")?;
                    tokio::select! {
                        () = sleep(UPGRADE_RETRY_PAUSE) => {}
                        _ = stream.read_u8() => bail!("the upgrade was canceled"),
                    }
                }
                Err(stint_worker::Error::Busy(reason)) => {
                    bail!("{reason}; try again later, or after `stint worker drain`")
                }
                Err(error) => return Err(error.into()),
            }
        }
    }
}

fn bind() -> io::Result<UnixListener> {
    let listener = std::os::unix::net::UnixListener::bind_addr(&address(std::process::id())?)?;
    listener.set_nonblocking(true)?;
    UnixListener::from_std(listener)
}

/// Reads a request. Only root and this process's user are allowed, the same as for sending it a signal.
async fn read_request(stream: &mut UnixStream) -> anyhow::Result<()> {
    let (caller, own) = (stream.peer_cred()?.uid(), rustix::process::geteuid().as_raw());
    if caller != 0 && caller != own {
        bail!("permission denied: run `stint upgrade` as root or as the user of the process");
    }
    let mut request = [0; REQUEST.len()];
    timeout(UPGRADE_REQUEST_TIMEOUT, stream.read_exact(&mut request)).await??;
    if request != *REQUEST {
        bail!("unknown request");
    }
    Ok(())
}
