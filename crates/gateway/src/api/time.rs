//! Resets log time after the clocks were ahead.

use std::collections::BTreeMap;

use stint_core::{Command, Refusal, State, TimeReset};
use stint_proto::v0;

use super::{Api, ApiError, Caller, expect_done};
use crate::limits;
use crate::parse::timestamp;

impl Api {
    /// Moves log time back to the clocks if it is ahead of them, or only reports what that would do.
    pub(crate) async fn reset_time(
        &self,
        caller: &Caller,
        is_dry_run: bool,
    ) -> Result<v0::ResetTimeResponse, ApiError> {
        let mut refusal = Refusal::LogTimeChanged;
        for _ in 0..limits::RESET_TIME_TRIES_MAX {
            let slot = self.acquire_page_slot(caller).await?;
            let reset = self.replica.plan_time_reset().await.map_err(ApiError::from_read_error)?;
            drop(slot);
            let Some(reset) = reset else {
                let now = Some(timestamp(self.replica.now()));
                return Ok(v0::ResetTimeResponse { from: now, to: now, ..Default::default() });
            };
            let response = self.replica.with_state(|state| describe(state, &reset));
            let command = Command::ResetTime(Box::new(reset));
            if is_dry_run {
                self.replica.check_proposal(&caller.origin(), &command).await??;
                return Ok(response);
            }
            match self.propose(caller, command).await? {
                Err(stale @ (Refusal::LogTimeChanged | Refusal::TicksChanged(_))) => {
                    refusal = stale;
                }
                reply => return expect_done(&reply?).map(|()| response),
            }
            tokio::time::sleep(limits::RESET_TIME_RETRY_DELAY).await;
        }
        Err(refusal.into())
    }
}

fn describe(state: &State, reset: &TimeReset) -> v0::ResetTimeResponse {
    let parts: BTreeMap<_, _> = reset.crons.iter().map(|it| (it.generation, it)).collect();
    let early = state.crons().filter_map(|cron| {
        let ranges = &parts.get(&cron.generation)?.fired_early;
        Some(v0::EarlyTicks {
            action: cron.spec.action.to_string(),
            name: cron.name.as_deref().unwrap_or_default().to_owned(),
            first: Some(timestamp(ranges.first()?.first)),
            last: Some(timestamp(ranges.last()?.last)),
        })
    });
    let mut fired_early: Vec<_> = early.collect();
    fired_early.sort_by_key(|it| it.first.map(|at| at.seconds));
    fired_early.truncate(limits::EARLY_CRONS_LISTED_MAX);
    let (from, to) = (Some(timestamp(reset.from)), Some(timestamp(reset.to)));
    v0::ResetTimeResponse { changed: true, from, to, fired_early }
}
