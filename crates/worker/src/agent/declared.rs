//! Tracks the actions that are declared for the whole cluster. On each change the worker fetches them and
//! checks them against the operator's policy. Accepted ones run like local actions.
//!
//! The cluster assigns a job of such an action only after the worker has reported that it has seen the
//! declaration, so no job runs an outdated definition.
//!
//! Notifier senders are declared in the same way. They are rechecked periodically, because secret files can
//! change without notice, and a worker that lacks a secret leaves the messages to other workers. The same
//! goes for actions that need a secret or a user, including local ones.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stint_core::limits::REFUSED_ACTIONS_BYTES_MAX;
use stint_core::{DeclaredOffer, SENDER_PREFIX};
use stint_declare::{Action, BACKUP_ACTION, Problem, Sender};
use stint_worker_api::{ActionCatalog, ActionCatalogEntry, Cluster};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::Agent;
use super::applications::Applications;
use super::local::{LocalVerdicts, warning};
use super::scopes::Scopes;
use crate::config::accepts::Accepts;
use crate::config::apply_default_user;
use crate::config::containers::Containers;
use crate::executors::notify::SendPolicy;
use crate::isolation::{Homes, Isolator};
use crate::limits::{APPEND_RETRY_PAUSE, RECHECK_INTERVAL};
use crate::requirements::{RequirementChecker, Verdict};

/// This worker's view of the declared actions.
#[derive(Debug, Default)]
pub(super) struct Declared {
    /// The version of the action catalog that this worker has fully processed.
    catalog_number: u64,
    /// The actions that passed the operator's policy.
    accepted: BTreeMap<String, Arc<Action>>,
    /// The actions whose `where` excludes this worker.
    excluded: BTreeSet<String>,
    warning: Option<String>,
    /// The refused actions, with the reasons.
    refused: BTreeMap<String, String>,
    /// Accepted actions that this worker cannot run, with the reason. They stay accepted, because a job may
    /// have been claimed just before a secret was removed.
    unable: BTreeMap<String, Obstacle>,
    /// Accepted actions that depend on secrets or users, which can be added or removed at any time.
    rechecked: BTreeSet<String>,
    /// The actions that have filled the disk, with the reasons.
    pub(super) filling: BTreeMap<String, String>,
    local: LocalVerdicts,
    /// All senders that parse, even refused ones: the policy is checked again for each message.
    senders: BTreeMap<String, Arc<Sender>>,
    scopes: Scopes,
    pub(super) applications: Applications,
    /// When the next periodic recheck is due.
    refresh_at: Option<Instant>,
    /// Whether the declarations may have changed since the last refresh.
    is_stale: bool,
    /// The running refresh, if any. It parses definitions and reads the disk.
    refreshes: JoinSet<Option<Refreshed>>,
}

/// The reason why this worker cannot run an accepted action.
#[derive(Debug, PartialEq, Eq)]
struct Obstacle {
    reason: String,
    /// The secret's name, if the reason is a secret.
    secret: Option<String>,
}

/// The result of a refresh.
#[derive(Debug)]
pub(super) struct Refreshed {
    number: u64,
    /// The full catalog, if it was fetched.
    all: Option<Vec<ActionCatalogEntry>>,
    decisions: Vec<(String, Result<Action, String>)>,
    /// Whether this worker can run the actions that were accepted or checked again.
    verdicts: Vec<(String, Verdict)>,
    local: LocalVerdicts,
    /// All senders that parse, and whether this worker can use each one.
    senders: Vec<(String, Arc<Sender>, Result<(), String>)>,
}

/// The parts of the configuration that definitions are checked against.
struct Rules {
    accepts: Accepts,
    containers: Containers,
    default_user: Option<String>,
    policy: SendPolicy,
    isolator: Arc<Isolator>,
}

impl Declared {
    /// Creates a view that needs its first refresh.
    pub(super) fn stale() -> Self {
        Self { is_stale: true, ..Self::default() }
    }

    /// Records that the declarations may have changed.
    pub(super) fn invalidate(&mut self) {
        self.is_stale = true;
    }

