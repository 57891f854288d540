//! The read-only queries that a worker can make.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stint_consensus::Replica;
use stint_core::{ActionName, Job, JobId, LeaseId, Level, State, Stream, Subject, WorkerId};
use stint_worker_api::{
    ActionCatalog, ActionCatalogEntry, Error, InputPage, NotificationContext, parent_key,
};

use super::failed;
use crate::limits::{BACKGROUND_LINE_CHARS_MAX, BACKGROUND_LINES_MAX, CATALOG_BYTES_MAX};

/// Returns the replicas' client addresses. This replica comes first, since a local process is most likely to
/// reach it.
pub(super) fn addresses(replica: &Replica) -> Vec<String> {
    let mut members = Vec::from_iter(replica.members());
    members.sort_by_key(|(id, _)| *id != replica.id());
    members.into_iter().map(|(_, member)| member.client_address).collect()
}

pub(super) fn catalog(
    replica: &Replica,
    worker: WorkerId,
    known: u64,
    after: &str,
) -> ActionCatalog {
    replica.with_state(|state| {
        let declared = state.declared_actions().map(|action| (action, false));
        let all = declared.chain(state.leaving_actions().map(|action| (action, true)));
        // No worker runs a workflow.
        let all = all.filter(|(action, _)| action.offer.workflow.is_none());
        let receiver = state.worker(worker).map(Arc::as_ref);
        let jobs =
            receiver.into_iter().flat_map(|it| it.runs.keys()).filter_map(|id| state.job(*id));
        let running: BTreeSet<_> = jobs.map(|job| &job.spec.action).collect();
        let all = all.filter(|(action, _)| state.is_sent_to(action, receiver, &running));
        // The claim of a job that was renamed since may still be on its way, so the worker keeps that definition.
        let all = all.flat_map(|(action, is_leaving)| {
            let former = running.contains(&action.name).then(|| state.former_names(&action.name));
            let former = former.into_iter().flatten().map(move |name| (name, action, true));
            former.chain([(&action.name, action, is_leaving)])
        });
        let mut rest: Vec<_> = all.filter(|(name, ..)| name.as_str() > after).collect();
        rest.sort_by_key(|&(name, ..)| name);
        let (number, has_newest_level) = (state.declared_number(), state.level() == Level::NEWEST);
        let mut page = ActionCatalog { number, has_newest_level, ..ActionCatalog::default() };
        let (mut bytes, workflows) = (0, workflows_by_step(state));
        for (name, action, is_leaving) in rest {
            if bytes > CATALOG_BYTES_MAX {
                page.has_more = true;
                break;
            }
            let definition = (action.number > known).then(|| action.definition.clone());
            let secrets = state.secrets_for_action(action);
            let secrets: Vec<_> = secrets.iter().map(|secret| secret.id.name.clone()).collect();
            let workflows = workflows.get(action.name.as_str()).into_iter().flatten();
            let callers = callers(state, &action.name, workflows.copied());
            let identity = state.identities().of_action(&action.name).key().to_owned();
            bytes += secrets.iter().map(String::len).sum::<usize>();
            bytes += callers.iter().map(|(name, key)| name.len() + key.len()).sum::<usize>();
            bytes += identity.len() + action.set.len();
            bytes += name.len() + definition.as_ref().map_or(0, String::len);
            let both = action.offer.placement.as_ref().zip(state.worker(worker));
            let is_for_others = both.is_some_and(|(placement, worker)| !placement.allows(worker));
            page.actions.push(ActionCatalogEntry {
                name: name.to_string(),
                definition,
                is_leaving,
                is_for_others,
                team: action.team.as_ref().map(String::from),
                secrets,
                identity,
                set: action.set.to_string(),
                callers,
            });
        }
        page
    })
}

/// Returns the key under which the results of an action's children or steps are kept.
pub(super) fn results_key(state: &State, name: &ActionName) -> String {
    let Some(action) = state.declared_or_leaving(name) else { return parent_key(name, "", None) };
    let team = action.team.as_ref().map(String::from);
    parent_key(state.identities().of_action(name).key(), &action.set, team.as_deref())
}

fn callers<'a>(
    state: &State,
    action: &'a ActionName,
    workflows: impl Iterator<Item = &'a ActionName>,
) -> BTreeMap<String, String> {
    let mut all = BTreeMap::new();
    for named in workflows.chain([action]) {
        let aliases = state.former_names(named).filter(|it| state.action_with_alias(it).is_some());
        let names = aliases.chain([named]).filter(|it| *it != action);
        all.extend(names.map(|name| (name.to_string(), results_key(state, named))));
    }
    all
}

/// Returns the workflows that contain each action, at any depth.
fn workflows_by_step(state: &State) -> BTreeMap<&str, BTreeSet<&ActionName>> {
    let mut all = BTreeMap::<_, BTreeSet<_>>::new();
    for outer in state.declared_actions().chain(state.leaving_actions()) {
        let mut unvisited = Vec::from_iter(&outer.offer.workflow);
        while let Some(workflow) = unvisited.pop() {
            for step in workflow.steps() {
                if all.entry(step.action.as_str()).or_default().insert(&outer.name) {
                    unvisited.extend(state.workflow(&step.action));
                }
            }
        }
    }
    all
}

