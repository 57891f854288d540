//! Applies a file with several sets.
//!
//! A log entry changes one set. So all sets are first applied to a copy of the state, which finds every error and an
//! order in which each set follows those that it refers to. Then they are proposed in that order, and the manual
//! schedules after them. New sets that refer to each other are first created with the parts that need no other set.

use std::collections::BTreeSet;
use std::sync::Arc;

use sha2::{Digest as _, Sha256};
use stint_core::{
    ActionName, Command, Declare, NewCron, Refusal, Rule, State, StepKind, Timestamp,
};
use stint_declare::File;
use stint_proto::v0;

use super::current::CurrentDeclarations;
use super::ownership::Request;
use super::plan::Plan;
use super::{PLAN_CHANGED, Prune, checked_plan, located, manual};
use crate::api::{Api, ApiError, Caller};
use crate::limits;

/// The result of applying the sets to a copy of the state.
#[derive(Default)]
struct Trial {
    /// The sets that have changes, in order.
    changed: Vec<Arc<Request>>,
    /// The manual schedules that have changes.
    manual: Vec<NewCron>,
    response: v0::DeclareResponse,
    /// The size of the differences in `response`.
    bytes: usize,
    fingerprints: Sha256,
    new_names: BTreeSet<ActionName>,
    undecided: Option<String>,
}

impl Api {
    pub(super) async fn declare_sets(
        &self,
        caller: &Caller,
        request: Arc<Request>,
        is_dry_run: bool,
        agreed: &str,
    ) -> Result<v0::DeclareResponse, ApiError> {
        self.barrier().await?;
        let replica = self.replica.clone();
        let work = move || Trial::run(replica.with_state(State::clone), &request, replica.now());
        let Trial { changed, manual, mut response, new_names, undecided, .. } =
            self.run_blocking(caller, work).await?;
        response.needs_prune_or_keep = super::leftovers::check_decided(undecided, is_dry_run)?;
        self.check_no_history(new_names).await?;
        if !agreed.is_empty() && agreed != response.plan && response.changed {
            return Err(ApiError::Conflict(PLAN_CHANGED.to_owned()));
        }
        response.dry_run = is_dry_run;
        if !is_dry_run {
            for request in changed {
                let mut new = self.declare_set(caller, request, false, "").await?.warnings;
                new.retain(|warning| !response.warnings.contains(warning));
                response.warnings.extend(new);
            }
            for cron in manual {
                self.execute(caller, Command::PutCron(Box::new(cron))).await?;
            }
        }
        Ok(response)
    }
}

impl Trial {
    fn run(mut state: State, whole: &Request, now: Timestamp) -> Result<Self, ApiError> {
        let (mut trial, mut left) = (Self::default(), split(whole));
        let current = CurrentDeclarations::from_state(&state);
        for pass in 1.. {
            let (count, mut first_error) = (left.len(), None);
            left.retain(|request| {
                let Err(error) = trial.add(&mut state, request, now) else { return false };
                first_error.get_or_insert(error);
                true
            });
            let Some(error) = first_error else { break };
            let applied = trial.changed.len();
            for request in
                left.iter().filter(|it| left.len() == count && !current.has_set(&it.file.set))
            {
                let file = independent_part(&state, &request.file);
                let part = Request { file, prune: Prune::Nothing, ..Request::clone(request) };
                // The whole set reports any error in the next pass.
                drop(trial.add(&mut state, &Arc::new(part), now));
            }
            if left.len() == count && trial.changed.len() == applied
                || pass == limits::SET_PASSES_MAX
            {
                return Err(error);
            }
        }
        for (difference, cron) in manual::changes(&state, whole, now)? {
            state.apply(now, Command::PutCron(Box::new(cron.clone()))).reply?;
            trial.fingerprints.update(&difference.text);
            trial.report(difference);
            trial.manual.push(cron);
        }
        let digest = trial.fingerprints.clone().finalize();
        let number = digest.iter().take(16).fold(0, |sum, byte| sum << 8 | u128::from(*byte));
        (trial.response.set, trial.response.plan) =
            (whole.file.set.to_string(), format!("{number:032x}"));
        Ok(trial)
    }

