//! Runs a job in a container, through the API that Docker and Podman share.
//!
//! The worker pulls, creates, starts and attaches. The guardian removes the container
//! (`container` in `stint-guardian`). The job finishes only after that, so that a retry cannot overlap with it.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use stint_core::Exit;
use stint_declare::{Container, Volume};
use stint_guardian::wire::{Order, Report};
use stint_guardian::{ENGINE_QUICK_TIMEOUT, Launch};
use stint_pause::RetryPause;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use crate::handover::{Files, format};
use crate::host::proc::RunId;
use crate::host::wait::{blocking, sleep_until};
use crate::limits::{KILL_TIMEOUT, LEFTOVER_PAUSE, LEFTOVER_PAUSE_MAX};
use crate::output::pump::{LeaseLost, Pump};
use crate::output::{Output, Pipes};
use crate::run::handle::{self, OrderSink as _, Process};
use crate::run::input::InputFiles;
use crate::run::orders::{self, Orders, unless_lease_lost, until_stopped};
use crate::run::parking::ParkPermit;
use crate::run::stop::{Due, Stop};
use crate::run::{
    self, Context, Lines, NotStarted, RunInputs, RunOutcome, Running, SIGKILL, SIGNALED,
};

mod api;
mod attached;
mod cleaner;
mod created;
mod fencing;
mod gpus;
mod image;
mod launcher;
mod login;
mod plan;
mod usage;

use attached::Attached;
use created::{CreatedContainer, Exited, LauncherData};
use image::Progress;
use plan::Plan;

/// Runs the job in a container. The pull counts toward its deadline.
pub(crate) async fn run(
    run: &Arc<RunInputs>,
    spec: &Container,
    input_files: InputFiles,
    input_volumes: Vec<Volume>,
    orders: &mut watch::Receiver<Orders>,
) -> Result<Option<Exit>, NotStarted> {
    let RunInputs { context, job, action, .. } = &**run;
    let mut stop = Stop::new(Instant::now(), run::deadline(job), run::stop_timeout(job));
    let owned_spec = spec.clone();
    let plan = run.blocking(move |run| Plan::new(run, &owned_spec, input_volumes)).await?;
    let mut progress = Progress { sink: run.sink(), line_count: job.extra().line_count };
    let creating = async {
        gpus::check_engine(&plan.api, &plan.gpus).await?;
        let image = image::ensure_present(run, spec, &plan, &mut progress).await;
        // Clean up after a failed pull too, since a full disk may be the cause.
        cleaner::start(run, &plan.api);
        image?;
        CreatedContainer::new(&plan, &spec.image, &mut progress).await
    };
    let (created, launcher) = match until_stopped(Box::pin(creating), &mut stop, orders).await {
        Ok(Some(created)) => created?,
        Ok(None) => return Ok(Some(Exit { cause: stop.cause(), code: 0, signal: None })),
        Err(LeaseLost) => return Ok(None),
    };
    let unreadable = |error| format!("cannot read the job's output: {error}");
    let (pipes, write_ends) = Pipes::new(action.merges_stderr).map_err(unreadable)?;
    let output = Output::new(pipes, action.output, progress.line_count);
    let output = output.masked(run.mask());
    let lines = Lines::new(
        Pump::new(progress.sink, output, progress.line_count).paced_by(&context.progress_pacer),
    );
    let cgroup = context.records.cgroups.for_guardian();
    let launch = Launch { cgroup, container: Some(plan.container_ref), ..Launch::default() };
    let guardian = run.blocking(move |run| run::guard(run, launch, &[])).await?;
    let running = Running {
        run_id: run.run_id(),
        guardian,
        lines,
        result_file: plan.result_file,
        input_files,
    };
    let mut supervisor = Supervisor::new(context, running, created);
    let starting = Box::pin(supervisor.start(write_ends, launcher));
    let exited = match until_stopped(starting, &mut stop, orders).await {
        Ok(Some(Ok(attached))) => return Ok(supervisor.follow(attached, stop, orders).await),
        Ok(Some(Err(reason))) => Some(Err(reason)),
        Ok(None) => None,
        Err(LeaseLost) => return Ok(None),
    };
    Ok(supervisor.conclude(exited, &stop, orders).await)
}

/// Continues a container that the previous executable has saved.
pub(crate) async fn adopt(
    context: &Context,
    running: Running,
    saved: format::Container,
    mut files: Files,
    stop: Stop,
    orders: &mut watch::Receiver<Orders>,
) -> io::Result<Option<Exit>> {
    let created = CreatedContainer::restore(&saved);
    let attached = Attached::restore(saved.attached, &mut files)?;
    let supervisor = Supervisor::new(context, running, created);
    Ok(supervisor.follow(attached, stop, orders).await)
}

