//! Exports job events as traces from the leader, and reports lost spans.

use std::convert::Infallible;

use stint_consensus::{Error, Replica};
use stint_trace::Traces;
use tokio::time::{Instant, sleep};

use crate::limits::{ALERTS_POLL_INTERVAL, LOST_SPANS_WARNING_MAX, LOST_SPANS_WARNING_MIN};

/// The topic of the replica's warning about lost spans.
const TOPIC: &str = "traces";

/// Exports applied events while this replica is the leader. Only returns on an error.
pub(crate) async fn export(replica: &Replica, traces: &Traces) -> Error {
    if !traces.is_on() {
        return std::future::pending().await;
    }
    tokio::select! {
        error = export_events(replica, traces) => error,
        never = report_losses(replica, traces) => match never {},
    }
}

async fn export_events(replica: &Replica, traces: &Traces) -> Error {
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
            Err(Error::Compacted { .. }) if replica.is_leader() => traces.record_gap(),
            Ok(_) | Err(Error::Compacted { .. }) => {}
            Err(error) => return error,
        }
    }
}

/// Keeps a warning while spans are being lost, and logs its start and end.
async fn report_losses(replica: &Replica, traces: &Traces) -> Infallible {
    let mut at_last_loss = stint_trace::ExportTotals::default();
    let mut lost_at: Option<Instant> = None;
    loop {
        sleep(ALERTS_POLL_INTERVAL).await;
        let totals = traces.totals();
        let has_recovered = totals.sent > at_last_loss.sent;
        let duration = if has_recovered { LOST_SPANS_WARNING_MIN } else { LOST_SPANS_WARNING_MAX };
        if totals.lost > at_last_loss.lost {
            if lost_at.replace(Instant::now()).is_none() {
                tracing::warn!(why = totals.reason, "trace spans are being lost");
            }
            let warning = format!(
                "trace spans were lost ({} since the start): {}",
                totals.lost, totals.reason
            );
            replica.notice(TOPIC, vec![warning]);
            at_last_loss = totals;
        } else if lost_at.take_if(|at| at.elapsed() > duration).is_some() {
            tracing::info!(total = totals.lost, "no trace spans were lost recently");
            replica.notice(TOPIC, Vec::new());
        }
    }
}
