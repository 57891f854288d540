//! Runs a job as a process on the host.

use std::io;
use std::path::Path;
use std::sync::Arc;

use stint_core::{Exit, Line, Stream};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::handover::format::Background;
use crate::host::service;
use crate::host::wait::blocking;
use crate::isolation::FILES;
use crate::limits::INLINE_RESULT_BYTES_MAX;
use crate::output::pump::Pump;
use crate::output::{Output, Pipes};
use crate::run::input::InputFiles;
use crate::run::invocation::Invocation;
use crate::run::isolate::isolate;
use crate::run::kept::{Kept, KeptProcess};
use crate::run::orders::{self, Orders};
use crate::run::pool::Generation;
use crate::run::result::{self, ResultFile};
use crate::run::start::Guardian;
use crate::run::stop::Stop;
use crate::run::supply::{Source, Ticket};
use crate::run::warm::{self, Warm};
use crate::run::{
    Context, Lines, NotStarted, RunInputs, Running, deadline, disconnect_timeout, guard, hand_back,
    late_start, launch, preload, stop_timeout,
};

mod follow;
mod fork;
mod supervisor;

pub(super) use follow::ProcessRun;
use fork::Loading;

/// A process that has received its job.
struct Started {
    guardian: Guardian,
    pipes: Pipes,
    warm: Option<Warm>,
    result_file: ResultFile,
    loading: Option<Box<Loading>>,
}

pub(super) async fn run(
    run: &Arc<RunInputs>,
    mut input_files: InputFiles,
    kept: Option<Kept>,
    orders: &mut watch::Receiver<Orders>,
) -> Result<Option<Exit>, NotStarted> {
    let RunInputs { context, job, action, .. } = &**run;
    let (mut kept, mut earlier) = (kept.and_then(Kept::take), Vec::new());
    input_files.0.extend(kept.iter_mut().flat_map(|kept| kept.files.0.drain(..)));
    let (started, ticket, spare_generation, warm_generation) = loop {
        let team = run.team().unwrap_or_default();
        if let Some(KeptProcess { idle, previous, .. }) = kept.take().map(|kept| *kept)
            && let Some(started) = proceed(run, &previous, idle.process).await?
        {
            earlier = idle.earlier;
            break (started, idle.ticket, Generation::PAST, idle.generation);
        }
        let (source, ticket) = if action.reuse > 0 || action.preloads {
            let acquiring = Box::pin(
                context
                    .supply(&job.spec.action, action, disconnect_timeout(&run.attempt))
                    .acquire(run),
            );
            match orders::unless_stopped(acquiring, orders).await {
                Ok((source, ticket)) => (source, Some(ticket)),
                Err(new) => return Ok(new.exit_before_start()),
            }
        } else {
            (Source::New, None)
        };
        let (spare, warm) = (context.spare.generation(team), context.warm.generation(team));
        let source = match unless_too_late(run, source, warm, orders).await {
            Ok(source) => source,
            Err(exit) => return Ok(exit),
        };
        if let Some(started) = start_from(run, source, ticket.as_ref()).await? {
            break (started, ticket, spare, warm);
        }
    };
    let Started { guardian, pipes, warm, result_file, loading } = started;
    let output = Output::new(pipes, action.output, job.extra().line_count);
    let mut pump = Pump::new(run.sink(), output.masked(run.mask()), job.extra().line_count);
    if let Some(notes) = run.notes.get().filter(|notes| !notes.is_empty()) {
        pump.add(
            notes.iter().map(|text| Line { stream: Stream::Note, text: text.clone() }).collect(),
        );
    }
    let lines = Lines::new(pump.paced_by(&context.progress_pacer));
    let running = Running { run_id: run.run_id(), guardian, lines, result_file, input_files };
    let stop = Stop::new(Instant::now(), deadline(job), stop_timeout(job));
    let background = if action.waits_for_background {
        Background::Wait
    } else if action.leaves_background {
        Background::Leave
    } else {
        Background::Kill
    };
    let may_hand_back = hand_back::is_allowed(job, &run.attempt);
    let inputs = Some(run);
    Ok(ProcessRun {
        context,
        running,
        warm,
        stop,
        background,
        ticket,
        loading,
        may_hand_back,
        inputs,
        earlier,
    }
    .follow(spare_generation, warm_generation, orders)
    .await)
}

/// Returns `source`, or the exit of a job that has waited too long for it. A process that has yet to load asks later.
async fn unless_too_late(
    run: &RunInputs,
    source: Source,
    generation: Generation,
    orders: &mut watch::Receiver<Orders>,
) -> Result<Source, Option<Exit>> {
    let asks_later = matches!(source, Source::New) && reports_load(run);
    let Some(since) = run.context.rated_since.filter(|_| !asks_later) else { return Ok(source) };
    let answer = late_start::may_begin(&run.context, run.attempt.epoch, run.run_id(), since);
    let exit = match orders::unless_stopped(Box::pin(answer), orders).await {
        Ok(true) => return Ok(source),
        Ok(false) => Some(late_start::GIVEN_BACK),
        Err(new) => new.exit_before_start(),
    };
    if let Source::Warm(idle) = source {
        run.context.warm.put(generation, *idle);
    }
    Err(exit)
}

/// Checks whether a new process is asked to say when it has loaded. For one that runs a single job, a rate counts its start.
fn reports_load(run: &RunInputs) -> bool {
    run.context.rated_since.is_some() && run.action.reuse > 1
}

