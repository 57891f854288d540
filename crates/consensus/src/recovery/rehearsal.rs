//! Repairs a copy of a data directory, and applies its log in memory. Nothing is started, so nothing can run or be sent.

use std::path::Path;

use stint_core::{Command, Level, State, Timestamp, WorkerId};
use stint_storage::Store;

use crate::apply::applied::restore_view;
use crate::apply::missing_output;
use crate::config::Member;
use crate::error::Error;
use crate::failure::Failure;
use crate::limits::formation::REHEARSAL_COPIES_MAX;
use crate::recovery::repair::{SurvivorInfo, open, repair};
use crate::recovery::restore::invalid;
use crate::recovery::skip::{fails, find_command};
use crate::secret_keys::SecretKeys;

/// The outcome that a repair would have now.
#[derive(Debug)]
pub struct Rehearsal {
    /// The data before the repair.
    pub survivor: SurvivorInfo,
    /// The state of the repaired cluster after its first entries.
    pub state: State,
    /// Whether workers had a lease at the last entry, so that a working cluster would have added more.
    pub had_workers: bool,
    /// Whether the replica lacks job output from before it joined.
    pub lacks_output: bool,
    /// Whether the replica lacks the key of the stored secrets.
    pub lacks_secret_key: bool,
}

/// Rehearses the repair of a replica, which may be running, with copies in the empty directory `scratch`.
pub fn rehearse(
    dir: &Path,
    scratch: &Path,
    id: WorkerId,
    member: &Member,
    now: Timestamp,
) -> Result<Rehearsal, Error> {
    let copy = scratch.join("data");
    let attempt = || {
        if !Store::copy_log_and_state(dir, &copy)? {
            return Err(invalid(
                "the replica wrote a checkpoint during each copy; try again, or stop it first",
            ));
        }
        replay(dir, &copy, repair(&copy, id, member, now)?, id, now)
    };
    let mut outcome = attempt();
    // A copy that was made during a write can look damaged.
    for _ in 1..REHEARSAL_COPIES_MAX {
        if outcome.is_err() && std::fs::remove_dir_all(&copy).is_ok() {
            outcome = attempt();
        }
    }
    outcome
}

fn replay(
    dir: &Path,
    copy: &Path,
    survivor: SurvivorInfo,
    id: WorkerId,
    now: Timestamp,
) -> Result<Rehearsal, Error> {
    let store = open(copy)?;
    let view = restore_view(&store, &Failure::new(id)).map_err(Error::failed)?;
    let (mut state, first) = (view.state, view.applied.map_or(0, |id| id.index + 1));
    let apply = |state: &mut State, first, end| {
        let failed = find_command(&store, first, end, |_, proposal| fails(state, proposal))?;
        failed.map_or(Ok(()), |index| Err(invalid(format!("entry {index} cannot be applied"))))
    };
    let repaired_at = survivor.last.1 + 1;
    apply(&mut state, first, repaired_at)?;
    let had_workers = state.workers().any(|worker| worker.is_ready());
    apply(&mut state, repaired_at, u64::MAX)?;
    // The only member raises the level at once, and its first entry shows how much time was lost.
    let at = now.max(state.now().plus(stint_core::Span::from_ms(1)));
    drop(state.apply(at, Command::RaiseLevel { to: Level::NEWEST }));
    let keys = SecretKeys::open(dir)?;
    let lacks_secret_key = state.secret_key().is_some_and(|record| keys.get(record.id).is_none());
    let lacks_output = missing_output::is_set(&store.log)?;
    Ok(Rehearsal { survivor, state, had_workers, lacks_output, lacks_secret_key })
}