/// Determines the outcome from the engine's exit status, if there is one, and the guardian's report.
fn combine_outcomes(
    exited: Option<Result<Exited, String>>,
    reported: RunOutcome,
    stop: &Stop,
) -> RunOutcome {
    match exited {
        Some(Ok(Exited { code, is_out_of_memory: false }))
            if code == SIGNALED + SIGKILL && reported == RunOutcome::Lost =>
        {
            reported
        }
        Some(Ok(Exited { code, .. })) => RunOutcome::of_code(code, stop),
        Some(Err(reason)) => RunOutcome::Failed(reason),
        None => reported,
    }
}

/// A container that has a guardian.
struct Supervisor<'a> {
    context: &'a Context,
    running: Running,
    created: CreatedContainer,
    /// The background tasks that send SIGTERM and copy the remaining output.
    tasks: JoinSet<()>,
    /// The report that the guardian sent when it started removing the container.
    reported: Option<RunOutcome>,
    /// Whether the container's first process was not found after its start.
    is_hidden: bool,
}

/// The reason that supervision of a container ended.
enum Outcome {
    /// The exit that the engine reported, or `None` if the container must be killed or is being killed.
    Ended(Option<Result<Exited, String>>),
    Park(ParkPermit),
    Lost,
}

impl<'a> Supervisor<'a> {
    fn new(context: &'a Context, running: Running, created: CreatedContainer) -> Self {
        Self { context, running, created, tasks: JoinSet::new(), reported: None, is_hidden: false }
    }

    async fn start(
        &mut self,
        write_ends: [std::os::fd::OwnedFd; 2],
        launcher: Option<LauncherData>,
    ) -> Result<Attached, String> {
        let process = &self.running.guardian.process;
        let fault = match process.next_report().await {
            Some(Report::Started(_)) => None,
            Some(Report::Failed(reason)) => return Err(reason),
            Some(Report::NotReady(reason)) => Some(reason),
            Some(_) | None => Some(run::hand_back::LOST_GUARDIAN.to_owned()),
        };
        if let Some(reason) = fault {
            self.reported = Some(RunOutcome::NotReady(reason.clone()));
            return Err(reason);
        }
        if let Some(launcher) = &launcher {
            self.created.install_launcher(launcher.archive.clone()).await?;
        }
        let mut attached = self.created.attach(write_ends, launcher.is_some()).await?;
        let init = self.created.start().await?;
        self.is_hidden = init.is_none();
        if let Some(init) = init {
            attached.watch(init);
            process.link().send_order(&Order::WatchContainer(init.pid, init.started));
            self.context.roots.insert_container(self.running.run_id.lease, init.pid);
            // If this fails, the container can still be found by its name.
            self.context.records.record_leader(self.running.run_id, init.pid).ok();
        }
        if self.context.containers.fences_before_start() {
            fencing::confirm(process, self.is_hidden).await?;
        }
        if let Some(launcher) = &launcher {
            attached.write_input(&launcher.input).await?;
        }
        Ok(attached)
    }

    /// Follows a started container to its end. Returns `None` if the lease is lost or the run is handed over.
    async fn follow(
        mut self,
        mut attached: Attached,
        mut stop: Stop,
        orders: &mut watch::Receiver<Orders>,
    ) -> Option<Exit> {
        let exited = loop {
            let permit = match self.supervise(&mut attached, &mut stop, orders).await {
                Outcome::Ended(exited) => break exited,
                Outcome::Park(permit) => permit,
                // Without a lease the guardian removes it, and the agent cleans up from the run record.
                Outcome::Lost => return None,
            };
            let run_id = self.running.run_id;
            let save = |files: &mut Files| {
                let guarded = self.running.save(files)?;
                let container = self.created.save(attached.save(files)?);
                Ok(format::Work::Container { guarded, container })
            };
            if permit.park(run_id, &stop, save).await {
                self.running.release();
                return None;
            }
        };
        self.tasks.spawn(async move { attached.copy().await });
        self.conclude(exited, &stop, orders).await
    }

