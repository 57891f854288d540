//! Supplies running backfills with their next ticks. The cursor is in the log, so any leader can continue.

use std::sync::Arc;

use stint_core::limits::BACKFILL_TICKS_PER_ENTRY_MAX;
use stint_core::{Backfill, BackfillChange, BackfillTicks, Command};
use stint_schedule::{PastRange, Timeline};

use crate::blocking::blocking;
use crate::error::Error;
use crate::limits::{BACKFILL_CHECK_PAUSE, BACKFILL_RETRY_DELAY};
use crate::requests::handle::Requests;

/// Runs until shutdown. It is apart from the ticker, so that reading history never delays a live tick.
pub(crate) async fn run(requests: Arc<Requests>) {
    let mut progress = requests.node.applied.progress();
    let mut role = requests.node.role.subscribe();
    loop {
        let is_leader = role.borrow_and_update().is_leader;
        progress.borrow_and_update();
        let due: Vec<_> = {
            let view = requests.node.applied.read();
            view.state
                .running_backfills()
                .filter(|one| is_leader && view.state.wants_ticks(one))
                .cloned()
                .collect()
        };
        if due.is_empty() {
            tokio::time::sleep(BACKFILL_CHECK_PAUSE).await;
            tokio::select! {
                changed = progress.changed(), if is_leader => if changed.is_err() { return },
                changed = role.changed() => if changed.is_err() { return },
            }
        }
        let mut are_all_held = !due.is_empty();
        for backfill in due {
            if requests.storage_refusal(&backfill.request.cron.action).await.is_some() {
                continue;
            }
            are_all_held = false;
            if let Err(error) = extend(&requests, &backfill).await {
                let action = backfill.request.cron.action.as_str();
                tracing::warn!(%error, action, "cannot propose the next ticks of a backfill");
                tokio::time::sleep(BACKFILL_RETRY_DELAY).await;
            }
        }
        if are_all_held {
            tokio::time::sleep(BACKFILL_CHECK_PAUSE).await;
        }
    }
}

/// Proposes the ticks after the backfill's cursor, as many as fit one entry.
async fn extend(requests: &Requests, backfill: &Backfill) -> Result<(), Error> {
    let (request, after) = (&backfill.request, backfill.cursor);
    let (cron, days) = {
        let view = requests.node.applied.read();
        let Some(cron) = view.state.cron(&request.cron) else { return Ok(()) };
        (Arc::clone(cron), view.state.allowed_days(&cron.policy))
    };
    let timeline = Timeline::of(&cron, days).map_err(Error::failed)?;
    let (own, end) = (Arc::clone(&cron), request.until);
    let range = PastRange { from: request.from, to: request.to, after, until: end };
    let list = move || -> Vec<_> {
        timeline
            .past_ticks(&own.history.periods, range)
            .take(BACKFILL_TICKS_PER_ENTRY_MAX)
            .collect()
    };
    let all = blocking(list).await.map_err(|_| Error::ShuttingDown)?;
    let count = all.len();
    let until =
        all.last().filter(|_| count == BACKFILL_TICKS_PER_ENTRY_MAX).map_or(end, |tick| tick.at);
    let ticks = requests.ticks_to_run(cron, all, request.rerun).await?;
    let skipped = u64::try_from(count - ticks.len()).unwrap_or(u64::MAX);
    let (id, cron) = (request.id, request.cron.clone());
    let change = BackfillChange::Extend(BackfillTicks { id, cron, after, until, ticks, skipped });
    let answer = requests.propose(Command::Backfill(Box::new(change)), None).await?;
    answer.map(drop).map_err(|refusal| Error::Aborted(refusal.to_string()))
}
