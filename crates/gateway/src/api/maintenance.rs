//! Operations on maintenance.
//!
//! A team sees the maintenance that holds any of its actions, but nothing about the other actions. It can end only
//! maintenance that is limited to its teams.

use std::collections::BTreeSet;

use stint_core::limits::{BULK_MAX, MAINTENANCE_DURATION_MAX, SELECTOR_NAMES_MAX};
use stint_core::{
    ActionName, ActionSelector, Bulk, Command, JobId, Maintenance, MaintenanceId, NewMaintenance,
    State,
};
use stint_proto::v0;
use uuid::Uuid;

use super::{Api, ApiError, Caller, View};
use crate::limits::{HELD_ACTIONS_SHOWN, MAINTENANCE_DURATION_MIN};
use crate::operation::Operation;
use crate::parse::{self, quoted, shown, timestamp};

impl Api {
    pub(crate) async fn list_maintenance(
        &self,
        caller: &Caller,
    ) -> Result<Vec<v0::Maintenance>, ApiError> {
        let list = |state: &State| {
            // A restore's hold sorts last by its id, but is usually the oldest.
            let mut all = in_view(state, caller);
            all.extend(restore_in_view(state, caller));
            all.sort_by_key(|it| it.started_at.map(|at| (at.seconds, at.nanos)));
            all
        };
        self.list(caller, list).await
    }

    pub(crate) async fn start_maintenance(
        &self,
        caller: &Caller,
        request: v0::StartMaintenanceRequest,
    ) -> Result<v0::Maintenance, ApiError> {
        let mut new = read(caller, request)?;
        let actions = self
            .list(caller, |state| {
                let actions = state.actions_held_by(&new);
                // The other operators of a team can then end it, even if the caller has further teams.
                let owners: BTreeSet<_> =
                    actions.iter().filter_map(|it| state.team_of_action(it)).collect();
                new.teams.retain(|team| owners.contains(team));
                actions
            })
            .await?;
        self.check_names(&new.selector, &actions)?;
        let id = new.id;
        self.execute(caller, Command::StartMaintenance(Box::new(new))).await?;
        let started =
            self.replica.with_state(|state| Some(message(state, caller, state.maintenance(id)?)));
        started.ok_or_else(|| ApiError::NoSuchMaintenance(id.to_string()))
    }

    /// Ends maintenance. A prompt repetition succeeds too.
    pub(crate) async fn end_maintenance(
        &self,
        caller: &Caller,
        text: &str,
        dismisses: bool,
    ) -> Result<(), ApiError> {
        let unknown = || ApiError::NoSuchMaintenance(shown(text).to_owned());
        let id = match Uuid::try_parse(text) {
            Ok(id) => MaintenanceId::from_bytes(id.into_bytes()),
            Err(_) if text == "restore" => NewMaintenance::RESTORE,
            Err(_) => return Err(unknown()),
        };
        let readable = View::of(&caller.auth, Operation::ListMaintenance);
        let find = |state: &State| {
            state.maintenance(id).filter(|it| is_visible(state, &readable, it)).cloned()
        };
        let found = self.find(caller, find).await?.ok_or_else(unknown)?;
        if !owns(caller.view(), &found) {
            let user = caller.user().unwrap_or_default();
            return Err(ApiError::NotAuthorized(format!(
                "user {user}: maintenance {id} is not limited to teams in which the token has the role operator"
            )));
        }
        if found.is_restore() {
            // Only an administrator may make a backup.
            self.authorize(caller, Operation::Backup, super::Resource::Any).await?;
        } else if dismisses {
            return Err(ApiError::field("dismiss", "the id `restore` with it", quoted(text)));
        }
        if dismisses {
            self.dismiss_restore(caller).await?;
        }
        self.execute(caller, Command::EndMaintenance { id }).await
    }

    /// Cancels the jobs that a restore holds. The steps that their runs then release, such as cleanups, are held too.
    ///
    /// The surviving runs come first, because one that is lost meanwhile becomes a held job.
    async fn dismiss_restore(&self, caller: &Caller) -> Result<(), ApiError> {
        let surviving: Vec<_> = self.replica.scan_state(|state| {
            let all = state.jobs().filter(|job| state.has_run_from_before_restore(job));
            all.map(|job| job.id).collect()
        });
        self.propose_for_all(caller, &surviving, Bulk::Dismiss).await?;
        let mut canceled = BTreeSet::new();
        loop {
            let held: Vec<_> = self.replica.scan_state(|state| {
                let held = state.jobs().filter(|job| state.restore_of(job).is_some());
                held.map(|job| job.id).filter(|id| canceled.insert(*id)).collect()
            });
            if held.is_empty() {
                return Ok(());
            }
            self.propose_for_all(caller, &held, Bulk::Cancel).await?;
        }
    }

    async fn propose_for_all(
        &self,
        caller: &Caller,
        jobs: &[JobId],
        bulk: fn(Vec<JobId>) -> Bulk,
    ) -> Result<(), ApiError> {
        for ids in jobs.chunks(BULK_MAX) {
            self.propose_bulk(caller, bulk(ids.to_vec()), &mut v0::BulkJobsResponse::default())
                .await?;
        }
        Ok(())
    }

