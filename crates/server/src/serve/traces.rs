//! Exports job events as traces from the leader.

use stint_consensus::{Error, Replica};
use stint_trace::Traces;

/// Exports applied events while this replica is the leader. Only returns on an error.
pub(crate) async fn export(replica: &Replica, traces: &Traces) -> Error {
    if !traces.is_on() {
        return std::future::pending().await;
    }
    let mut events = replica.events(None);
    loop {
        match events.next().await {
            // Around a leader change, a span may be exported twice or not at all. That is acceptable, because
            // the job record is authoritative.
            Ok(batch) if replica.is_leader() => {
                for event in batch.iter().flat_map(|happening| happening.events.iter()) {
                    traces.record_event(event);
                }
            }
            Ok(_) | Err(Error::Compacted { .. }) => {}
            Err(error) => return error,
        }
    }
}
