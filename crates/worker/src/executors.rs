//! The ways to run a job: as a process, in a container, or inside the worker.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use stint_core::{Epoch, Exit};
use stint_declare::{Action, Volume};
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;

use crate::handover::{Files, format};
use crate::host::proc::RunId;
use crate::requirements::secret_names;
use crate::run::access::{self, CA_VARIABLE, Token};
use crate::run::hand_back::{after_failed_start, without_code};
use crate::run::input::{self, Fetched, InputFiles};
use crate::run::kept::Kept;
use crate::run::orders::{self, Orders};
use crate::run::pool::Generation;
use crate::run::preload::Preloaded;
use crate::run::stop::Stop;
use crate::run::warm::Warm;
use crate::run::{
    ClaimedJob, Context, NotStarted, RunInputs, Running, could_not_start, disk_watch, secrets,
    workspace,
};

pub(crate) mod builtin;
pub(crate) mod compaction;
mod container;
pub(crate) mod notify;
mod process;
pub(crate) mod shared;
pub(crate) mod simulated;
pub(crate) mod webhook;

use process::ProcessRun;

/// Runs the command of `action` for an attempt of `job`. Returns when the process is gone or idle, and its
/// output is in the log. Returns `None` if the lease was lost.
pub(crate) async fn command(
    mut context: Context,
    claimed: ClaimedJob,
    action: Arc<Action>,
    kept: Option<Kept>,
    mut orders: watch::Receiver<Orders>,
) -> Option<Exit> {
    let (current, ClaimedJob { job, attempt }) = (*orders.borrow_and_update(), &claimed);
    if current != Orders::default() {
        return current.exit_before_start();
    }
    let Some(submits) = access::submits_of(&action, attempt) else {
        return prepare(context, claimed, action, Vec::new(), kept, orders).await;
    };
    let is_declared = attempt.traits.has_children || !action.submits.is_empty();
    let run_id = RunId { lease: attempt.lease, job: job.id };
    let token = match access::generate(job.id) {
        Ok(text) => Token::of(&context.cluster, attempt.epoch, run_id, text, submits),
        Err(reason) => return Some(could_not_start(reason)),
    };
    let (access, gate) = (token.variables(context.ca.as_deref()), Arc::new(Semaphore::new(1)));
    if is_declared {
        return match orders::unless_stopped(token.register(), &mut orders).await {
            Ok(true) => prepare(context, claimed, action, access, kept, orders).await,
            Ok(false) => None,
            Err(new) => new.exit_before_start(),
        };
    }
    // The upgraded executable would not know the token.
    context.parking.gate = Some(Arc::clone(&gate));
    tokio::select! {
        biased;
        never = token.register_later(gate.try_acquire().ok()?) => match never {},
        exit = prepare(context, claimed, action, access, kept, orders) => exit,
    }
}

