//! Saving a run for the next program, and continuing a run of the previous one.

use std::io;
use std::time::Duration;

use rustix::process::Pid;
use stint_core::{Epoch, Exit};
use stint_guardian::wire::Order;
use tokio::sync::watch;

use super::follow::Followed;
use super::pool::Generation;
use super::start::Guardian;
use super::warm::Warm;
use super::{Context, Lines};
use crate::executors::process::{OrderSink as _, Process};
use crate::executors::{builtin, container};
use crate::handover::{Files, format};
use crate::host::proc::RunId;
use crate::output::pump::{OutputSink, Pump};
use crate::run::orders::Orders;
use crate::run::result::ResultFile;
use crate::run::stop::Stop;

/// A process or container that has a guardian.
pub(crate) struct Running {
    pub(crate) run_id: RunId,
    pub(crate) guardian: Guardian,
    pub(crate) lines: Lines,
    pub(crate) result_file: ResultFile,
}

/// Continues a run that the previous program saved. The return value is the same as for
/// [`command`](super::command).
pub(crate) async fn adopt(
    context: Context,
    epoch: Epoch,
    run_id: RunId,
    timeout: Duration,
    saved: format::Run,
    mut files: Files,
    mut orders: watch::Receiver<Orders>,
) -> Option<Exit> {
    let stop = Stop::restore(saved.stop);
    let continuing = async {
        let mut restore =
            |saved| Running::restore(&context, epoch, run_id, timeout, saved, &mut files);
        io::Result::Ok(match saved.work {
            format::Work::Sleep { end } => {
                let end = end.map(Into::into);
                builtin::sleep_until_end(run_id, end, stop, &context.parking, &mut orders).await
            }
            format::Work::Process { guarded, warm, background } => {
                let running = restore(guarded)?;
                let warm =
                    warm.map(|warm| Warm::restore(&context, warm, &mut files)).transpose()?;
                // A guardian of another build cannot be given a new run.
                Followed { context: &context, running, warm, stop, background }
                    .follow(Generation::PAST, Generation::PAST, &mut orders)
                    .await
            }
            format::Work::Container { guarded, container } => {
                let running = restore(guarded)?;
                container::adopt(&context, running, container, files, stop, &mut orders).await?
            }
        })
    };
    Box::pin(continuing).await.unwrap_or_else(|error| {
        tracing::error!(job = %run_id.job, %error, "cannot adopt a run after the upgrade");
        None
    })
}

impl Running {
    pub(crate) fn save(&mut self, files: &mut Files) -> io::Result<format::Guarded> {
        let Guardian { process, run_id, .. } = &self.guardian;
        let guardian = format::Guardian {
            pid: process.guardian().as_raw_nonzero().get(),
            socket: files.add(process.socket())?,
            run_id: (*run_id).into(),
        };
        Ok(format::Guarded {
            guardian,
            pump: self.lines.pump.save(files)?,
            result: self.result_file.save(),
        })
    }

    /// Releases the run without killing it or removing its result file.
    pub(crate) fn release(self) {
        self.guardian.process.release();
        std::mem::forget(self.result_file);
    }

    fn restore(
        context: &Context,
        epoch: Epoch,
        run_id: RunId,
        timeout: Duration,
        saved: format::Guarded,
        files: &mut Files,
    ) -> io::Result<Self> {
        let result_file = ResultFile::restore(saved.result);
        let guardian = Guardian::adopt(context, &saved.guardian, timeout, files)?;
        context.roots.insert(run_id.lease, guardian.process.guardian());
        let cluster = std::sync::Arc::clone(&context.cluster);
        let sink =
            OutputSink { worker: cluster.me(), cluster, epoch, run_id, spools: !timeout.is_zero() };
        let lines = Lines::new(Pump::restore(sink, saved.pump, files)?);
        Ok(Self { run_id, guardian, lines, result_file })
    }
}

impl Guardian {
    fn adopt(
        context: &Context,
        saved: &format::Guardian,
        disconnect_timeout: Duration,
        files: &mut Files,
    ) -> io::Result<Self> {
        let pid = Pid::from_raw(saved.pid).ok_or(io::ErrorKind::InvalidData)?;
        let process = Process::adopt(pid, files.take(saved.socket)?)?;
        let run_id = saved.run_id.parse()?;
        let guarded = context.lease.guard(run_id, process.link(), disconnect_timeout);
        let (guarded, until) = guarded.ok_or_else(|| io::Error::other("the lease has expired"))?;
        // The agent may have renewed the lease before this task started.
        process.link().send_order(&Order::Renew(until));
        Ok(Self { process, run_id, has_own_pids: false, disconnect_timeout, _guarded: guarded })
    }
}
