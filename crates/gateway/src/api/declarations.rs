//! Exports the cluster's declarations as TOML, and applies a TOML file to the cluster.

use std::collections::BTreeSet;
use std::sync::Arc;

use stint_consensus::{Error, List, blocking};
use stint_core::{
    ActionName, Command, Declare, DeclaredChange, Filter, Refusal, Reply, Rule, SetName, State,
    Timestamp,
};
use stint_declare::{File, Problem, SourceFile};
use stint_proto::v0;

use super::jobs::expect_done;
use super::{Api, ApiError, Caller, Resource, versions};
use crate::operation::Operation;
use crate::{limits, parse};

mod affected;
mod collisions;
mod current;
mod guard;
mod imports;
mod leftovers;
mod manual;
mod ownership;
mod plan;
mod prune;
mod references;
mod refusals;
mod renames;
mod reuse;
mod revisions;
mod sets;

use current::CurrentDeclarations;
use ownership::Request;
use plan::Plan;
use prune::Prune;

/// The file name used in error messages.
const NAME: &str = "text";

const PLAN_CHANGED: &str = "the declarations have changed since the plan was shown, so nothing was applied; \
    review the new differences and apply again";

impl Api {
    /// Exports all declarations, or those of one set or action, as TOML that can be applied again.
    pub(crate) async fn declarations(
        &self,
        caller: &Caller,
        set: Option<String>,
        action: String,
    ) -> Result<String, ApiError> {
        self.barrier().await?;
        let current =
            self.replica.scan_state(|state| CurrentDeclarations::in_view(state, caller.view()));
        let write = move || {
            let action = Some(action.as_str()).filter(|action| !action.is_empty());
            let file = match &set {
                None => current.whole_file(action)?,
                Some(set) => current.file(set, action)?,
            };
            Ok(stint_declare::write(&file))
        };
        self.run_blocking(caller, write).await
    }

    /// Applies a file atomically. Unchanged declarations are not touched, and if nothing differs nothing is
    /// written to the log.
    pub(crate) async fn declare(
        &self,
        caller: &Caller,
        request: v0::DeclareRequest,
    ) -> Result<v0::DeclareResponse, ApiError> {
        let prune = Prune::of(&request)?;
        let v0::DeclareRequest { text, dry_run: is_dry_run, take_over, plan: agreed, .. } = request;
        let set = parse::label("set", &request.set)?;
        if text.is_empty() {
            return Err(ApiError::field("text", "actions and schedules in TOML", "nothing"));
        }
        let _edit = self.begin_edit(if is_dry_run { "" } else { &request.if_version }).await;
        if !request.if_version.is_empty() {
            let resource = set.as_deref().map_or(Resource::Any, Resource::Set);
            self.authorize(caller, Operation::GetDeclarations, resource).await?;
            let current = self.declarations(caller, set.clone(), request.action).await?;
            versions::check("the declarations", &request.if_version, || {
                Some(versions::of(&current))
            })?;
        }
        let (source, replica) = (Arc::new(SourceFile::of_text(NAME, &text)), self.replica.clone());
        let rollback_of = request.rollback_of.map(u64::from);
        let view = caller.view().clone();
        let parse = move || {
            guard::check_memory(&source.text, replica.memory())?;
            Ok(Arc::new(Request {
                file: wanted(&source, set)?,
                source,
                prune,
                take_over,
                rollback_of,
                view,
            }))
        };
        let request = self.run_blocking(caller, parse).await?;
        if request.file.sets.is_empty() && request.file.manual.is_empty() {
            self.declare_set(caller, request, is_dry_run, &agreed).await
        } else {
            self.declare_sets(caller, request, is_dry_run, &agreed).await
        }
    }