    async fn supervise(
        &mut self,
        attached: &mut Attached,
        stop: &mut Stop,
        orders: &mut watch::Receiver<Orders>,
    ) -> Outcome {
        let mut exited = std::pin::pin!(self.created.wait());
        let measured = self.running.guardian.process.measured();
        let mut sampling = Box::pin(usage::sample(&self.created, measured));
        let mut warning = Box::pin(fencing::warn_if_hidden(self.is_hidden));
        let requires_fencing = self.context.containers.requires_fencing();
        loop {
            let until = match stop.due(Instant::now()) {
                Due::Nothing(until) => until,
                Due::Terminate => {
                    self.tasks.spawn(self.created.clone().terminate());
                    continue;
                }
                Due::Kill => return Outcome::Ended(None),
            };
            let is_signaling = !self.tasks.is_empty();
            tokio::select! {
                biased;
                reported = final_report(&self.running.guardian.process, requires_fencing) => {
                    self.reported = Some(reported);
                    return Outcome::Ended(None);
                }
                exited = &mut exited => return Outcome::Ended(Some(exited)),
                new = orders::next(orders) => {
                    if new.is_lost {
                        return Outcome::Lost;
                    }
                    new.apply(Instant::now(), stop);
                }
                _ = self.tasks.join_next(), if is_signaling => {}
                permit = self.context.parking.requested(), if !is_signaling => return Outcome::Park(permit),
                () = sleep_until(until) => {}
                LeaseLost = self.running.lines.lost() => return Outcome::Lost,
                never = &mut warning => match never {},
                never = &mut sampling => match never {},
                () = attached.copy(), if !attached.is_done() => {}
            }
        }
    }

    /// Removes the container, and collects its result and its remaining output.
    async fn conclude(
        self,
        exited: Option<Result<Exited, String>>,
        stop: &Stop,
        orders: &mut watch::Receiver<Orders>,
    ) -> Option<Exit> {
        let Self { context, running, created, tasks, reported, .. } = self;
        let Running { run_id, guardian, mut lines, result_file, input_files } = running;
        let removing = async {
            let reported = remove(context, run_id, &guardian.process, reported).await;
            wait_for_output(&created, tasks).await;
            reported
        };
        let reported = unless_lease_lost(lines.during(removing), orders).await.ok()?;
        drop(input_files);
        if reported.is_expired(&context.lease) {
            return None;
        }
        context.report(run_id.lease, |report| report.usage = guardian.process.measured().take());
        let is_out_of_memory = matches!(exited, Some(Ok(Exited { is_out_of_memory: true, .. })));
        let note = is_out_of_memory.then(|| "the container ran out of memory".to_owned());
        let (exit, note) = if let RunOutcome::NotReady(reason) = reported {
            run::hand_back::after_fault(context, run_id.job, reason)
        } else {
            (run::exit(combine_outcomes(exited, reported, stop), stop), note)
        };
        run::conclude(context, run_id, exit, note, result_file, lines, orders).await
    }
}

/// Kills and removes the container, and returns the guardian's report.
async fn remove(
    context: &Context,
    run_id: RunId,
    process: &Process,
    reported: Option<RunOutcome>,
) -> RunOutcome {
    process.kill();
    let reported = match reported {
        Some(reported) => reported,
        None => {
            timeout(KILL_TIMEOUT, final_report(process, false)).await.unwrap_or(RunOutcome::Lost)
        }
    };
    if reported != RunOutcome::Lost
        && handle::wait_until_gone(process, ENGINE_QUICK_TIMEOUT, &mut None).await
    {
        context.records.end(run_id.lease);
    } else {
        kill_without_guardian(context, run_id).await;
    }
    reported
}

/// Waits until the remaining output is copied. A slow log may take any time, but a hung engine times out.
async fn wait_for_output(created: &CreatedContainer, mut tasks: JoinSet<()>) {
    loop {
        match timeout(ENGINE_QUICK_TIMEOUT, tasks.join_next()).await {
            Ok(Some(_)) => {}
            Err(_) if timeout(ENGINE_QUICK_TIMEOUT, created.is_gone()).await == Ok(true) => {}
            Ok(None) | Err(_) => return,
        }
    }
}

/// Waits until the guardian kills the container or exits. If fencing is required and the guardian cannot
/// trace the container, the job fails.
async fn final_report(process: &Process, requires_fencing: bool) -> RunOutcome {
    loop {
        match process.next_report().await {
            Some(Report::Ended(end)) => return RunOutcome::Ended(end),
            Some(Report::Unfenced(error)) if requires_fencing => {
                return RunOutcome::Failed(fencing::failure(&error));
            }
            Some(Report::Unfenced(error)) => fencing::warn_once(&error),
            Some(_) => {}
            None => return RunOutcome::Lost,
        }
    }
}

async fn kill_without_guardian(context: &Context, run_id: RunId) {
    let mut pause = RetryPause::new(LEFTOVER_PAUSE, LEFTOVER_PAUSE_MAX);
    let mut is_logged = false;
    loop {
        let records = Arc::clone(&context.records);
        match blocking(move || records.kill_runs(&BTreeSet::from([run_id]))).await {
            Ok(0) => return,
            Err(error) if !is_logged => {
                is_logged = true;
                tracing::warn!(job = %run_id.job, %error, "cannot remove a job's container; retrying");
            }
            Ok(_) | Err(_) => {}
        }
        tokio::time::sleep(pause.take()).await;
    }
}
