//! Exchanges messages with a shared process, until it is retired, gone or handed over.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use stint_core::Stream;
use stint_guardian::wire::Termination;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use super::held::HeldRows;
use super::log::ProcessLog;
use super::protocol::{self, Message};
use super::row::{NewRow, Row};
use super::start::Settings;
use super::table::{EndedRow, Table};
use super::{Event, INPUTS_MAX, Input, Link};
use crate::handover::{Files, format};
use crate::host::orphans::RunRecords;
use crate::host::wait::{next, sleep_until};
use crate::limits::{KILL_TIMEOUT, SHARED_IDLE_TIMEOUT, SOCKET_BUFFER_BYTES};
use crate::output::Output;
use crate::run::handle::{Descendants, clean_up, wait_until_gone};
use crate::run::input::InputFiles;
use crate::run::jobless::Jobless;
use crate::run::late_start::GIVEN_BACK;
use crate::run::parking::ParkPermit;
use crate::run::start::Guardian;
use crate::run::stop::Stop;
use crate::run::{Report, RunOutcome};

pub(super) struct SharedProcess {
    guardian: Guardian,
    socket: UnixStream,
    /// The start of the next message.
    received: Vec<u8>,
    /// The bytes at the start of the table's `unsent` that the process has got.
    sent: usize,
    log: ProcessLog,
    merges_stderr: bool,
    /// The user that it runs as, unless that is the worker's own.
    user: Option<u32>,
    /// The copy of the cluster's CA certificate.
    files: InputFiles,
    /// The task that ends when the settings are outdated. It is empty once the process gets no more jobs.
    watch: JoinSet<()>,
    held: HeldRows,
}

/// The reason why the exchange has ended.
enum End {
    Retired,
    HandedOver,
    Exited(RunOutcome),
    /// The process has closed its socket, and is probably exiting.
    Closed,
    /// The worker kills it. The text continues the phrase "the process".
    Kill(String),
}

impl SharedProcess {
    pub(super) fn new(
        name: String,
        Jobless { guardian, socket, pipes }: Jobless,
        settings: Arc<Settings>,
        files: InputFiles,
    ) -> io::Result<Self> {
        let mut process = Self {
            guardian,
            socket: UnixStream::from_std(socket)?,
            received: Vec::new(),
            sent: 0,
            merges_stderr: pipes.err.is_none(),
            log: ProcessLog::new(name, pipes, settings.mask.clone()),
            user: settings.invocation.account.as_ref().map(|account| account.uid),
            files,
            watch: JoinSet::new(),
            held: HeldRows::default(),
        };
        process.watch.spawn(settings.until_outdated());
        Ok(process)
    }

    /// Runs the `first` jobs, and those that arrive through `link`.
    pub(super) async fn serve(mut self, mut table: Table, mut link: Link, first: Vec<NewRow>) {
        let (roots, id) = (Arc::clone(&table.context.roots), link.id);
        roots.insert(id.lease, self.guardian.process.guardian());
        for row in first {
            self.on_input(&mut table, Input::Start(row), Instant::now());
        }
        let end = self.exchange(&mut table, &mut link).await;
        let is_evicted = roots.is_evicted(id.lease);
        roots.remove(id.lease);
        self.close(&link);
        for row in std::mem::take(&mut self.held).rows.into_values() {
            link.send(Event::Returned(row));
        }
        let (outcome, how) = match end {
            End::Retired => {
                table.context.records.keep(id.lease);
                return table.context.retiring.add(self.guardian, self.log.output.pipes());
            }
            End::HandedOver => {
                self.guardian.process.release();
                return std::mem::forget(self.files);
            }
            End::Exited(outcome) => (Some(outcome), None),
            End::Closed => (
                timeout(KILL_TIMEOUT, outcome_of(&self.guardian, &table.context.records))
                    .await
                    .ok(),
                None,
            ),
            End::Kill(how) => (None, Some(how)),
        };
        let is_out_of_memory = is_evicted || self.guardian.process.take_out_of_memory();
        let has_lease = outcome.as_ref().is_none_or(|it| !it.is_expired(&table.context.lease));
        let how = how.unwrap_or_else(|| describe(outcome.as_ref(), is_out_of_memory));
        self.kill(&mut table, &how).await;
        table.interrupt(&how, has_lease);
        link.send(Event::Killed);
        link.drain(table).await;
    }

