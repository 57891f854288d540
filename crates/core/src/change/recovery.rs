//! Resets a cluster after a restore from backup or a repair from the surviving replicas.
//!
//! An unknown number of entries may have been lost. So all workers are declared dead, and the counters skip
//! ahead: a lease or cron generation that is still known outside the cluster is never issued again.

use crate::change::{lease, remote_workers};
use crate::record::limits::RESTORE_COUNTER_GAP;
use crate::record::{Events, Generation, LeaseId, Reply};
use crate::state::{Members, State};

pub(crate) fn reset_after_recovery(state: &mut State, events: &mut Events) -> Reply {
    lease::end_all(state, events);
    remote_workers::reset_after_recovery(state);
    // Roles, removed ids, invitations and the replicas' files belonged to the previous cluster.
    state.members = Members::default();
    state.credentials.lines.clear();
    state.last_lease = LeaseId(skip_ahead(state.last_lease.0));
    state.last_generation = Generation(skip_ahead(state.last_generation.0));
    Reply::Ok
}

/// Returns a counter value beyond any that the previous cluster issued. The cap keeps repeated restores from
/// exhausting the counter.
fn skip_ahead(number: u64) -> u64 {
    number.saturating_add(RESTORE_COUNTER_GAP).min(u64::MAX / 2).max(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skipped_numbers_increase_without_overflowing() {
        assert_eq!(skip_ahead(7), 7 + RESTORE_COUNTER_GAP);
        let last = skip_ahead(u64::MAX / 2 - 1);
        assert_eq!((last, skip_ahead(last)), (u64::MAX / 2, u64::MAX / 2));
    }
}