    /// Applies one set to the copy. An error changes nothing.
    fn add(
        &mut self,
        state: &mut State,
        request: &Arc<Request>,
        now: Timestamp,
    ) -> Result<(), ApiError> {
        let Request { file, source, .. } = &**request;
        if let Some(team) =
            file.team.as_ref().filter(|it| !it.is_empty() && state.team(it).is_none())
        {
            return Err(Refusal::NoSuchTeam(team.to_string()).into());
        }
        let current = CurrentDeclarations::from_state(state);
        let (plan, warnings, new_names) =
            checked_plan(&current, request, None, now, || state.clone())?;
        let Plan {
            set,
            revision,
            differences,
            left_out,
            fingerprint,
            changes,
            remaining,
            undecided,
            ..
        } = plan;
        if !changes.is_empty() {
            let command = Command::Declare(Box::new(Declare { set, revision, changes }));
            if let Err(refusal) = state.apply(now, command).reply {
                request.check_cause_in_view(state, &refusal)?;
                return Err(located(refusal, file, source));
            }
            self.changed.push(Arc::clone(request));
        }
        self.fingerprints.update(fingerprint);
        self.new_names.extend(new_names);
        self.response.warnings.extend(warnings);
        self.response.remaining.extend(remaining);
        self.undecided = self.undecided.take().or(undecided);
        self.response.left_out += left_out;
        for difference in differences {
            self.report(difference);
        }
        Ok(())
    }

    fn report(&mut self, difference: v0::Difference) {
        self.response.changed = true;
        if self.bytes < limits::DIFFERENCES_BYTES_MAX {
            self.bytes += difference.text.len();
            self.response.differences.push(difference);
        } else {
            self.response.left_out += 1;
        }
    }
}

/// Returns the declarations of a file that others can refer to, as far as they need nothing that is missing.
fn independent_part(state: &State, file: &File) -> File {
    let exists = |name: &str| {
        state.offers(name)
            || stint_core::BUILT_IN_ACTIONS.contains(&name)
            || file.actions.get(name).is_some_and(|it| it.workflow.is_none())
    };
    let is_complete = |name: &str| {
        let steps = file
            .actions
            .get(file.workflow_of_step(name).unwrap_or(name))
            .map(stint_declare::Action::steps);
        steps.unwrap_or_default().iter().all(|step| match &step.kind {
            StepKind::Action => exists(&step.action),
            StepKind::Wait { action, .. } => exists(action),
            StepKind::Command | StepKind::Approval { .. } => true,
        })
    };
    let mut part = File { schedules: Vec::new(), ..file.clone() };
    part.actions.retain(|name, _| is_complete(name));
    part.action_configs.retain(|name, _| part.actions.contains_key(name));
    part.rules.retain(|_, rule| {
        matches!(rule, Rule::Team(..) | Rule::Pool(..))
            || matches!(rule, Rule::Notifier(name, it) if file.senders.contains_key(name) || exists(&it.action))
    });
    part
}

/// Returns a request for each set, those without a team first.
fn split(whole: &Request) -> Vec<Arc<Request>> {
    let mut first = whole.file.clone();
    let mut files = std::mem::take(&mut first.sets);
    files.insert(0, first);
    files.sort_by_key(|file| file.team.is_some());
    let request = |file| {
        let file = File { manual: Vec::new(), ..file };
        let (source, prune, view) =
            (Arc::clone(&whole.source), whole.prune.clone(), whole.view.clone());
        Arc::new(Request {
            file,
            source,
            prune,
            take_over: whole.take_over,
            rollback_of: None,
            view,
        })
    };
    files.into_iter().map(request).collect()
}