    async fn exchange(&mut self, table: &mut Table, link: &mut Link) -> End {
        let (mut inputs, mut permit) = (Vec::new(), None::<ParkPermit>);
        let (parking, mut used_at) = (table.context.parking.clone(), Instant::now());
        loop {
            let now = Instant::now();
            if table.due.is_some_and(|at| at <= now)
                && let Some(how) = table.scan(now)
            {
                return End::Kill(how.to_owned());
            }
            if table.has_stuck_job {
                self.close(link);
            }
            // Only a job that the process has can be handed over.
            while permit.is_some()
                && let Some((_, row)) = self.held.rows.pop_first()
            {
                self.start(table, &row, now);
            }
            let may_park = permit.is_some() && table.settle(now) && !table.rows.is_empty();
            link.send_ended(table);
            if let Some(permit) = permit.take_if(|_| may_park) {
                let (stop, save) =
                    (Stop::new(now, None, Duration::ZERO), |files: &mut _| self.save(table, files));
                if permit.park(link.id, &stop, save).await {
                    return End::HandedOver;
                }
            }
            let is_idle = table.rows.is_empty() && !self.watch.is_empty();
            let wake_at = if is_idle { Some(used_at + SHARED_IDLE_TIMEOUT) } else { table.due };
            let reads = permit.is_none() && !table.is_backlogged();
            let unsent = table.unsent.get(self.sent..).unwrap_or_default();
            let (mut reader, mut writer) = self.socket.split();
            self.received.reserve(SOCKET_BUFFER_BYTES / 2);
            tokio::select! {
                count = link.inputs.recv_many(&mut inputs, INPUTS_MAX) => {
                    if count == 0 {
                        return End::Retired;
                    }
                    let now = Instant::now();
                    inputs.drain(..).for_each(|input| self.on_input(table, input, now));
                }
                written = writer.write(unsent), if !unsent.is_empty() => {
                    let Ok(count) = written else { return End::Closed };
                    self.on_written(table, count);
                }
                read = reader.read_buf(&mut self.received), if reads => {
                    let Ok(1..) = read else { return End::Closed };
                    used_at = Instant::now();
                    if let Err(what) = self.on_read(table) {
                        return End::Kill(format!("was killed, because it sent {what}"));
                    }
                }
                (row, may_begin) = self.held.next() => if may_begin {
                    self.start(table, &row, Instant::now());
                } else {
                    let (lease, report) = (row.run_id.lease, Report::default());
                    table.ended.push(EndedRow { lease, exit: Some(GIVEN_BACK), report });
                },
                done = next(&mut table.tasks) => table.on_done(done, Instant::now()),
                outcome = outcome_of(&self.guardian, &table.context.records) => return End::Exited(outcome),
                () = self.log.copy() => {}
                () = next(&mut self.watch) => link.send(Event::Closed),
                new = parking.requested(), if permit.is_none() => permit = Some(new),
                () = ParkPermit::withdrawn(permit.as_ref()) => permit = None,
                () = sleep_until(wake_at) => if is_idle {
                    self.close(link);
                },
            }
        }
    }

    /// Asks the agent to start another process for new jobs.
    fn close(&mut self, link: &Link) {
        if !std::mem::take(&mut self.watch).is_empty() {
            link.send(Event::Closed);
        }
    }

    fn on_input(&mut self, table: &mut Table, input: Input, now: Instant) {
        match input {
            Input::Start(row) => {
                if let Some(row) = self.held.hold(&table.context, table.epoch, row) {
                    self.start(table, &row, now);
                }
            }
            Input::Order(lease, orders) if self.held.rows.remove(&lease).is_some() => {
                let (exit, report) = (orders.exit_before_start(), Report::default());
                table.ended.push(EndedRow { lease, exit, report });
            }
            Input::Order(lease, orders) => table.order(lease, orders, now),
        }
    }

    fn start(&self, table: &mut Table, row: &NewRow, now: Instant) {
        table.start(row, self.user, self.log.output.mask(), now);
    }

    fn on_written(&mut self, table: &mut Table, count: usize) {
        self.sent += count;
        // Moving the rest after each write would take quadratic time.
        if self.sent >= table.unsent.len() / 2 {
            table.unsent.drain(..std::mem::take(&mut self.sent));
            if table.unsent.is_empty() {
                table.unsent.shrink_to(4 * SOCKET_BUFFER_BYTES);
            }
        }
    }