    /// Returns whether no refresh is due or in progress.
    pub(super) fn is_known(&self) -> bool {
        !self.is_stale && self.refreshes.is_empty()
    }

    /// Returns the action, if it is accepted.
    pub(super) fn get(&self, name: &str) -> Option<&Arc<Action>> {
        self.accepted.get(name)
    }

    pub(super) fn scopes(&self) -> &Scopes {
        &self.scopes
    }

    /// Returns the sender with this action name.
    pub(super) fn sender(&self, name: &str) -> Option<&Arc<Sender>> {
        self.senders.get(name)
    }

    /// Returns the accepted actions that this worker can run and whose `where` includes it.
    pub(super) fn for_this_worker(&self) -> impl Iterator<Item = (&String, &Arc<Action>)> {
        let runs = |name: &String| !self.excluded.contains(name) && !self.unable.contains_key(name);
        self.accepted.iter().filter(move |(name, _)| runs(name))
    }

    /// Returns the result of checking which local actions this worker cannot run.
    pub(super) fn local(&self) -> &LocalVerdicts {
        &self.local
    }

    /// Returns the warning that local actions shadow declared ones.
    pub(super) fn warning(&self) -> Option<&String> {
        self.warning.as_ref()
    }

    /// Returns when the next periodic recheck is due.
    pub(super) fn refresh_due(&self) -> Option<Instant> {
        self.refresh_at.filter(|_| self.refreshes.is_empty())
    }

    /// Discards all decisions, for example after a policy change. Returns the actions that were accepted.
    pub(super) fn reset(&mut self) -> BTreeMap<String, Arc<Action>> {
        let senders = std::mem::take(&mut self.senders);
        let local = std::mem::take(&mut self.local);
        let (scopes, filling) =
            (std::mem::take(&mut self.scopes), std::mem::take(&mut self.filling));
        std::mem::replace(self, Self { filling, local, senders, scopes, ..Self::stale() }).accepted
    }

    /// Returns the refresh tasks.
    pub(super) fn refreshes(&mut self) -> &mut JoinSet<Option<Refreshed>> {
        &mut self.refreshes
    }

    /// Returns the offer for the cluster, or `None` before the first refresh. If the refusals do not fit, their reasons
    /// are left out, and then their names are replaced with digests.
    pub(super) fn offer(&self) -> Option<DeclaredOffer> {
        if self.catalog_number == 0 {
            return None;
        }
        let unable = self.unable.iter().map(|(name, obstacle)| (name, &obstacle.reason));
        let (without_code, mut signatures) = self.applications.offer();
        let mut all: Vec<_> =
            self.refused.iter().chain(unable).chain(&without_code).chain(&self.filling).collect();
        // A reason matters least if the action's `where` excludes this worker anyway.
        all.sort_by_key(|(name, _)| self.excluded.contains(*name));
        let mut free_bytes = REFUSED_ACTIONS_BYTES_MAX.saturating_sub(all.len() * size_of::<u64>());
        let included = all.iter().filter(|(name, _)| !self.excluded.contains(*name));
        let has_reasons =
            included.map(|(name, reason)| name.len() + reason.len()).sum::<usize>() <= free_bytes;
        let (mut refused, mut also_refused) = (BTreeMap::new(), BTreeSet::new());
        for (name, reason) in all {
            let reason = if has_reasons { reason.as_str() } else { DeclaredOffer::OMITTED_REASON };
            if let Some(rest) =
                (free_bytes + size_of::<u64>()).checked_sub(name.len() + reason.len())
            {
                free_bytes = rest;
                refused.insert(name.clone(), reason.to_owned());
            } else {
                also_refused.insert(DeclaredOffer::digest(name));
            }
        }
        // Without its signature, a job is still checked before it starts.
        signatures.retain(|name, it| {
            let rest = free_bytes.checked_sub(name.len() + it.bytes());
            free_bytes = rest.unwrap_or(free_bytes);
            rest.is_some()
        });
        Some(DeclaredOffer {
            signatures: Arc::new(signatures),
            number: self.catalog_number,
            refused: Arc::new(refused),
            missing_secrets: Arc::new(self.secrets_within(free_bytes).collect()),
            also_refused: Arc::new(also_refused),
        })
    }

