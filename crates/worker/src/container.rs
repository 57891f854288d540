//! A run in a container, by the API that Docker and Podman share.
//!
//! The worker pulls, creates, starts and listens. Removing is the guardian's (`guardian/container.rs`), and
//! the job is not over before that is done: its retry would run beside it.

use std::collections::BTreeSet;
use std::sync::Arc;

use stint_core::{Exit, ExitCause};
use stint_declare::Container;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use crate::guardian::launch::Launch;
use crate::guardian::wire::{End, Ended, Order, Report};
use crate::limits::{ENGINE_LOOK_MAX, LEFTOVER_PAUSE, LEFTOVER_PAUSE_MAX, OBEY_MAX};
use crate::orders::{self, Orders, unless_lost, until_stopped};
use crate::output::Output;
use crate::process::{self, Pipes, Process, Told as _};
use crate::pump::{Lost, pump};
use crate::run::{self, Finish, Lines, NotStarted, Run, SIGKILL, SIGNALED, sleep_until};
use crate::stop::{Due, Stop};

mod allowed;
mod api;
mod created;
mod image;
mod plan;
mod tidy;

pub use allowed::Containers;
use created::{Created, Exited};
use image::Progress;
use plan::Plan;
pub(crate) use tidy::Tidy;

/// Runs the job in this container. Its deadline counts the pull too.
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
        // After a failure too: it may be that of a full disk.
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
    let (close, closed) = oneshot::channel();
    let mut lines = Lines::new(pump(progress.channel, output, progress.line_count, closed));
    let launch = Launch::of_container(plan.named, &context.notes.cgroups);
    let guardian = run.blocking(move |run| run::guard(run, launch, &[])).await?;
    let mut watched =
        Watched { run, created, process: &guardian.process, tasks: JoinSet::new(), said: None };
    let exited = match until_stopped(watched.start(ends), &mut stop, orders).await {
        Ok(Some(Ok(()))) => watched.supervise(&mut stop, orders, &mut lines).await,
        Ok(Some(Err(reason))) => Ok(Some(Err(reason))),
        Ok(None) => Ok(None),
        Err(Lost) => Err(Lost),
    };
    // Without a lease the guardian removes it, and the worker looks for what is left of its note.
    let Ok(exited) = exited else { return Ok(None) };
    let Ok(said) = unless_lost(lines.during(watched.remove()), orders).await else {
        return Ok(None);
    };
    if said.is_lapsed(&context.lease) {
        return Ok(None);
    }
    let is_out_of_memory = matches!(exited, Some(Ok(Exited { is_out_of_memory: true, .. })));
    let note = is_out_of_memory.then(|| "the container ran out of memory".to_owned());
    let exit = run::exit(finish(exited, said, &stop), &stop);
    Ok(run.conclude((exit, note), plan.slot, (lines, close), orders).await)
}

/// How it finished, by what the engine says, if that was waited for, and by what its guardian has `said`.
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
    run: &'a Arc<Run>,
    created: Created,
    process: &'a Process,
    /// What copies its output, and what sends it SIGTERM.
    tasks: JoinSet<()>,
    /// What the guardian has said when it began to remove it.
    said: Option<Finish>,
}

impl Watched<'_> {
    async fn start(&mut self, ends: [std::os::fd::OwnedFd; 2]) -> Result<(), String> {
        match self.process.heard().await {
            Some(Report::Started(_)) => {}
            Some(Report::Failed(reason)) => return Err(reason),
            Some(_) | None => return Err("its guardian is gone".to_owned()),
        }
        let attached = self.created.attach(ends).await?;
        let first = self.created.start().await?;
        self.tasks.spawn(attached.copy(first));
        if let Some(first) = first {
            self.process.link().tell(&Order::Hold(first.pid, first.started));
            // Its name still tells whose it is.
            self.run.context.notes.started(self.run.mark(), first.pid).ok();
        }
        Ok(())
    }

    /// Waits for its end; nothing if it is to be killed before that, or is being killed.
    async fn supervise(
        &mut self,
        stop: &mut Stop,
        orders: &mut watch::Receiver<Orders>,
        lines: &mut Lines,
    ) -> Result<Option<Result<Exited, String>>, Lost> {
        let mut exited = std::pin::pin!(self.created.wait());
        loop {
            let until = match stop.due(Instant::now()) {
                Due::Nothing(until) => until,
                Due::Terminate => {
                    self.tasks.spawn(self.created.clone().terminate());
                    continue;
                }
                Due::Kill => return Ok(None),
            };
            tokio::select! {
                biased;
                said = last_word(self.process) => {
                    self.said = Some(said);
                    return Ok(None);
                }
                exited = &mut exited => return Ok(Some(exited)),
                new = orders::next(orders) => {
                    if new.is_lost {
                        return Err(Lost);
                    }
                    new.apply(Instant::now(), stop);
                }
                Lost = lines.lost() => return Err(Lost),
                () = sleep_until(until) => {}
            }
        }
    }

    /// Returns when nothing of it runs and its output is copied, with what the guardian has said.
    async fn remove(mut self) -> Finish {
        self.process.kill();
        let said = match self.said {
            Some(said) => said,
            None => timeout(OBEY_MAX, last_word(self.process)).await.unwrap_or(Finish::Lost),
        };
        if said != Finish::Lost && process::gone(self.process, ENGINE_LOOK_MAX, &mut None).await {
            self.run.context.notes.end(self.run.attempt.lease);
        } else {
            end_by_force(self.run).await;
        }
        // The rest of its output takes as long as the log does, but an engine that hangs is not waited for.
        loop {
            match timeout(ENGINE_LOOK_MAX, self.tasks.join_next()).await {
                Ok(Some(_)) => {}
                Err(_) if timeout(ENGINE_LOOK_MAX, self.created.is_gone()).await == Ok(true) => {}
                Ok(None) | Err(_) => return said,
            }
        }
    }
}

/// Waits until the guardian ends the container, or has ended itself.
async fn last_word(process: &Process) -> Finish {
    loop {
        match process.heard().await {
            Some(Report::Ended(end)) => return Finish::Ended(end),
            Some(_) => {}
            None => return Finish::Lost,
        }
    }
}

async fn end_by_force(run: &Arc<Run>) {
    let (mut pause, mut is_told) = (LEFTOVER_PAUSE, false);
    loop {
        match run.blocking(|run| run.context.notes.end_runs(&BTreeSet::from([run.mark()]))).await {
            Ok(0) => return,
            Err(error) if !is_told => {
                is_told = true;
                tracing::warn!(job = %run.job.id, %error, "a job waits for the end of its container");
            }
            Ok(_) | Err(_) => {}
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(LEFTOVER_PAUSE_MAX);
    }
}
