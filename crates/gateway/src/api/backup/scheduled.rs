//! The rights and the health of the action that `[cluster.backup]` declares.

use stint_consensus::Replica;
use stint_core::{Cron, DeclaredAction, Job, Rule, Span, State, Subject, Timeout, Timestamp};
use stint_declare::{Action, BACKUP_ACTION, File, REPLICA_LABEL, is_backup};
use stint_schedule::Schedule;

use crate::limits::BACKUP_OVERDUE_AFTER;
use crate::parse::timestamp;

/// A title, which stays the same while the problem lasts, and the detail.
type Reason = (&'static str, String);

/// Returns the reasons why the scheduled backups do not protect the cluster. One without `[cluster.backup]` has none.
pub(in crate::api) fn problems(replica: &Replica) -> Vec<Reason> {
    let now = replica.now();
    let of_runs = replica.with_state(|state| {
        declared(state).map(|action| failure(state).or_else(|| delay(state, action, now)))
    });
    let Some(of_runs) = of_runs else { return Vec::new() };
    of_runs.into_iter().chain(missing_key(replica)).collect()
}

/// Returns whether the token of a job's current run may download a backup.
pub(in crate::api) fn may_back_up(state: &State, job: &Job) -> bool {
    if job.spec.action != BACKUP_ACTION {
        return false;
    }
    let worker = job.running_attempt().and_then(|run| state.worker(run.worker));
    let Some((action, worker)) = declared(state).zip(worker) else { return false };
    let selector = action.offer.placement.as_ref().and_then(|it| it.selector.as_ref());
    // A remote worker can give itself the replicas' label, or a local action of this name.
    let mut labels = worker.labels();
    // A team controls its hosts, so only the labels of their invitations count.
    if let Some(remote) = &worker.remote
        && state
            .teams()
            .any(|(_, team)| team.workers.as_ref().is_some_and(|it| it.matches(&remote.labels)))
    {
        labels.clone_from(&remote.labels);
    }
    labels.remove(REPLICA_LABEL);
    worker.remote.is_none() || selector.is_some_and(|selector| selector.matches(&labels))
}

/// Returns the warnings for a file that is being applied.
pub(in crate::api) fn warnings(replica: &Replica, file: &File) -> Vec<String> {
    if !file.has_backup() {
        return Vec::new();
    }
    let notifies = |rule: &Rule| {
        matches!(rule, Rule::Cluster(alerts) if !alerts.notify.is_empty())
            || matches!(rule, Rule::Default(_, notify) if notify.get(&stint_core::Occasion::Failure).is_some())
    };
    let has_notifier = file.rules.values().any(notifies)
        || replica
            .with_state(|state| state.cluster_alerts().is_some_and(|it| !it.notify.is_empty()));
    let unreported = "a failed or overdue backup sends no cluster alert until [cluster] or [defaults] has `notify`";
    let of_key = missing_key(replica).map(|(title, detail)| format!("{title}: {detail}"));
    of_key.into_iter().chain((!has_notifier).then(|| unreported.to_owned())).collect()
}

fn declared(state: &State) -> Option<&DeclaredAction> {
    let declared = state.declared_action(BACKUP_ACTION).filter(|it| it.team.is_none())?;
    let action = Action::parse(BACKUP_ACTION, &declared.definition).ok()?;
    is_backup(BACKUP_ACTION, &action).then_some(declared.as_ref())
}

fn last_success(state: &State) -> Option<Timestamp> {
    state.health(&Subject::Action(BACKUP_ACTION.into()))?.last_success
}

fn failure(state: &State) -> Option<Reason> {
    let failures = state.troubled_of(BACKUP_ACTION).filter_map(|health| health.failing);
    let last = failures.map(|failing| failing.last).max_by_key(|run| run.at)?;
    let job = last.job.filter(|_| Some(last.at) > last_success(state))?;
    let detail =
        format!("see `stint job logs {job}`, and try again with `stint cron run {BACKUP_ACTION}`");
    Some(("the last backup failed", detail))
}

fn delay(state: &State, action: &DeclaredAction, now: Timestamp) -> Option<Reason> {
    let allowed =
        action.offer.defaults.deadline.as_ref().map_or(BACKUP_OVERDUE_AFTER, Timeout::span);
    let detail = match state.crons_of(BACKUP_ACTION).next() {
        Some(cron) => format!(
            "none has succeeded since one was due at {}; see `stint cron get {BACKUP_ACTION}` and \
             `stint job list --action {BACKUP_ACTION}`",
            timestamp(overdue_tick(cron, last_success(state), allowed, now)?)
        ),
        None => {
            format!("its schedule was deleted; apply the file of the set \"{}\" again", action.set)
        }
    };
    Some(("a backup is overdue", detail))
}

/// Returns the first tick after the last success, once `allowed` or two more ticks have passed. It uses the expression
/// and not the cron's progress, because a paused or blocked cron makes no backups either.
fn overdue_tick(
    cron: &Cron,
    success: Option<Timestamp>,
    allowed: Span,
    now: Timestamp,
) -> Option<Timestamp> {
    let schedule = Schedule::parse_stored(&cron.schedule, cron.time_zone.as_deref()).ok()?;
    let next = |after| schedule.next_after(after, cron.anchor);
    let due = next(success.map_or(cron.anchor, |at| at.max(cron.anchor)))?;
    (now > due.plus(allowed) || next(due).and_then(next).is_some_and(|third| now > third))
        .then_some(due)
}

fn missing_key(replica: &Replica) -> Option<Reason> {
    let is_managed = replica.managed_tls().is_some();
    let is_missing = replica.with_state(|state| {
        (is_managed || state.secrets().next().is_some())
            && state.secret_key().is_none_or(|key| key.wrapped.is_none())
    });
    let detail = "they cannot restore secrets or the certificate authority; create the key with `stint secret rotate-key`";
    is_missing.then(|| ("backups have no recovery key", detail.to_owned()))
}