/// Gives the job to the process of the previous job in its series. Returns `None` if that does not fit, and has been retired.
async fn proceed(
    run: &Arc<RunInputs>,
    previous: &RunInputs,
    (guardian, mut warm): (Guardian, Warm),
) -> Result<Option<Started>, NotStarted> {
    let Context { lease, roots, .. } = &run.context;
    if lease.may_start(run.attempt.lease)
        && let Some(mut invocation) =
            warm.invocation().and_then(|last| run.invocation_after(previous, last))
        && let Some(dir) =
            invocation.environment.get(result::VARIABLE).and_then(|it| Path::new(it).parent())
    {
        let result_file = ResultFile::for_process(dir, run.attempt.lease, None)?.with_rules_of(run);
        invocation.environment.insert(result::VARIABLE.to_owned(), result_file.path());
        if let Some(pipes) = warm.proceed(invocation) {
            roots.insert(run.attempt.lease, guardian.process.guardian());
            return Ok(Some(Started {
                guardian,
                pipes,
                warm: Some(warm),
                result_file,
                loading: None,
            }));
        }
    }
    start_from(run, Source::Warm(Box::new((guardian, warm))), None).await
}

/// Gives the job to a process. Returns `None` if `source` was unusable, and has been discarded.
async fn start_from(
    run: &Arc<RunInputs>,
    source: Source,
    ticket: Option<&Ticket>,
) -> Result<Option<Started>, NotStarted> {
    let preloaded =
        if let Source::Fork(preloaded) = &source { Some(Arc::clone(preloaded)) } else { None };
    let _permit = match preloaded.as_ref().and_then(|preloaded| preloaded.forker.as_ref()) {
        Some(forker) => forker.permits.acquire().await.ok(),
        None => None,
    };
    let inputs = Arc::clone(run);
    // This can block on files, the user database and the spawn.
    let started = blocking(move || start(&inputs, source)).await?;
    match ticket.zip(preloaded.as_ref()) {
        Some((ticket, preloaded)) if started.is_some() => ticket.keep(&run.context, preloaded),
        Some((ticket, preloaded)) => ticket.discard(&run.context, preloaded),
        None => {}
    }
    Ok(started)
}

fn start(run: &Arc<RunInputs>, source: Source) -> Result<Option<Started>, NotStarted> {
    let (invocation, result_file) = match prepare(run) {
        Ok(prepared) => prepared,
        Err(error) => {
            if let Source::Warm(idle) = source {
                warm::retire(*idle);
            }
            return Err(error);
        }
    };
    let process = match source {
        Source::Warm(idle) => warm::resume(run, &invocation, *idle),
        Source::Fork(preloaded) => fork::start(run, &invocation, &preloaded),
        Source::New => return start_new(run, invocation, result_file).map(Some),
    };
    Ok(process.map(|(guardian, warm, pipes)| Started {
        guardian,
        pipes,
        warm: Some(warm),
        result_file,
        loading: None,
    }))
}

fn prepare(run: &RunInputs) -> Result<(Invocation, ResultFile), NotStarted> {
    let Context { lease, records, .. } = &run.context;
    let mut invocation = run.invocation().map_err(service::with_sandbox)?;
    let (place, notes) = isolate(&run.context, &run.job.spec.action, &run.action, &mut invocation)?;
    run.notes.get_or_init(|| notes);
    let account = invocation.account.as_ref();
    let dir = place
        .filter(|_| account.is_none())
        .map_or_else(|| records.dir.clone(), |it| it.join(FILES));
    let result_file = ResultFile::for_process(&dir, run.attempt.lease, account)?.with_rules_of(run);
    invocation.environment.insert(result::VARIABLE.to_owned(), result_file.path());
    if !lease.may_start(run.attempt.lease) {
        return Err(NotStarted::LeaseExpired);
    }
    if run.action.reuse > 0 {
        invocation.environment.insert(warm::VARIABLE.to_owned(), "1".to_owned());
        // The file of another user exists already, and must be removed anyway.
        if invocation.account.is_none() {
            let bytes_max = INLINE_RESULT_BYTES_MAX.to_string();
            invocation.environment.insert(warm::INLINE_VARIABLE.to_owned(), bytes_max);
        }
    }
    Ok((invocation, result_file))
}

fn start_new(
    run: &Arc<RunInputs>,
    mut invocation: Invocation,
    result_file: ResultFile,
) -> Result<Started, NotStarted> {
    let Context { records, program, roots, .. } = &run.context;
    let preloads = preload::is_enabled(&run.context, &run.action);
    let start_error = |error: io::Error| {
        NotStarted::NotReady(format!("cannot start the guardian process: {error}"))
    };
    let (pipes, write_ends) = Pipes::new(run.action.merges_stderr).map_err(start_error)?;
    if reports_load(run) {
        invocation.environment.insert(warm::READY_VARIABLE.to_owned(), "1".to_owned());
    }
    let warm = (run.action.reuse > 0 || preloads).then(|| Warm::new(run, &invocation, &pipes));
    let (warm, input) = warm.transpose().map_err(start_error)?.unzip();
    let loading = preloads.then(|| Loading::new(run, &invocation, &pipes, &write_ends));
    let loading = loading.transpose().map_err(start_error)?;
    let files: Vec<_> = write_ends.into_iter().chain(input).collect();
    if preloads {
        invocation.environment.insert(preload::VARIABLE.to_owned(), "1".to_owned());
    }
    invocation.confinement.nice =
        invocation.confinement.nice.or_else(|| launch::default_nice(&run.context));
    let mut launch = launch::for_process(invocation, run.attempt.lease, &records.cgroups, program)?;
    launch.leaves_background = run.action.leaves_background;
    let guardian = guard(run, launch, &files)?;
    roots.insert(run.attempt.lease, guardian.process.guardian());
    Ok(Started { guardian, pipes, warm, result_file, loading })
}
