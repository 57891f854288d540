//! Records and reads the revisions of sets.
//!
//! A revision holds its whole set as a jobs file, so a rollback is an ordinary apply of that file, with all its checks.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use stint_consensus::{RevisionBody, shorten};
use stint_core::limits::{REVISION_ACTIONS_BYTES_MAX, REVISION_SUMMARY_BYTES_MAX};
use stint_core::{
    ActionId, DeclaredChange, NewRevision, Revision, RevisionNote, Rule, RuleKey, SetName, Subject,
};
use stint_declare::{File, Schedule};
use stint_proto::v0;

use super::current::CurrentDeclarations;
use super::ownership::Request;
use super::plan::Plan;
use crate::api::teams::View;
use crate::api::{Api, ApiError, Caller};
use crate::parse;

/// The most differences that a summary names.
const SUMMARIZED_MAX: usize = 5;

impl Api {
    pub(crate) async fn list_revisions(
        &self,
        caller: &Caller,
        request: v0::ListRevisionsRequest,
    ) -> Result<Vec<v0::Revision>, ApiError> {
        let mut set = parse::label("set", &request.set)?.map(SetName::from);
        let _slot = self.acquire_page_slot(caller).await?;
        self.barrier().await?;
        let action = request.action.as_str();
        let ids = self.replica.with_state(|state| {
            set = set.take().or_else(|| Some(state.declared_action(action)?.set.clone()));
            let steps = state.workflow(action).into_iter().flat_map(|workflow| workflow.steps());
            state.actions_stored_as(steps.map(|step| &step.action).chain([&action.into()]))
        });
        let has_action = !action.is_empty();
        let is_visible = self.revisions_in(caller.view().clone());
        let latest: Option<BTreeMap<_, _>> = request.latest.then(|| {
            self.replica.with_state(|state| {
                state.revised_sets().map(|set| (set.clone(), state.revision_of_set(set))).collect()
            })
        });
        let is_wanted = move |it: &Revision| {
            is_visible(it)
                && !(has_action && it.note.actions.is_disjoint(&ids))
                && latest
                    .as_ref()
                    .is_none_or(|all| all.get(&it.set).is_none_or(|last| it.number >= *last))
        };
        let found =
            self.replica.revisions(set, is_wanted).await.map_err(ApiError::from_read_error)?;
        Ok(found.iter().map(describe).collect())
    }

    pub(crate) async fn get_revision(
        &self,
        caller: &Caller,
        request: v0::GetRevisionRequest,
    ) -> Result<v0::GetRevisionResponse, ApiError> {
        let v0::GetRevisionRequest { set, number } = request;
        let _slot = self.acquire_page_slot(caller).await?;
        self.barrier().await?;
        let is_visible = self.revisions_in(caller.view().clone());
        let is_wanted =
            move |it: &Revision| is_visible(it) && (number == 0 || it.number == u64::from(number));
        let found = self.replica.revisions(Some(set.as_str().into()), is_wanted).await;
        let Some(found) = found.map_err(ApiError::from_read_error)?.into_iter().next() else {
            return Err(ApiError::NoSuchRevision { set: parse::shown(&set).to_owned(), number });
        };
        let revision = Some(describe(&found));
        let RevisionBody { text, differences, .. } =
            self.replica.revision_body(found).await.map_err(ApiError::from_read_error)?;
        Ok(v0::GetRevisionResponse { revision, differences, text })
    }

    /// Returns the test for the revisions that a caller may read. Those of a removed team belong to the cluster.
    pub(super) fn revisions_in(&self, view: View) -> impl Fn(&Revision) -> bool + Send + use<> {
        let teams = self.replica.with_state(stint_core::State::team_identities);
        move |it| {
            view.has_team(
                it.note.team.as_ref().filter(|team| teams.get(*team) == Some(&it.team_identity)),
            )
        }
    }
}

fn describe(revision: &Revision) -> v0::Revision {
    v0::Revision {
        set: revision.set.to_string(),
        number: revision.number,
        at: Some(parse::timestamp(revision.at)),
        user: revision.user.clone(),
        summary: revision.note.summary.clone(),
        rollback_of: revision.note.rollback_of,
    }
}

/// Keeps a rollback from giving an existing set back to an earlier owner.
pub(super) fn with_current_owner<'a>(
    current: &CurrentDeclarations,
    request: &'a Request,
) -> Cow<'a, Request> {
    let mut request = Cow::Borrowed(request);
    if request.rollback_of.is_some() && current.has_set(&request.file.set) {
        request.to_mut().file.team = None;
    }
    request
}

