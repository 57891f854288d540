//! Proposals that reach the log late. A sender that gets no answer repeats its proposal, and the first copy may arrive at
//! any time after the second. Network faults alone rarely produce that order.

use std::time::Duration;

use stint_consensus::Replica;
use stint_core::{Command, Exit, ExitCause, Finished, State};
use stint_test_rng::Rng;

use crate::trace::{Trace, now};

/// The number of recent commands that may arrive again. They span a few seconds.
const RECENT: usize = 60;

/// Returns the command of an entry, if it is one that a worker or the leader would repeat.
pub(crate) fn repeatable(entry: &[u8]) -> Option<Command> {
    let (_, mut command, _) = stint_codec::decode_audited(entry).expect("the entry was applied");
    command.take_claim();
    let is_repeatable = matches!(
        command,
        Command::Register(_)
            | Command::Offer(_)
            | Command::Confirm { .. }
            | Command::Heartbeat { .. }
            | Command::AppendLines { .. }
            | Command::Finish { .. }
            | Command::Leave { .. }
            | Command::Expire { .. }
            | Command::Fire(_)
    );
    is_repeatable.then_some(command)
}

/// Proposes old commands until the faults are healed.
pub(crate) async fn propose(replica: Replica, trace: Trace) {
    let mut rng = Rng::stream(trace.observations().seed, 200 + replica.id().get());
    while trace.observations().healed_at_index.is_none() {
        let command = if rng.one_in(10) {
            pick(&mut rng, &replica.with_state(overtaken_expiries))
        } else {
            let commands = &trace.observations().repeatable;
            pick(&mut rng, commands.rchunks(RECENT).next().unwrap_or_default())
        };
        let result = pick(&mut rng, &replica.with_state(overtaken_results));
        if result.is_some() {
            trace.count("result under an old lease");
        }
        for command in result.into_iter().chain(command) {
            trace.count("late proposal");
            trace.log(now(), "FAULT", &format!("late: {:.200}", format!("{command:?}")));
            // The sender no longer waits for the answer.
            drop(replica.propose(command).await);
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

/// Returns the expiries that a leader could have decided on just before each worker's last renewal.
fn overtaken_expiries(state: &State) -> Vec<Command> {
    let expiries = state.workers().filter_map(|worker| {
        let renewal = worker.renewal.checked_sub(1)?;
        Some(Command::Expire { worker: worker.id, epoch: worker.epoch, renewal })
    });
    expiries.collect()
}

/// Returns a success for each earlier attempt of a running job. Each comes in the attempt's epoch, and in its worker's
/// current epoch, where only the lease shows that it is stale.
fn overtaken_results(state: &State) -> Vec<Command> {
    let mut results = Vec::new();
    for job in state.jobs().filter(|job| job.running_attempt().is_some()) {
        for attempt in job.extra().attempts.iter().filter(|attempt| attempt.end.is_some()) {
            let run = Finished {
                result_encoding: None,
                job: job.id,
                lease: attempt.lease,
                exit: Exit { cause: ExitCause::Own, code: 0, signal: None },
                result: None,
                usage: None,
                output: None,
                error_line: None,
            };
            let worker = attempt.worker;
            let epochs = state.worker(worker).map(|it| it.epoch).into_iter().chain([attempt.epoch]);
            let finish =
                |epoch| Command::Finish { worker, epoch, runs: vec![run.clone()], claim: None };
            results.extend(epochs.map(finish));
        }
    }
    results
}

fn pick(rng: &mut Rng, commands: &[Command]) -> Option<Command> {
    (!commands.is_empty()).then(|| rng.one_of(commands).clone())
}