    /// Handles the complete messages that have been read.
    fn on_read(&mut self, table: &mut Table) -> Result<(), &'static str> {
        let (mut rest, now) = (self.received.as_slice(), Instant::now());
        while let Some((lease, mut message)) = protocol::parse(&mut rest)? {
            if let (true, Message::Output(stream, _)) = (self.merges_stderr, &mut message) {
                *stream = Stream::Out;
            }
            self.held.set_ready();
            table.receive(lease, message, now);
        }
        self.received.drain(..self.received.len() - rest.len());
        if self.received.is_empty() {
            self.received.shrink_to(SOCKET_BUFFER_BYTES);
        }
        Ok(())
    }

    /// Kills all its processes, and then reads what they have still written.
    async fn kill(mut self, table: &mut Table, how: &str) {
        self.guardian.process.kill();
        let is_gone = wait_until_gone(&self.guardian.process, KILL_TIMEOUT, &mut None).await;
        let descendants = if is_gone { Descendants::Gone } else { Descendants::Unknown };
        let mut buffer = vec![0; SOCKET_BUFFER_BYTES];
        // No more can arrive after this, even from a process that has survived.
        rustix::net::shutdown(&self.socket, rustix::net::Shutdown::Read).ok();
        while let Ok(count @ 1..) = rustix::io::read(&self.socket, buffer.as_mut_slice()) {
            self.received.extend_from_slice(buffer.get(..count).unwrap_or_default());
            if self.on_read(table).is_err() {
                break;
            }
        }
        let Guardian { process, run_id, .. } = self.guardian;
        let left = clean_up(process, descendants, Arc::clone(&table.context.records), run_id).await;
        self.log.finish().await;
        let jobs = table.rows.values().filter(|row| row.is_running()).count();
        tracing::warn!(process = self.log.name, jobs, left, "a shared process {how}");
    }

    fn save(&self, table: &Table, files: &mut Files) -> io::Result<format::Work> {
        Ok(format::Work::Shared(Box::new(format::Shared {
            name: self.log.name.clone(),
            team: table.context.secrets.scope.team.clone(),
            guardian: self.guardian.save(files)?,
            socket: files.add(&self.socket)?,
            unsent: table.unsent.get(self.sent..).unwrap_or_default().to_vec(),
            received: self.received.clone(),
            log: self.log.output.save(files)?,
            merges_stderr: self.merges_stderr,
            inputs: self.files.0.clone(),
            rows: table.rows.values().filter_map(|row| row.save()).collect(),
        })))
    }

    pub(super) fn restore(
        saved: format::Shared,
        files: &mut Files,
        table: &mut Table,
    ) -> io::Result<Self> {
        let log = ProcessLog::of(saved.name, Output::restore(saved.log, files)?);
        for row in saved.rows {
            let row = Row::restore(row, log.output.mask())?;
            table.rows.insert(row.run_id.lease, Box::new(row));
        }
        (table.unsent, table.due) = (saved.unsent, Some(Instant::now()));
        let guardian = Guardian::adopt(&table.context, &saved.guardian, Duration::ZERO, files)?;
        guardian.subscription.detach();
        Ok(Self {
            guardian,
            socket: UnixStream::from_std(files.take(saved.socket)?.into())?,
            received: saved.received,
            sent: 0,
            log,
            merges_stderr: saved.merges_stderr,
            user: None,
            files: InputFiles(saved.inputs),
            watch: JoinSet::new(),
            held: HeldRows::default(),
        })
    }
}

/// Waits until the first process has ended. Cancel safe.
async fn outcome_of(guardian: &Guardian, records: &RunRecords) -> RunOutcome {
    loop {
        let report = guardian.process.next_report().await;
        if let Some(outcome) = RunOutcome::of_report(report, records, guardian.run_id) {
            return outcome;
        }
    }
}

/// Says how a process has ended, in words that continue the phrase "the process".
fn describe(outcome: Option<&RunOutcome>, is_out_of_memory: bool) -> String {
    match outcome {
        _ if is_out_of_memory => "ran out of memory".to_owned(),
        Some(RunOutcome::Ended(end)) => match end.termination {
            Termination::Code(code) => format!("exited with code {code}"),
            Termination::Signal(signal) => format!("was killed by signal {signal}"),
        },
        Some(RunOutcome::Failed(_) | RunOutcome::NotReady(_)) => "could not start".to_owned(),
        Some(RunOutcome::Lost) => "lost its guardian".to_owned(),
        None => "was killed, because it closed its standard input".to_owned(),
    }
}