/// Fetches what the run needs, and executes it. `access` has the variables of its token.
async fn prepare(
    mut context: Context,
    ClaimedJob { job, attempt }: ClaimedJob,
    mut action: Arc<Action>,
    mut access: Vec<(String, String)>,
    kept: Option<Kept>,
    mut orders: watch::Receiver<Orders>,
) -> Option<Exit> {
    let is_ca = |(name, _): &&(String, String)| name == CA_VARIABLE;
    let kept_ca =
        kept.as_ref().and_then(|kept| kept.previous()?.access.iter().find(is_ca).cloned());
    let fetching = Box::pin(async {
        let (lease, names) = (attempt.lease, secret_names(&action));
        secrets::complete(&mut context.secrets, &context.cluster, job.id, lease, names).await?;
        let mut fetched = input::fetch(&mut context, &job, lease, &action).await?;
        access.extend(workspace::enter(&mut context, &mut action, &mut fetched).await?);
        if let Some(kept_ca) = kept_ca {
            access.retain(|(name, _)| name != CA_VARIABLE);
            access.push(kept_ca);
        } else {
            input::share_ca(&context, lease, &action, &mut access, &mut fetched.files).await?;
        }
        Ok::<_, String>(fetched)
    });
    let fetched = tokio::select! {
        biased;
        fetched = fetching => fetched,
        new = orders::next(&mut orders) => return new.exit_before_start(),
    };
    let mut fetched = match fetched {
        Ok(fetched) => fetched,
        Err(reason) => {
            let failure = NotStarted::Failed(reason);
            return after_failed_start(&context, &job, &attempt, failure, &mut orders).await;
        }
    };
    // Fetching delays all jobs alike, so it does not bring their starts together.
    context.rated_since = context.rated_since.map(|_| Instant::now());
    if let Some(code) = context.code.take() {
        let admitting = Box::pin(code.admit(&context, &fetched.job, &action));
        match orders::unless_stopped(admitting, &mut orders).await {
            Ok(Ok(number)) => context.code_load = number,
            Ok(Err(why)) => return without_code(&context, &job, &attempt, &why, &mut orders).await,
            Err(new) => return new.exit_before_start(),
        }
        if input::needs_file(&fetched.job, &action) {
            match Box::pin(input::move_parameters(&context, attempt.lease, &action, &mut fetched))
                .await
            {
                Ok(variable) => access.push(variable),
                Err(reason) => {
                    let failure = NotStarted::Failed(reason);
                    return after_failed_start(&context, &job, &attempt, failure, &mut orders)
                        .await;
                }
            }
        }
    }
    let Fetched { job, files, volumes } = fetched;
    let watch = disk_watch::files_of(&context, &job, attempt.lease, &files)
        .map(|files| disk_watch::start(&context, attempt.lease, files, &mut orders));
    let (mask, notes) = Default::default();
    let run = Arc::new(RunInputs { context, job, attempt, action, access, mask, notes });
    match watch {
        Some(watch) => Box::pin(watch.during(execute(run, files, volumes, kept, orders))).await,
        None => execute(run, files, volumes, kept, orders).await,
    }
}

/// Starts the process or container of a prepared run, and waits for its end.
async fn execute(
    run: Arc<RunInputs>,
    files: InputFiles,
    volumes: Vec<Volume>,
    kept: Option<Kept>,
    mut orders: watch::Receiver<Orders>,
) -> Option<Exit> {
    let exit = match &run.action.container {
        Some(wanted) => Box::pin(container::run(&run, wanted, files, volumes, &mut orders)).await,
        None => process::run(&run, files, kept, &mut orders).await,
    };
    match exit {
        Ok(exit) => exit,
        Err(mut failure) => {
            if let NotStarted::Failed(reason) = &mut failure {
                *reason = run.mask().text(reason);
            }
            after_failed_start(&run.context, &run.job, &run.attempt, failure, &mut orders).await
        }
    }
}

/// A run that the previous executable has saved.
pub(crate) struct SavedRun {
    pub(crate) saved: format::ParkedRun,
    pub(crate) files: Files,
    /// The process that has forked it.
    pub(crate) preloaded: Option<Arc<Preloaded>>,
    pub(crate) team_files: Option<format::TeamFiles>,
}

/// Continues a run that the previous executable saved. The return value is the same as for
/// [`command`].
pub(crate) async fn adopt(
    context: Context,
    epoch: Epoch,
    run_id: RunId,
    timeout: Duration,
    SavedRun { saved, mut files, preloaded, team_files }: SavedRun,
    mut orders: watch::Receiver<Orders>,
) -> Option<Exit> {
    let watch =
        team_files.map(|files| disk_watch::start(&context, run_id.lease, files, &mut orders));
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
                let mut running = restore(guarded)?;
                running.guardian.preloaded = preloaded;
                let warm =
                    warm.map(|warm| Warm::restore(&context, warm, &mut files)).transpose()?;
                // A guardian of another build cannot be given a new run.
                ProcessRun {
                    context: &context,
                    running,
                    warm,
                    stop,
                    background,
                    ticket: None,
                    loading: None,
                    may_hand_back: false,
                    inputs: None,
                    earlier: Vec::new(),
                }
                .follow(Generation::PAST, Generation::PAST, &mut orders)
                .await
            }
            format::Work::Container { guarded, container } => {
                let running = restore(guarded)?;
                Box::pin(container::adopt(&context, running, container, files, stop, &mut orders))
                    .await?
            }
            format::Work::Shared(_) => unreachable!("the agent adopts shared processes itself"),
        })
    };
    let run = Box::pin(async {
        continuing.await.unwrap_or_else(|error| {
            tracing::error!(job = %run_id.job, %error, "cannot adopt a run after the upgrade");
            None
        })
    });
    match watch {
        Some(watch) => watch.during(run).await,
        None => run.await,
    }
}
