//! Runs a job in a container, through the API that Docker and Podman share.
//!
//! The worker pulls, creates, starts and attaches. The guardian removes the container
//! (`guardian/container.rs`). The job finishes only after that, so that a retry cannot overlap with it.

use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, Once};

use stint_core::{Exit, ExitCause};
use stint_declare::Container;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use crate::guardian::launch::Launch;
use crate::guardian::wire::{End, Ended, Order, Report};
use crate::handover::{Files, Ticket, format};
use crate::limits::{ENGINE_LOOK_MAX, LEFTOVER_PAUSE, LEFTOVER_PAUSE_MAX, OBEY_MAX};
use crate::orders::{self, Orders, unless_lost, until_stopped};
use crate::output::Output;
use crate::proc::Mark;
use crate::process::{self, Pipes, Process, Told as _};
use crate::pump::{Lost, Pump};
use crate::run::{
    self, Context, Finish, Lines, NotStarted, Run, Running, SIGKILL, SIGNALED, sleep_until,
};
use crate::stop::{Due, Stop};

mod allowed;
mod api;
mod attached;
mod created;
mod image;
mod plan;
mod tidy;

pub use allowed::Containers;
use attached::Attached;
use created::{Created, Exited};
use image::Progress;
use plan::Plan;
pub(crate) use tidy::Tidy;

/// Runs the job in a container. The pull counts toward its deadline.
pub(crate) async fn run(
    run: &Arc<Run>,
    wanted: &Container,
    orders: &mut watch::Receiver<Orders>,
) -> Result<Option<Exit>, NotStarted> {
    let Run { context, job, action, .. } = &**run;
    let mut stop = Stop::new(Instant::now(), run::deadline(job), run::stop_timeout(job));
    let copy = wanted.clone();
    let plan = run.blocking(move |run| Plan::new(run, &copy)).await?;
    let mut progress = Progress { channel: run.channel(), line_count: job.line_count };
    let creating = async {
        let image = image::provide(run, wanted, &plan, &mut progress).await;
        // Clean up after a failed pull too, since a full disk may be the cause.
        context.tidy.begin(run, &plan.api);
        image?;
        Created::new(&plan, &mut progress).await
    };
    let created = match until_stopped(Box::pin(creating), &mut stop, orders).await {
        Ok(Some(created)) => created?,
        Ok(None) => return Ok(Some(Exit { cause: stop.cause(), code: 0, signal: None })),
        Err(Lost) => return Ok(None),
    };
    let unreadable = |error| format!("cannot read its output: {error}");
    let (pipes, ends) = Pipes::new(action.merges_stderr).map_err(unreadable)?;
    let output = Output::new(pipes, action.output, progress.line_count).map_err(unreadable)?;
    let output = output.masked(run.mask());
    let lines = Lines::new(Pump::new(progress.channel, output, progress.line_count));
    let launch = Launch::of_container(plan.named, &context.notes.cgroups);
    let guardian = run.blocking(move |run| run::guard(run, launch, &[])).await?;
    let running = Running { mark: run.mark(), guardian, lines, slot: plan.slot };
    let mut watched = Watched { context, running, created, tasks: JoinSet::new(), said: None };
    let exited = match until_stopped(watched.start(ends), &mut stop, orders).await {
        Ok(Some(Ok(attached))) => return Ok(watched.follow(attached, stop, orders).await),
        Ok(Some(Err(reason))) => Some(Err(reason)),
        Ok(None) => None,
        Err(Lost) => return Ok(None),
    };
    Ok(watched.conclude(exited, &stop, orders).await)
}

/// Continues a container that the previous program has saved.
pub(crate) async fn adopt(
    context: &Context,
    running: Running,
    (saved, mut files): (format::Container, Files),
    stop: Stop,
    orders: &mut watch::Receiver<Orders>,
) -> io::Result<Option<Exit>> {
    let created = Created::restore(&saved);
    let attached = Attached::restore(saved.attached, &mut files)?;
    let watched = Watched { context, running, created, tasks: JoinSet::new(), said: None };
    Ok(watched.follow(attached, stop, orders).await)
}

/// Determines the outcome from the engine's exit status, if there is one, and the guardian's report.
fn finish(exited: Option<Result<Exited, String>>, said: Finish, stop: &Stop) -> Finish {
    match exited {
        Some(Ok(Exited { code, is_out_of_memory: false }))
            if code == SIGNALED + SIGKILL && said == Finish::Lost =>
        {
            said
        }
        Some(Ok(Exited { code, .. })) => {
            let is_by_order = stop.cause() != ExitCause::Own;
            Finish::Ended(End { how: Ended::Code(code), is_by_order, is_lapsed: false })
        }
        Some(Err(reason)) => Finish::Failed(reason),
        None => said,
    }
}

/// A container that has a guardian.
struct Watched<'a> {
    context: &'a Context,
    running: Running,
    created: Created,
    /// The request that sends it SIGTERM, and at its end the copying of its remaining output.
    tasks: JoinSet<()>,
    /// The guardian's report from when it began to remove the container.
    said: Option<Finish>,
}