    /// Returns the actions that lack a secret, each with the secret's name, up to `free_bytes`.
    fn secrets_within(&self, mut free_bytes: usize) -> impl Iterator<Item = (String, String)> {
        let all = self.unable.iter().filter_map(|(name, it)| Some((name, it.secret.as_ref()?)));
        all.map_while(move |(name, secret)| {
            free_bytes = free_bytes.checked_sub(name.len() + secret.len())?;
            Some((name.clone(), secret.clone()))
        })
    }

    /// Records whether this worker can run an action. Returns whether that has changed.
    fn record_verdict(&mut self, name: String, verdict: Verdict) -> bool {
        let Verdict { obstacle, missing_secret: secret, may_change } = verdict;
        let obstacle = obstacle.map(|reason| Obstacle { reason, secret });
        if may_change {
            self.rechecked.insert(name.clone());
        } else {
            self.rechecked.remove(&name);
        }
        let has_changed = self.unable.remove(&name) != obstacle;
        if let Some(obstacle) = obstacle {
            if has_changed {
                let reason = &obstacle.reason;
                tracing::info!(action = name, reason, "this worker cannot run a declared action");
            }
            self.unable.insert(name, obstacle);
        }
        has_changed
    }

    /// Returns the teams of which a refresh adds, changes or removes an action. The empty name is the cluster.
    fn teams_changed_by(&self, refreshed: &Refreshed) -> BTreeSet<String> {
        if refreshed.number == self.catalog_number {
            return BTreeSet::new();
        }
        let all = refreshed.all.iter().flatten();
        let kept: BTreeMap<_, _> =
            all.filter(|it| !it.is_leaving).map(|it| (&it.name, &it.team)).collect();
        let changed =
            refreshed.decisions.iter().filter_map(|(name, _)| kept.get(name).copied().cloned());
        let lost = self.accepted.keys().filter_map(|name| {
            let team = self.scopes.of(name).team;
            (kept.get(name) != Some(&&team)).then_some(team)
        });
        changed.chain(lost).map(Option::unwrap_or_default).collect()
    }

    /// Applies a refresh. Returns whether the offer has changed.
    fn apply(&mut self, refreshed: Refreshed) -> bool {
        let mut has_changes = self.catalog_number != refreshed.number;
        self.catalog_number = refreshed.number;
        has_changes |= self.local.unable != refreshed.local.unable;
        self.local = refreshed.local;
        for (name, decision) in refreshed.decisions {
            match decision {
                Ok(action) => {
                    self.refused.remove(&name);
                    self.accepted.insert(name, Arc::new(action));
                }
                Err(reason) => {
                    tracing::info!(action = name, reason, "this worker refuses a declared action");
                    self.accepted.remove(&name);
                    self.unable.remove(&name);
                    self.rechecked.remove(&name);
                    self.refused.insert(name, reason);
                }
            }
        }
        for (name, verdict) in refreshed.verdicts {
            has_changes |= self.record_verdict(name, verdict);
        }
        self.senders.clear();
        for (name, sender, decision) in refreshed.senders {
            let reason = decision.err();
            if self.refused.remove(&name) != reason {
                has_changes = true;
                let is_sending = reason.is_none();
                tracing::info!(
                    action = name,
                    is_sending,
                    reason,
                    "this worker's ability to send for a notifier changed"
                );
            }
            self.refused.extend(reason.map(|reason| (name.clone(), reason)));
            self.senders.insert(name, sender);
        }
        has_changes
    }

    /// Forgets the actions that are no longer in the catalog.
    fn forget_removed(&mut self, all: &[ActionCatalogEntry]) {
        let exists = |name: &String| all.binary_search_by(|entry| entry.name.cmp(name)).is_ok();
        let others = all.iter().filter(|entry| entry.is_for_others);
        self.excluded = others.map(|entry| entry.name.clone()).collect();
        self.scopes = Scopes::of_catalog(all);
        self.accepted.retain(|name, _| exists(name));
        self.senders.retain(|name, _| exists(name));
        self.refused.retain(|name, _| exists(name));
        self.unable.retain(|name, _| exists(name));
        self.rechecked.retain(exists);
    }
}