    /// Refuses a name that adds none of the `selected` actions. After a typo, work would run that seems to be held.
    fn check_names(
        &self,
        selector: &ActionSelector,
        selected: &BTreeSet<ActionName>,
    ) -> Result<(), ApiError> {
        let none = ActionSelector::default;
        let actions = selector
            .actions
            .iter()
            .map(|it| ("name", ActionSelector { actions: [it.clone()].into(), ..none() }));
        let tags = selector
            .tags
            .iter()
            .map(|it| ("tag", ActionSelector { tags: [it.clone()].into(), ..none() }));
        let sets = selector
            .sets
            .iter()
            .map(|it| ("set", ActionSelector { sets: [it.clone()].into(), ..none() }));
        let uses = selector
            .uses
            .iter()
            .map(|it| ("shared limit", ActionSelector { uses: [it.clone()].into(), ..none() }));
        for (what, one) in actions.chain(tags).chain(sets).chain(uses) {
            if !self.replica.with_state(|state| selected.iter().any(|it| state.selects(&one, it))) {
                let name = quoted(one.names().next().unwrap_or_default());
                let rest = if *selector == one { "" } else { " and matches the other conditions" };
                return Err(ApiError::NoSuchAction(format!(
                    "nothing was held: none of your actions has the {what} {name}{rest}"
                )));
            }
        }
        if selected.is_empty() {
            return Err(ApiError::NoSuchAction("nothing was held: you have no actions".to_owned()));
        }
        Ok(())
    }
}

/// Converts maintenance to the message that held work carries.
pub(crate) fn hold(maintenance: &Maintenance) -> v0::Hold {
    let NewMaintenance { id, by, reason, .. } = &maintenance.request;
    let until = Some(timestamp(maintenance.until));
    v0::Hold { id: id.to_string(), by: by.clone(), reason: reason.clone(), until }
}

/// Returns the maintenance in progress that the caller may see, except that of a restore, which the status shows as
/// one of the cluster's problems.
pub(super) fn in_view(state: &State, caller: &Caller) -> Vec<v0::Maintenance> {
    let visible =
        state.maintenances().filter(|it| !it.is_restore() && is_visible(state, caller.view(), it));
    visible.map(|it| message(state, caller, it)).collect()
}

/// Returns the hold of a restore or repair, if there is one and the caller may see the whole cluster.
fn restore_in_view(state: &State, caller: &Caller) -> Option<v0::Maintenance> {
    let restore = state.restore().filter(|it| is_visible(state, caller.view(), it))?;
    Some(v0::Maintenance {
        held: u64::try_from(count_held_by_restore(state)).unwrap_or(u64::MAX),
        may_end: View::of(&caller.auth, Operation::Backup).is_all(),
        ..message(state, caller, restore)
    })
}

/// Returns the number of jobs that a restore holds, due or not. A workflow run counts as one.
pub(super) fn count_held_by_restore(state: &State) -> usize {
    state.jobs().filter(|job| job.step().is_none() && state.restore_of(job).is_some()).count()
}

fn read(caller: &Caller, request: v0::StartMaintenanceRequest) -> Result<NewMaintenance, ApiError> {
    let v0::StartMaintenanceRequest { actions, tags, sets, uses, all, duration, reason } = request;
    let selector = ActionSelector {
        actions: actions.into_iter().map(Into::into).collect(),
        tags: tags.into_iter().collect(),
        sets: sets.into_iter().map(Into::into).collect(),
        uses: uses.into_iter().collect(),
    };
    if all != selector.is_empty() || selector.names().count() > SELECTOR_NAMES_MAX {
        return Err(ApiError::InvalidParameters(format!(
            "select either `all`, or 1 to {SELECTOR_NAMES_MAX} names in `actions`, `tags`, `sets` and `uses`"
        )));
    }
    let span = parse::timeout("duration", &duration)?.map_or_default(|it| it.span());
    if !(MAINTENANCE_DURATION_MIN..=MAINTENANCE_DURATION_MAX).contains(&span) {
        let expected =
            format!("a duration from {MAINTENANCE_DURATION_MIN} to {MAINTENANCE_DURATION_MAX}");
        return Err(ApiError::field("duration", expected, quoted(&duration)));
    }
    Ok(NewMaintenance {
        id: MaintenanceId::from_bytes(Uuid::now_v7().into_bytes()),
        selector,
        teams: caller.view().teams().into_iter().flatten().cloned().collect(),
        by: caller.user().unwrap_or_default().to_owned(),
        reason,
        duration: span,
    })
}

fn message(state: &State, caller: &Caller, maintenance: &Maintenance) -> v0::Maintenance {
    let is_own = |action: &str| caller.view().has_action(state, action);
    // The own command of a step is shown as part of its workflow.
    let is_listed = |action: &&ActionName| {
        is_own(action)
            && state.workflow_of_step(action).is_none_or(|it| !maintenance.actions.contains(it))
    };
    let actions = || maintenance.actions.iter().filter(is_listed);
    let held = state.held_counts(maintenance).filter(|(action, _)| is_own(action));
    let running = state.running_during(maintenance).filter(|job| is_own(&job.spec.action));
    let number = |count: usize| u64::try_from(count).unwrap_or(u64::MAX);
    let v0::Hold { id, by, reason, until } = hold(maintenance);
    v0::Maintenance {
        id,
        by,
        reason,
        started_at: Some(timestamp(maintenance.started_at)),
        until,
        actions: actions().take(HELD_ACTIONS_SHOWN).map(String::from).collect(),
        action_count: number(actions().count()),
        held: number(held.map(|(_, count)| count).sum()),
        running: number(running.count()),
        may_end: owns(&View::of(&caller.auth, Operation::EndMaintenance), maintenance),
    }
}

fn is_visible(state: &State, view: &View, maintenance: &Maintenance) -> bool {
    owns(view, maintenance) || maintenance.actions.iter().any(|it| view.has_action(state, it))
}

fn owns(view: &View, maintenance: &Maintenance) -> bool {
    let teams = &maintenance.request.teams;
    view.is_all() || !teams.is_empty() && teams.iter().all(|team| view.has_team(Some(team)))
}
