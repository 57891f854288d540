//! Plans the schedules with `manual = true`. They belong to no set, so no file removes them.

use stint_core::{CronKinds, NewCron, State, Timestamp};
use stint_declare::{File, Schedule, Subject, differences};
use stint_proto::v0;
use stint_schedule::Replaced;

use super::current::schedule;
use super::ownership::Request;
use super::plan::{FirstRuns, describe, new_cron};
use crate::api::ApiError;

/// Returns the crons to put, each with its difference from the state.
pub(super) fn changes(
    state: &State,
    Request { file, view, .. }: &Request,
    now: Timestamp,
) -> Result<Vec<(v0::Difference, NewCron)>, ApiError> {
    let all = std::iter::once(file).chain(&file.sets).flat_map(|file| &file.manual);
    let (mut changes, mut first_runs) = (Vec::new(), FirstRuns::new());
    let kinds = CronKinds::new(state);
    for manual in all {
        if !view.has_action(state, &manual.action) {
            let action = &manual.action;
            return Err(ApiError::NotAuthorized(format!(
                "the token's teams have no action \"{action}\""
            )));
        }
        let previous = state.cron(manual.key()).map(|cron| &**cron);
        let mut wanted = Schedule { is_manual: false, ..manual.clone() };
        // Unchanged values keep the version that the cluster has given them.
        if let Some(stored) = previous.and_then(|it| it.spec.parameters.as_ref())
            && wanted.parameters.repeats(stored)
        {
            wanted.parameters.clone_from(stored);
        }
        let [old, new] = [previous.map(schedule), Some(wanted)]
            .map(|one| File { schedules: one.into_iter().collect(), ..File::default() });
        let found = differences(&old, &new, false);
        if let Some(difference) =
            found.iter().find(|it| matches!(it.subject, Subject::Schedule { .. }))
        {
            let replaced = state.cron(manual.key()).map(|it| Replaced::new(state, &kinds, it));
            let cron = new_cron(manual, replaced.as_ref(), now.max(state.now()), &mut first_runs)?;
            changes.push((describe(difference, None), cron));
        }
    }
    Ok(changes)
}