impl Agent {
    /// Starts a refresh if the declarations may have changed or a recheck is due.
    pub(super) fn refresh(&mut self, now: Instant) {
        let is_due = self.declared.refresh_at.is_some_and(|at| at <= now);
        if !(self.declared.is_stale || is_due) || !self.declared.refreshes.is_empty() {
            return;
        }
        let is_stale = std::mem::take(&mut self.declared.is_stale);
        let (accepts, policy) = (self.config.accepts.clone(), SendPolicy::of(&self.config));
        let runs_declared = accepts != Accepts::Nothing || policy.is_enabled();
        let (containers, default_user) =
            (self.config.containers.clone(), self.config.default_user.clone());
        let isolator = Arc::clone(&self.context.isolator);
        let mut checker = RequirementChecker::new(&self.config, &self.context.program, &isolator);
        let rules = Rules { accepts, containers, default_user, policy, isolator };
        // Simulated runs start no process and need nothing. Another thread would make them nondeterministic.
        let is_simulated = self.config.runner.is_some();
        let local = if is_simulated { BTreeMap::new() } else { self.actions.clone() };
        let rechecked: BTreeMap<_, _> = (self.declared.rechecked.iter())
            .filter_map(|name| Some((name.clone(), Arc::clone(self.declared.get(name)?))))
            .collect();
        let (cluster, current) = (Arc::clone(self.cluster()), self.declared.catalog_number);
        let (senders, scopes) = (self.declared.senders.clone(), self.declared.scopes.clone());
        self.declared.refresh_at = None;
        self.declared.refreshes.spawn(async move {
            let (known, homes) =
                (if runs_declared { current } else { u64::MAX }, &rules.isolator.homes);
            let catalog = if is_stale { Some(fetch(&cluster, known, homes).await?) } else { None };
            let number =
                catalog.as_ref().filter(|_| runs_declared).map_or(current, |all| all.number);
            let all = catalog.map(|catalog| catalog.actions);
            let scopes = all.as_deref().map_or(scopes, Scopes::of_catalog);
            let needs_no_io =
                number == current && senders.is_empty() && rechecked.is_empty() && local.is_empty();
            let refresh = move || Refreshed {
                local: LocalVerdicts::check(&local, &mut checker, &rules.containers),
                ..Refreshed::new(number, all, senders, &rules, &scopes)
                    .check_requirements(checker, rechecked, &scopes)
            };
            if needs_no_io || is_simulated {
                Some(refresh())
            } else {
                tokio::task::spawn_blocking(refresh).await.ok()
            }
        });
    }

    /// Applies a finished refresh, and schedules a new offer if anything has changed.
    pub(super) fn on_refreshed(&mut self, refreshed: Option<Refreshed>) {
        let Some(mut refreshed) = refreshed else { return self.declared.invalidate() };
        let teams = self.declared.teams_changed_by(&refreshed);
        self.retire_processes(|team| teams.contains(team));
        let all = refreshed.all.take();
        let has_catalog = all.is_some();
        let mut has_changes = self.declared.apply(refreshed);
        if let Some(all) = all {
            self.declared.forget_removed(&all);
            self.owners.update(&all);
            self.host_facts.invalidate();
            let names = all.into_iter().filter(|entry| !entry.is_leaving).map(|entry| entry.name);
            let shadowed: Vec<_> = names.filter(|name| self.actions.contains_key(name)).collect();
            if let Some(replica) = self.context.cluster.host() {
                replica.warn(warning(&shadowed, "replica"));
            } else {
                let previous =
                    std::mem::replace(&mut self.declared.warning, warning(&shadowed, "worker"));
                has_changes |= previous != self.declared.warning;
            }
        }
        if has_changes || has_catalog {
            self.watch_applications();
        }
        if has_changes {
            self.pending_offer.add();
        }
        let has_files = |sender: &Arc<Sender>| sender.ca.is_some() || !sender.secrets().is_empty();
        let watches_senders = SendPolicy::of(&self.config).is_enabled()
            && self.declared.senders.values().any(has_files);
        if watches_senders || !self.declared.rechecked.is_empty() || self.declared.local.may_change
        {
            self.declared.refresh_at = Some(Instant::now() + RECHECK_INTERVAL);
        }
    }
}