/// Makes the text of a revision keep the current pauses, and empty the action configs that were added since.
pub(super) fn prepare_rollback(current: &CurrentDeclarations, file: &mut File) {
    for schedule in file.schedules.iter_mut().filter(|it| current.cron(&it.key()).is_some()) {
        schedule.paused = None;
    }
    for name in file.actions.keys().filter(|name| current.config(name).is_some()) {
        file.action_configs.entry(name.clone()).or_default();
    }
}

/// Returns the set as it will be: the file, and the declarations that are `kept` besides.
pub(super) fn whole_set(current: &CurrentDeclarations, kept: File, wanted: &File) -> File {
    let mut file = wanted.clone();
    file.actions.extend(kept.actions);
    file.calendars.extend(kept.calendars);
    file.rules.extend(kept.rules);
    file.senders.extend(kept.senders);
    file.schedules.extend(kept.schedules);
    file.schedules.sort_by_key(Schedule::key);
    for schedule in &mut file.schedules {
        let is_paused =
            schedule.paused.or_else(|| Some(current.cron(&schedule.key())?.is_paused()));
        schedule.paused = is_paused.filter(|is_paused| *is_paused);
    }
    for name in file.actions.keys() {
        if let Some(config) = current.config(name) {
            file.action_configs.entry(name.clone()).or_insert_with(|| config.clone());
        }
    }
    file.exclusive = file
        .rules
        .get(&RuleKey::Exclusive(file.set.clone()))
        .map(|it| matches!(it, Rule::Exclusive(_)));
    if let Some(Rule::Owner(_, team)) = file.rules.get(&RuleKey::Owner(file.set.clone())) {
        file.team = Some(team.clone());
    }
    file
}

/// Adds its revision to a plan. A set that is older than its history first gets one for its present declarations.
pub(super) fn record(
    before: &CurrentDeclarations,
    renamed: &CurrentDeclarations,
    plan: &mut Plan,
    whole: &File,
    rollback_of: Option<u64>,
) -> Result<(), ApiError> {
    let owner = before.team_of_set(&plan.set).cloned();
    if !before.revised_sets.contains(&plan.set) && before.has_set(&plan.set) {
        let summary = "the set before its first recorded change".to_owned();
        let note = RevisionNote {
            summary,
            team: owner.clone(),
            is_baseline: true,
            ..RevisionNote::default()
        };
        plan.changes.push(change(before, note, &before.file(&plan.set, None)?, String::new()));
    }
    let texts = plan.differences.iter().map(|it| it.text.as_str());
    let more = |count: u64| (count > 0).then(|| format!("and {count} more"));
    let mut headings = texts.clone().filter_map(|text| text.lines().next());
    let mut summary: Vec<_> = headings.by_ref().take(SUMMARIZED_MAX).map(str::to_owned).collect();
    summary.extend(more(headings.fold(plan.left_out, |count, _| count + 1)));
    let mut summary = summary.join(", ");
    shorten(&mut summary, REVISION_SUMMARY_BYTES_MAX);
    let differences =
        texts.map(str::to_owned).chain(more(plan.left_out)).collect::<Vec<_>>().join("\n");
    let team = whole.team.clone().or(owner).filter(|team| !team.is_empty());
    let note = RevisionNote {
        summary,
        actions: first_ids(
            &plan.actions.iter().map(|it| renamed.identities.of_action(it)).collect(),
        ),
        team,
        rollback_of,
        is_baseline: false,
    };
    plan.changes.push(change(renamed, note, whole, differences));
    Ok(())
}

fn first_ids(all: &BTreeSet<ActionId>) -> BTreeSet<ActionId> {
    let mut bytes = 0;
    let fits = |id: &&ActionId| {
        bytes += id.key().len();
        bytes <= REVISION_ACTIONS_BYTES_MAX
    };
    all.iter().take_while(fits).cloned().collect()
}

fn change(
    current: &CurrentDeclarations,
    note: RevisionNote,
    set: &File,
    differences: String,
) -> DeclaredChange {
    let table = &current.identities;
    let actions = set.actions.keys().filter(|name| table.of_action(name).key() != name.as_str());
    let schedules = set.schedules.iter().map(|it| Subject::Schedule(it.key()));
    let all = actions.cloned().map(Subject::Action).chain(schedules);
    let identities = all.filter_map(|name| table.of(&name).map(|id| (name, id))).collect();
    let body = RevisionBody { text: stint_declare::write(set), differences, identities }.encode();
    DeclaredChange::AddRevision(Box::new(NewRevision { note, body }))
}
