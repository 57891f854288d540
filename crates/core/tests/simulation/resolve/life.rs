//! Generates drains, job tokens and child jobs.

use stint_core::{Command, NewJob, Parent, Span};

use super::{numbered, of_run, spec, tokens, worker_id};
use crate::simulation::model::Model;
use crate::simulation::script::Op;

/// Returns the step's command, or `None` if the step is of another kind.
pub(super) fn resolve(op: &Op, model: &Model) -> Option<Command> {
    Some(match op {
        Op::Drain { worker, limit } => {
            let (worker, limit) = (worker_id(*worker), limit.map(Span::from_ms));
            Command::Drain { worker, limit }
        }
        Op::Resume(worker) => Command::Resume { worker: worker_id(*worker) },
        Op::GiveToken { run, fault, secret } => {
            let ((worker, epoch), (job, lease)) = of_run(model, None, *run, *fault);
            Command::GiveToken { worker, epoch, job, lease, hash: tokens::hash(*secret) }
        }
        Op::SubmitChild { run, fault, id, kind, need, retries } => {
            let (_, (job, lease)) = of_run(model, None, *run, *fault);
            Command::Submit(NewJob {
                retries: Some(*retries),
                parent: Some(Parent { job, lease }),
                ..NewJob::new(numbered(*id), model.sequence, spec(*kind, *need))
            })
        }
        _ => return None,
    })
}