    /// Applies one set. `agreed` is the fingerprint that its plan must have, unless it is empty.
    async fn declare_set(
        &self,
        caller: &Caller,
        request: Arc<Request>,
        is_dry_run: bool,
        agreed: &str,
    ) -> Result<v0::DeclareResponse, ApiError> {
        let Request { file: wanted, source, .. } = &*request;
        let mut refusal = None;
        for _ in 0..limits::DECLARE_TRIES_MAX {
            self.barrier().await?;
            let (plan, warnings) = self.plan(caller, &request, is_dry_run).await?;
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
            let needs_prune_or_keep = leftovers::check_decided(undecided, is_dry_run)?;
            // With no changes left, this may be a retry of a request whose response was lost.
            if !agreed.is_empty() && agreed != fingerprint && !changes.is_empty() {
                return Err(ApiError::Conflict(PLAN_CHANGED.to_owned()));
            }
            let declared = v0::DeclareResponse {
                set: set.to_string(),
                changed: !differences.is_empty(),
                dry_run: is_dry_run,
                differences,
                left_out,
                plan: fingerprint,
                warnings,
                remaining,
                needs_prune_or_keep,
            };
            if changes.is_empty() {
                return Ok(self.add_refusals(wanted, declared).await);
            }
            let is_first = self.replica.with_state(|state| state.declared_number() == 0);
            let new = Declare { set, revision, changes };
            let response = if is_dry_run {
                self.dry_run(caller, new).await?.map(|()| Reply::Ok)
            } else {
                self.propose(caller, Command::Declare(Box::new(new))).await?
            };
            match response {
                Err(other) if is_concurrent_change(&other) => refusal = Some(other),
                Err(other) => {
                    self.replica.with_state(|state| request.check_cause_in_view(state, &other))?;
                    return Err(located(other, wanted, source));
                }
                Ok(_) if is_dry_run => return Ok(declared),
                Ok(reply) => {
                    expect_done(&reply)?;
                    self.wait_for_workers(is_first).await;
                    return Ok(self.add_refusals(wanted, declared).await);
                }
            }
        }
        let revision = self.replica.with_state(State::revision);
        Err(refusal.unwrap_or(Refusal::DeclarationsChanged { revision }).into())
    }

    /// Checks a request against the current declarations, and returns its plan and warnings.
    async fn plan(
        &self,
        caller: &Caller,
        request: &Arc<Request>,
        is_dry_run: bool,
    ) -> Result<(Plan, Vec<String>), ApiError> {
        let mut current = self.replica.scan_state(CurrentDeclarations::from_state);
        let File { set, team, .. } = &request.file;
        if let Some(team) = team.as_ref().filter(|it| !it.is_empty() && current.team(it).is_none())
        {
            // The log is certain to refuse this, and leaves an audit record.
            let changes =
                vec![DeclaredChange::PutRule(Box::new(Rule::Owner(set.clone(), team.clone())))];
            let new = Declare { set: set.clone(), revision: current.revision, changes };
            if !is_dry_run {
                drop(self.propose(caller, Command::Declare(Box::new(new))).await?);
            }
            return Err(Refusal::NoSuchTeam(team.to_string()).into());
        }
        let outdated = self.check_reuse(&mut current, request).await?;
        let of_backup = super::backup::scheduled::warnings(&self.replica, &request.file);
        let (now, mut request) = (self.replica.now(), Arc::clone(request));
        for key in &outdated {
            Arc::make_mut(&mut request).file.rules.remove(key);
        }
        let replica = self.replica.clone();
        let plan = move || {
            checked_plan(&current, &request, of_backup, now, || {
                replica.with_state(State::without_jobs).into_state()
            })
        };
        let (plan, warnings, new_names) = self.run_blocking(caller, plan).await?;
        self.check_no_history(new_names).await?;
        Ok((plan, warnings))
    }

    /// Refuses action names that a team or a token would get together with the jobs of others.
    async fn check_no_history(&self, new_names: BTreeSet<ActionName>) -> Result<(), ApiError> {
        if !new_names.is_empty() {
            let filter = Filter { actions: Some(Arc::new(new_names)), ..Filter::default() };
            let list = List { filter, limit: 1, ..List::default() };
            let (jobs, _) =
                self.replica.list_jobs(&list).await.map_err(ApiError::from_read_error)?;
            if let Some(job) = jobs.first() {
                return Err(ApiError::InvalidParameters(format!(
                    "action {}: history has jobs of this name from outside the team, or that a token would gain by \
                     a rename: choose another name, or let an administrator of the cluster apply the file with --take-over",
                    job.spec.action
                )));
            }
        }
        Ok(())
    }

    /// Runs CPU-heavy work on a blocking thread, in a page slot.
    async fn run_blocking<T: Send + 'static>(
        &self,
        caller: &Caller,
        work: impl FnOnce() -> Result<T, ApiError> + Send + 'static,
    ) -> Result<T, ApiError> {
        let _slot = self.acquire_page_slot(caller).await?;
        blocking(work).await.unwrap_or_else(|_| Err(Error::ShuttingDown.into()))
    }
}

