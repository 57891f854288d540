//! Gives jobs to the forks of a preloaded process.

use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;

use crate::output::Pipes;
use crate::run::RunInputs;
use crate::run::invocation::Invocation;
use crate::run::preload::{Forker, Preloaded};
use crate::run::start::Guardian;
use crate::run::warm::{Origin, Warm};

/// The parts of a job that its fork needs once the job's first process has loaded.
pub(crate) struct Loading {
    pub(super) run: Arc<RunInputs>,
    invocation: Invocation,
    pipes: Pipes,
    write_ends: Vec<OwnedFd>,
}

impl Loading {
    pub(super) fn new(
        run: &Arc<RunInputs>,
        invocation: &Invocation,
        pipes: &Pipes,
        write_ends: &[OwnedFd],
    ) -> io::Result<Box<Self>> {
        Ok(Box::new(Self {
            run: Arc::clone(run),
            invocation: invocation.clone(),
            pipes: pipes.clone(),
            write_ends: write_ends.iter().map(OwnedFd::try_clone).collect::<io::Result<_>>()?,
        }))
    }

    /// Moves the job to the first fork, which takes the place of the loaded process in `guardian` and `warm`. A failure
    /// changes neither.
    pub(super) async fn fork(
        self,
        guardian: &mut Guardian,
        warm: &mut Warm,
    ) -> io::Result<Arc<Preloaded>> {
        let Self { run, invocation, pipes, write_ends: mut files } = self;
        let (forked_warm, input) = Warm::forked(&run, &invocation, &invocation, &pipes)?;
        files.push(input);
        let forker = Forker::new(
            Origin::of(&run, invocation),
            warm.clone_socket()?,
            guardian.process.guardian(),
        );
        let (child, forker) =
            run.blocking(move |run| (forker.fork_first(run, &files), forker)).await;
        let preloaded =
            Preloaded::new(&run.context, std::mem::replace(guardian, child?), Some(forker));
        (guardian.preloaded, *warm) = (Some(Arc::clone(&preloaded)), forked_warm);
        Ok(preloaded)
    }
}

/// Gives the job to a new fork. Returns `None`, before the job has started, if the process is outdated or does not fork.
pub(super) fn start(
    run: &RunInputs,
    invocation: &Invocation,
    preloaded: &Arc<Preloaded>,
) -> Option<(Guardian, Warm, Pipes)> {
    let forker = preloaded.forker.as_ref().filter(|forker| forker.origin.fits(run, invocation))?;
    let fork = || {
        let (pipes, [out, err]) = Pipes::new(run.action.merges_stderr)?;
        let printed = std::mem::take(&mut *forker.load_output.lock());
        for (pipe, bytes) in [&out, &err].into_iter().zip(printed).filter(|(_, it)| !it.is_empty())
        {
            rustix::io::write(pipe, &bytes)?;
        }
        let (warm, input) = Warm::forked(run, &forker.origin.invocation, invocation, &pipes)?;
        let mut guardian = forker.fork(run, run.run_id(), &[out, err, input])?;
        guardian.preloaded = Some(Arc::clone(preloaded));
        Ok((guardian, warm, pipes))
    };
    fork().inspect_err(|error| log_failure(run, error)).ok()
}

pub(super) fn log_failure(run: &RunInputs, error: &io::Error) {
    let (job, action) = (run.job.id, &run.job.spec.action);
    tracing::warn!(%job, %action, %error, "cannot fork a preloaded process; the code is loaded again");
}