/// Why supervising a container has stopped.
enum Outcome {
    /// The engine's report of its end, or `None` if it is to be killed or is being killed.
    Ended(Option<Result<Exited, String>>),
    Park(Ticket),
    Lost,
}

impl Watched<'_> {
    async fn start(&mut self, ends: [std::os::fd::OwnedFd; 2]) -> Result<Attached, String> {
        let process = &self.running.guardian.process;
        match process.heard().await {
            Some(Report::Started(_)) => {}
            Some(Report::Failed(reason)) => return Err(reason),
            Some(_) | None => return Err("its guardian is gone".to_owned()),
        }
        let mut attached = self.created.attach(ends).await?;
        if let Some(first) = self.created.start().await? {
            attached.watch(first);
            process.link().tell(&Order::Hold(first.pid, first.started));
            self.context.roots.insert(self.running.mark.lease, first.pid);
            // If this fails, the container can still be found by its name.
            self.context.notes.started(self.running.mark, first.pid).ok();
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
            let ticket = match self.supervise(&mut attached, &mut stop, orders).await {
                Outcome::Ended(exited) => break exited,
                Outcome::Park(ticket) => ticket,
                // Without a lease the guardian removes it, and the agent cleans up from the run record.
                Outcome::Lost => return None,
            };
            let mark = self.running.mark;
            let save = |files: &mut Files| {
                let guarded = self.running.save(files)?;
                let container = self.created.save(attached.save(files)?);
                Ok(format::Work::Container { guarded, container })
            };
            if ticket.park(mark, &stop, save).await {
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
                said = last_word(&self.running.guardian.process, requires_fencing) => {
                    self.said = Some(said);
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
                ticket = self.context.parking.asked(), if !is_signaling => return Outcome::Park(ticket),
                () = sleep_until(until) => {}
                Lost = self.running.lines.lost() => return Outcome::Lost,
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
        let Self { context, running, created, tasks, said } = self;
        let Running { mark, guardian, mut lines, slot } = running;
        let removing = async {
            let said = remove(context, mark, &guardian.process, said).await;
            wait_for_output(&created, tasks).await;
            said
        };
        let said = unless_lost(lines.during(removing), orders).await.ok()?;
        if said.is_lapsed(&context.lease) {
            return None;
        }
        let is_out_of_memory = matches!(exited, Some(Ok(Exited { is_out_of_memory: true, .. })));
        let note = is_out_of_memory.then(|| "the container ran out of memory".to_owned());
        let exit = run::exit(finish(exited, said, stop), stop);
        run::conclude(context, mark, (exit, note), (slot, lines), orders).await
    }
}

/// Waits until nothing of the container runs, and returns the guardian's report.
async fn remove(context: &Context, mark: Mark, process: &Process, said: Option<Finish>) -> Finish {
    process.kill();
    let said = match said {
        Some(said) => said,
        None => timeout(OBEY_MAX, last_word(process, false)).await.unwrap_or(Finish::Lost),
    };
    if said != Finish::Lost && process::gone(process, ENGINE_LOOK_MAX, &mut None).await {
        context.notes.end(mark.lease);
    } else {
        end_by_force(context, mark).await;
    }
    said
}

/// Waits for the rest of the output as long as the log takes, but not for an engine that hangs.
async fn wait_for_output(created: &Created, mut tasks: JoinSet<()>) {
    loop {
        match timeout(ENGINE_LOOK_MAX, tasks.join_next()).await {
            Ok(Some(_)) => {}
            Err(_) if timeout(ENGINE_LOOK_MAX, created.is_gone()).await == Ok(true) => {}
            Ok(None) | Err(_) => return,
        }
    }
}

/// Waits until the guardian ends the container, or has ended itself.
/// If fencing is required, a guardian that cannot trace the container fails the job.
async fn last_word(process: &Process, requires_fencing: bool) -> Finish {
    static WARNED: Once = Once::new();
    loop {
        match process.heard().await {
            Some(Report::Ended(end)) => return Finish::Ended(end),
            Some(Report::Unfenced(error)) if requires_fencing => {
                return Finish::Failed(format!(
                    "its guardian cannot trace the container, which could outlive its lease: {error}; \
                     allow ptrace, or set worker.containers.require_fencing = false"
                ));
            }
            Some(Report::Unfenced(error)) => WARNED.call_once(|| {
                tracing::warn!(
                    error,
                    "guardians cannot trace containers, so a container outlives a worker that is killed \
                     together with its guardians, until `stint worker remove-containers` removes it"
                );
            }),
            Some(_) => {}
            None => return Finish::Lost,
        }
    }
}

async fn end_by_force(context: &Context, mark: Mark) {
    let (mut pause, mut is_told) = (LEFTOVER_PAUSE, false);
    loop {
        let notes = Arc::clone(&context.notes);
        match run::blocking(move || notes.end_runs(&BTreeSet::from([mark]))).await {
            Ok(0) => return,
            Err(error) if !is_told => {
                is_told = true;
                tracing::warn!(job = %mark.job, %error, "cannot remove a job's container; retrying");
            }
            Ok(_) | Err(_) => {}
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(LEFTOVER_PAUSE_MAX);
    }
}