/// Fetches all pages of the catalog. The result has the first page's catalog number, since later pages can
/// only be newer. Returns `None`, after a pause, if the cluster does not respond.
async fn fetch(cluster: &Cluster, known: u64, homes: &Homes) -> Option<ActionCatalog> {
    let mut all = ActionCatalog { number: u64::MAX, has_more: true, ..ActionCatalog::default() };
    while all.has_more {
        let after = all.actions.last().map_or_default(|last| last.name.clone());
        let Ok(page) = cluster.declared(known, after).await else {
            tokio::time::sleep(APPEND_RETRY_PAUSE).await;
            return None;
        };
        (all.number, all.has_more) = (all.number.min(page.number), page.has_more);
        homes.prepare_for_rollback(!page.has_newest_level);
        all.actions.extend(page.actions);
    }
    Some(all)
}

impl Refreshed {
    /// Checks the entries that come with a definition, and rechecks the known `senders`.
    fn new(
        number: u64,
        all: Option<Vec<ActionCatalogEntry>>,
        mut senders: BTreeMap<String, Arc<Sender>>,
        rules: &Rules,
        scopes: &Scopes,
    ) -> Self {
        let mut decisions = Vec::new();
        for entry in all.iter().flatten() {
            let Some(definition) = &entry.definition else { continue };
            let name = entry.name.clone();
            senders.remove(&name);
            match name
                .strip_prefix(SENDER_PREFIX)
                .map(|notifier| Sender::parse(notifier, definition))
            {
                None => {
                    let decision = check_policy(rules, &name, definition, entry.team.is_some());
                    decisions.push((name, decision));
                }
                Some(Err(problems)) => decisions.push((name, Err(describe_parse_error(&problems)))),
                Some(Ok(sender)) => drop(senders.insert(name, Arc::new(sender))),
            }
        }
        let senders = senders.into_iter().map(|(name, sender)| {
            let decision = rules.policy.within(scopes.of(&name)).check_policy(&sender);
            (name, sender, decision)
        });
        let local = LocalVerdicts::default();
        Self { number, all, decisions, verdicts: Vec::new(), local, senders: senders.collect() }
    }

    /// Checks whether this worker can run the newly accepted actions and the unchanged actions in
    /// `rechecked`.
    fn check_requirements(
        mut self,
        mut checker: RequirementChecker,
        mut rechecked: BTreeMap<String, Arc<Action>>,
        scopes: &Scopes,
    ) -> Self {
        for (name, decision) in &self.decisions {
            rechecked.remove(name);
            if let Ok(action) = decision {
                self.verdicts.push((name.clone(), checker.check_declared(action, scopes.of(name))));
            }
        }
        let rechecks = rechecked.into_iter().map(|(name, action)| {
            let verdict = checker.check_declared(&action, scopes.of(&name));
            (name, verdict)
        });
        self.verdicts.extend(rechecks);
        self
    }
}

/// Describes a definition that does not parse, because a newer version declared it with an unknown key.
fn describe_parse_error(problems: &[Problem]) -> String {
    let problems: Vec<_> = problems.iter().map(ToString::to_string).collect();
    format!("this version cannot parse the definition: {}", problems.join("; "))
}

fn check_policy(
    rules: &Rules,
    name: &str,
    definition: &str,
    has_team: bool,
) -> Result<Action, String> {
    let mut action = Action::parse(name, definition).map_err(|all| describe_parse_error(&all))?;
    action.check(name)?;
    let is_backup = stint_declare::is_backup(name, &action);
    if name == BACKUP_ACTION && !has_team {
        rules.isolator.set_backup_dir(stint_declare::backup_directory(&action));
    }
    if is_backup {
        action.command.set_program(crate::host::path::own_program()?);
    }
    apply_default_user(&mut action, rules.default_user.as_deref());
    if rules.accepts != Accepts::Backup || !is_backup || has_team {
        rules.accepts.check_policy(&action)?;
    }
    rules.containers.check_available(&action)?;
    Ok(action)
}

#[cfg(test)]
mod tests;
