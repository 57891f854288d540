//! Samples of the commands and checkpoint fields for `disconnect_timeout`.

use std::sync::Arc;

use stint_core::{
    Claims, Command, Disconnect, DisconnectedRun, Epoch, ExitCause, LeaseId, Parts, Previous,
    Profile, Span,
};

use super::{JOB, worker_id};

const TIMEOUT: Option<Span> = Some(Span::from_ms(3_600_000));

pub(crate) fn commands() -> Vec<(&'static str, Command)> {
    let (worker, epoch) = (worker_id(), Epoch(3));
    let run = DisconnectedRun { job: JOB, lease: LeaseId(7), renewal: 12 };
    let mut all = vec![
        ("reconnect", Command::Disconnect(Disconnect::Reconnect { worker, epoch })),
        ("expire_run", Command::Disconnect(Disconnect::Expire(run))),
        ("confirm_off", Command::Disconnect(Disconnect::ConfirmOff { worker })),
    ];
    for mut command in super::commands() {
        if let Command::Register(new) = &mut command {
            new.previous = Previous { epoch, recorded_epoch: Epoch(2), recorded_claims: 9 };
            new.profile = Some(Arc::new(Profile { keeps_runs: true, ..Profile::default() }));
        } else if let Command::Offer(new) = &mut command {
            new.actions.values_mut().for_each(|offer| offer.traits.disconnect_timeout = TIMEOUT);
        } else if let Command::Finish { runs, .. } = &mut command {
            *runs = vec![super::exit(ExitCause::LeaseLost)];
        } else {
            continue;
        }
        all.push((super::command_name(&command), command));
    }
    all
}

pub(crate) fn parts() -> Parts {
    let mut parts = super::machines::parts();
    let worker = Arc::make_mut(&mut parts.workers[0]);
    (worker.inherited_up_to, worker.claims) =
        (LeaseId(7), Claims { applied: 9, at_last_timeout: 8 });
    Arc::make_mut(&mut parts.jobs[0]).extra_mut().attempts[0].traits.disconnect_timeout = TIMEOUT;
    parts
}