/// Returns a page of an input of a job that the worker holds. A worker cannot read any other results.
pub(super) async fn input(
    replica: &Replica,
    worker: WorkerId,
    id: JobId,
    parameter: &str,
    from: u64,
) -> Result<InputPage, Error> {
    // The worker may have claimed the job through another replica.
    replica.barrier().await.map_err(failed)?;
    let fan_out = replica.with_state(|state| {
        let job = state
            .job(id)
            .filter(|job| job.running_attempt().is_some_and(|attempt| attempt.worker == worker))?;
        job.inputs().find(|(name, _)| *name == parameter).map(|(_, fan_out)| fan_out)
    });
    let Some(fan_out) = fan_out else {
        return Err(Error::Refused(format!(
            "worker {worker} does not hold a job {id} with this input"
        )));
    };
    let from = usize::try_from(from).unwrap_or(usize::MAX);
    let page = replica.gathered(fan_out, from).await.map_err(failed)?.ok_or_else(|| {
        Error::Refused(format!("job {fan_out} or one of its items is no longer in history"))
    })?;
    Ok(InputPage {
        text: page.text,
        encodings: page.encodings,
        next: page.next.and_then(|next| next.try_into().ok()),
    })
}

pub(super) async fn removed_runs(
    replica: &Replica,
    mut runs: Vec<JobId>,
) -> Result<Vec<JobId>, Error> {
    runs.truncate(stint_core::limits::BULK_MAX);
    replica.removed_runs(runs).await.map_err(failed)
}

/// Decrypts the secrets among `names` that a job names, if the worker holds this lease on it.
pub(super) async fn secrets(
    replica: &Replica,
    worker: WorkerId,
    id: JobId,
    lease: LeaseId,
    names: Vec<String>,
) -> Result<BTreeMap<String, String>, Error> {
    // The lease may have been granted or ended through another replica.
    replica.barrier().await.map_err(failed)?;
    let held = replica.with_state(|state| {
        state.check_not_revoked_or_forgotten(worker).ok()?;
        let job = state.job(id)?;
        job.running_attempt()
            .filter(|attempt| attempt.worker == worker && attempt.lease == lease)
            .map(|_| Arc::clone(job))
    });
    let Some(job) = held else {
        return Err(Error::Refused(format!(
            "worker {worker} does not hold lease {lease} on job {id}"
        )));
    };
    let names = BTreeSet::from_iter(names);
    let select = |state: &State| {
        let mut secrets = state.secrets_for_job(&job);
        secrets.retain(|secret| names.contains(&secret.id.name));
        secrets
    };
    replica.decrypt_secrets(select).await.map_err(failed)
}

/// Returns the context for a notification job that the worker holds. This is the only way for a worker to
/// read output, and it covers only the job that the notification is about.
pub(super) async fn notification_context(
    replica: &Replica,
    worker: WorkerId,
    id: JobId,
) -> Result<NotificationContext, Error> {
    let held = replica.with_state(|state| {
        let job = state
            .job(id)
            .filter(|job| job.running_attempt().is_some_and(|attempt| attempt.worker == worker))?;
        let what = state.notification_of(job)?;
        // A team can submit a job that imitates a notification about anything.
        let team = state.team_of_action(&job.spec.action).cloned();
        let is_readable = team.is_none() || team.as_ref() == state.team_of_subject(&what.subject);
        let is_failing = state.health(&what.subject).map(|health| health.is_failing());
        // A condition that has ended leaves no record.
        let is_failing =
            is_failing.or(matches!(what.subject, Subject::Condition(_)).then_some(false));
        Some((Arc::clone(job), what.job, is_failing.filter(|_| is_readable), team))
    });
    let Some((job, about, is_failing, team)) = held else {
        return Err(Error::Refused(format!(
            "job {id} is not a notification job held by worker {worker}"
        )));
    };
    let about = match about {
        Some(about) => replica.job(about).await.map_err(failed),
        None => Ok(None),
    };
    let is_readable = |about: &Arc<Job>| {
        team.is_none()
            || replica.with_state(|state| state.team_of_action(&about.spec.action) == team.as_ref())
    };
    let about = about.map(|about| about.filter(is_readable));
    let is_run = matches!(&about, Ok(Some(about)) if about.workflow_run().is_some());
    let output = match about {
        Ok(about) => last_lines(replica, about).await.ok().map(|lines| lines.join("\n")),
        Err(_) => None,
    };
    let cluster = Some(hex::encode(replica.cluster()));
    Ok(NotificationContext {
        last_note: last_note(replica, &job).await,
        is_failing,
        output,
        cluster,
        is_run,
        public_url: None,
    })
}

async fn last_note(replica: &Replica, job: &Job) -> Option<String> {
    let (_, line) =
        replica.lines(job, job.extra().line_count.checked_sub(1)?, 1).await.ok()?.pop()?;
    (line.stream == Stream::Note).then_some(line.text)
}

async fn last_lines(replica: &Replica, mut job: Option<Arc<Job>>) -> Result<Vec<String>, Error> {
    let mut texts = Vec::new();
    // A run has no output of its own.
    if let Some(step) = job.as_ref().and_then(|job| Some(job.workflow_run()?.failure.as_ref()?.job))
    {
        job = replica.job(step).await.map_err(failed)?;
    }
    let Some(job) = job else { return Ok(texts) };
    let mut next = job.extra().line_count.saturating_sub(BACKGROUND_LINES_MAX.into());
    loop {
        let wanted = usize::from(BACKGROUND_LINES_MAX) - texts.len();
        let lines = replica.lines(&job, next, wanted).await.map_err(failed)?;
        let Some((last, _)) = lines.last() else { return Ok(texts) };
        next = last + 1;
        let short = |text: &str| text.chars().take(BACKGROUND_LINE_CHARS_MAX).collect::<String>();
        texts.extend(lines.iter().map(|(_, line)| short(&line.text)));
    }
}