/// Returns the plan of a request, its warnings, and the action names that are new to its team or to a token.
/// Only a rename calls `copy_state`.
fn checked_plan(
    current: &CurrentDeclarations,
    request: &Request,
    backup_warnings: impl IntoIterator<Item = String>,
    now: Timestamp,
    copy_state: impl FnOnce() -> State,
) -> Result<(Plan, Vec<String>, BTreeSet<ActionName>), ApiError> {
    let request = &*revisions::with_current_owner(current, request);
    let request = &*prune::with_members(current, request);
    let Request { file, source, prune, take_over, .. } = request;
    let mut owned = ownership::check(current, request)?;
    let renames = renames::find(current, request)?;
    let after_renames = renames::apply(current, request, &renames, copy_state)?;
    if !request.may_move() {
        owned.new_names.extend(renames.iter().filter_map(|it| it.new_grant(current)).cloned());
    }
    let original = current;
    let current = after_renames.as_ref().unwrap_or(original);
    if request.rollback_of.is_some() {
        revisions::prepare_rollback(current, owned.wanted.to_mut());
    } else {
        leftovers::end_declared_pauses(current, &mut owned.wanted);
    }
    let mut checked = collisions::check(current, &owned.wanted, prune, *take_over, source)?;
    checked.warnings.extend(file.warnings().take(limits::WARNINGS_PER_KIND_MAX));
    checked
        .warnings
        .extend(current.wait_warnings(file).into_iter().take(limits::WARNINGS_PER_KIND_MAX));
    checked.warnings.extend(backup_warnings);
    checked.warnings.extend(current.version_warnings(file).take(limits::WARNINGS_PER_KIND_MAX));
    if request.view.is_all() {
        checked.warnings.extend(
            current.lost_grants(&owned.wanted).into_iter().take(limits::WARNINGS_PER_KIND_MAX),
        );
    }
    let wanted = &*checked.wanted;
    let previous = current.baseline_for(wanted, prune)?;
    imports::check(current, &previous, wanted, request)?;
    references::check(current, &previous, wanted, request)?;
    let mut plan = Plan::new(current, &previous, wanted, prune, &renames, now)?;
    let kept = leftovers::kept(current, &previous, wanted, prune)?;
    // The text of one action says nothing about the rest of its set.
    if !matches!(prune, Prune::Action(_)) {
        plan.remaining = leftovers::remaining(current, &kept, wanted);
    }
    plan.undecided = leftovers::undecided(&kept, wanted, prune);
    checked.warnings.extend(leftovers::forgotten(current, &previous, wanted));
    checked.warnings.extend(renames::suggestions(current, [&previous, &kept], wanted));
    if !plan.changes.is_empty() {
        let whole = revisions::whole_set(current, kept, wanted);
        revisions::record(original, current, &mut plan, &whole, request.rollback_of)?;
    }
    Ok((plan, checked.warnings, owned.new_names.clone()))
}

/// Returns whether the refusal is due to a concurrent change since the plan was computed.
fn is_concurrent_change(refusal: &Refusal) -> bool {
    let cause: &Refusal =
        if let Refusal::Change { refusal, .. } = refusal { refusal } else { refusal };
    matches!(cause, Refusal::DeclarationsChanged { .. } | Refusal::TicksChanged(_))
}

/// Converts a refusal. One about a workflow in the file gets the line of its step.
fn located(refusal: Refusal, wanted: &File, source: &SourceFile) -> ApiError {
    let cause: &Refusal =
        if let Refusal::Change { refusal, .. } = &refusal { refusal } else { &refusal };
    if let Refusal::BadStep { workflow, error } = cause
        && wanted.actions.contains_key(workflow.as_str())
    {
        let mut keys = vec!["actions", workflow, "steps", &error.step];
        keys.retain(|key| !key.is_empty());
        let message = format!("{}: {}", keys.join("."), error.problem);
        return problems_error(&source.problems([(keys, message)]));
    }
    refusal.into()
}

/// Parses and validates the file.
fn wanted(source: &SourceFile, set: Option<String>) -> Result<File, ApiError> {
    let file =
        stint_declare::read(std::slice::from_ref(source)).map_err(|all| problems_error(&all))?;
    if set.is_some() && !file.sets.is_empty() {
        return Err(ApiError::field("set", "no name for a file with [sets.NAME] tables", "a name"));
    }
    let set = set.map_or_else(|| file.set.clone(), SetName::from);
    Ok(file.into_set(set))
}

/// Builds an error with one line per problem, up to a size limit. Its detail `positions` has `LINE:COLUMN` for
/// each line of the message.
fn problems_error(problems: &[Problem]) -> ApiError {
    let (mut lines, mut positions, mut bytes) = (Vec::new(), Vec::new(), 0);
    for problem in problems {
        // A problem may quote a whole script.
        let line: String = problem.to_string().chars().take(limits::PROBLEM_CHARS_MAX).collect();
        let further = ",0:0".repeat(line.matches('\n').count());
        let position = format!("{}:{}{further}", problem.line, problem.column);
        bytes += line.len() + position.len();
        if bytes > limits::PROBLEMS_BYTES_MAX {
            lines.push(format!("and {} more", problems.len() - lines.len()));
            positions.push("0:0".to_owned());
            break;
        }
        lines.push(line);
        positions.push(position);
    }
    ApiError::InvalidParameters(lines.join("\n")).located("positions", positions.join(","))
}
