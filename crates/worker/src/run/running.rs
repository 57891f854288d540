//! Saves and restores a running process or container across an in-place upgrade.

use std::io;
use std::time::Duration;

use rustix::process::Pid;
use stint_core::Epoch;
use stint_guardian::wire::Order;

use super::start::Guardian;
use super::{Context, Lines};
use crate::handover::{Files, format};
use crate::host::proc::RunId;
use crate::output::pump::{OutputSink, Pump};
use crate::run::handle::{OrderSink as _, Process};
use crate::run::input::InputFiles;
use crate::run::result::ResultFile;

/// A process or container that has a guardian.
pub(crate) struct Running {
    pub(crate) run_id: RunId,
    pub(crate) guardian: Guardian,
    pub(crate) lines: Lines,
    pub(crate) result_file: ResultFile,
    pub(crate) input_files: InputFiles,
}

impl Running {
    pub(crate) fn save(&mut self, files: &mut Files) -> io::Result<format::Guarded> {
        Ok(format::Guarded {
            guardian: self.guardian.save(files)?,
            preloaded: self.guardian.preloaded.as_ref().map(|it| it.save(files)).transpose()?,
            pump: self.lines.pump.save(files)?,
            result: self.result_file.save(),
            inputs: self.input_files.0.clone(),
        })
    }

    /// Releases the run without killing it or removing its files.
    pub(crate) fn release(self) {
        self.guardian.process.release();
        if let Some(preloaded) = &self.guardian.preloaded {
            preloaded.release();
        }
        std::mem::forget((self.result_file, self.input_files));
    }

    pub(crate) fn restore(
        context: &Context,
        epoch: Epoch,
        run_id: RunId,
        timeout: Duration,
        saved: format::Guarded,
        files: &mut Files,
    ) -> io::Result<Self> {
        let result_file = ResultFile::restore(saved.result);
        let input_files = InputFiles(saved.inputs);
        let guardian = Guardian::adopt(context, &saved.guardian, timeout, files)?;
        context.roots.insert(run_id.lease, guardian.process.guardian());
        let cluster = std::sync::Arc::clone(&context.cluster);
        let share = context.output_shares.of(context.secrets.scope.team.as_deref());
        let sink = OutputSink {
            worker: cluster.me(),
            cluster,
            epoch,
            run_id,
            spools: !timeout.is_zero(),
            share,
        };
        let lines =
            Lines::new(Pump::restore(sink, saved.pump, files)?.paced_by(&context.progress_pacer));
        Ok(Self { run_id, guardian, lines, result_file, input_files })
    }
}

impl Guardian {
    pub(crate) fn save(&self, files: &mut Files) -> io::Result<format::Guardian> {
        Ok(format::Guardian {
            pid: self.process.guardian().as_raw_nonzero().get(),
            socket: files.add(self.process.socket())?,
            run_id: self.run_id.into(),
            is_forked: self.process.is_forked(),
        })
    }

    pub(crate) fn adopt(
        context: &Context,
        saved: &format::Guardian,
        disconnect_timeout: Duration,
        files: &mut Files,
    ) -> io::Result<Self> {
        let pid = Pid::from_raw(saved.pid).ok_or(io::ErrorKind::InvalidData)?;
        let adopt = if saved.is_forked { Process::forked } else { Process::adopt };
        let process = adopt(pid, files.take(saved.socket)?)?;
        let run_id = saved.run_id.parse()?;
        let guarded = context.lease.guard(run_id, process.link(), disconnect_timeout);
        let (guarded, until) = guarded.ok_or_else(|| io::Error::other("the lease has expired"))?;
        // The agent may have renewed the lease before this task started.
        process.link().send_order(&Order::Renew(until));
        Ok(Self {
            process,
            run_id,
            has_pid_namespace: false,
            disconnect_timeout,
            subscription: guarded,
            preloaded: None,
            cgroup: None,
        })
    }
}
