//! Converts the state to and from the records of a checkpoint.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::record::{
    ActionConfig, ActionName, Alarm, Backfill, Bucket, Calendar, Consequence, Cron, DeclaredAction,
    DeclaredRule, FailureGroup, Generation, Health, Invitation, Job, JobId, KeyRecords,
    LastRevision, LeaseId, Level, Loan, Maintenance, MemberRole, NumberedChild, QueuePause,
    RemovedWork, RemovedWorker, Reservation, SecretKey, SetName, Settings, SharedSecretLines,
    StoredSecret, Storm, Subject, SubjectId, SubjectName, TeamAccount, TimeJump, Timestamp, Token,
    Worker, WorkerId, WorkerInvitation,
};
use crate::state::child_numbers::ChildNumbers;
use crate::state::holds::Holds;
use crate::state::invariant::{self, Violation};
use crate::state::maintenance::Maintenances;
use crate::state::{
    Credentials, Declared, Failures, Index, ListKey, Load, Members, Preferences, Queue, Recent,
    RemoteWorkers, Retained, RetainedRule, Roster, Secrets, State,
};

/// The part of a [`State`] that a checkpoint stores. Everything else is derived from it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Parts {
    pub now: Timestamp,
    /// See [`State::time_jump`].
    pub time_jump: Option<TimeJump>,
    pub sequence: u64,
    /// The last lease that was issued.
    pub last_lease: LeaseId,
    /// The [`Job::sequence`] of the last job that was created.
    pub last_job: u64,
    /// Claimable jobs up to this key are due.
    pub due_cursor: ListKey,
    /// The live jobs.
    pub jobs: Vec<Arc<Job>>,
    /// The work that entries have left to later ones.
    pub consequences: Vec<Consequence>,
    /// The next job that has to take the current defaults of its action.
    pub refresh_from: Option<JobId>,
    pub numbered_children: Vec<NumberedChild>,
    pub workers: Vec<Arc<Worker>>,
    /// The paused queues, by action.
    pub paused: Vec<(ActionName, QueuePause)>,
    pub maintenances: Vec<Arc<Maintenance>>,
    /// The most recently finished jobs, oldest first, each with the sequence number of the command that ended
    /// it.
    pub recently_ended: Vec<(u64, JobId)>,
    /// The sequence number of the newest entry that was dropped from `recently_ended`.
    pub recently_ended_floor: u64,
    /// The unresolved work. Several records can have the same key.
    pub failures: Vec<FailureGroup>,
    pub removed_work: BTreeMap<ActionName, RemovedWork>,
    pub crons: Vec<Arc<Cron>>,
    pub backfills: Vec<Arc<Backfill>>,
    /// The [`Cron::generation`] of the last cron that was created.
    pub last_generation: Generation,
    pub action_configs: Vec<Arc<ActionConfig>>,
    pub declared: Vec<Arc<DeclaredAction>>,
    /// See [`State::leaving_actions`].
    pub leaving: Vec<Arc<DeclaredAction>>,
    pub calendars: Vec<Arc<Calendar>>,
    pub rules: Vec<Arc<DeclaredRule>>,
    /// See [`State::retained_rules`].
    pub retained: Vec<Arc<RetainedRule>>,
    /// The token buckets of rate limits.
    pub buckets: Vec<Bucket>,
    pub healths: Vec<Arc<Health>>,
    pub storms: Vec<Storm>,
    pub teams: Vec<TeamAccount>,
    /// See [`State::declared_number`].
    pub declared_number: u64,
    /// See [`State::revision`].
    pub revision: u64,
    pub last_revisions: BTreeMap<SetName, LastRevision>,
    /// The former names of actions and schedules, each with the current one.
    pub former_names: Vec<(Subject, Subject)>,
    /// The identities of the actions and schedules that were renamed, each with its name.
    pub identities: Vec<(SubjectId, SubjectName)>,
    pub settings: Settings,
    pub tokens: Vec<Arc<Token>>,
    /// See [`State::is_closed`].
    pub is_closed: bool,
    /// The ids of the revoked tokens and replaced secrets, oldest first.
    pub retired_credentials: Vec<[u8; 16]>,
    pub shared_secrets: Vec<SharedSecretLines>,
    pub secrets: Vec<Arc<StoredSecret>>,
    pub secret_key: Option<SecretKey>,
    /// See [`State::secrets_revision`].
    pub secrets_revision: u64,
    pub member_roles: BTreeMap<WorkerId, MemberRole>,
    /// The invitations for replicas.
    pub invitations: Vec<Invitation>,
    /// The removed replicas, oldest first.
    pub removed: Vec<WorkerId>,
    /// The invitations for remote workers.
    pub worker_invitations: Vec<WorkerInvitation>,
    /// The revoked and forgotten remote workers, oldest first.
    pub removed_workers: Vec<RemovedWorker>,
    /// The host names of forgotten workers, oldest first.
    pub former_hosts: Vec<(WorkerId, String)>,
    /// The actions whose jobs may be reserved for a preferred worker, and until when.
    pub reserved: BTreeMap<ActionName, Timestamp>,
    /// The worker that last claimed a job of each action.
    pub last_workers: BTreeMap<ActionName, WorkerId>,
    /// The actions whose last run was short.
    pub short_actions: Vec<ActionName>,
    pub loans: Vec<Loan>,
    pub reservations: Vec<Reservation>,
    /// The number of starts that priority has decided since the queue was last empty.
    pub overtakes: u64,
    /// The turns, buckets and holds of concurrency keys.
    pub keys: Vec<KeyRecords>,
    /// A number that no [`crate::KeyRecord::turn`] exceeds.
    pub last_turn: u64,
    pub level: Level,
}

/// A copy of the state for checking declarations. Its size does not depend on the number of jobs.
pub struct Outline {
    parts: Parts,
    index: Index,
    failures: Failures,
}

impl Outline {
    /// Builds the indexes, for which the caller needs no lock on the original state.
    pub fn into_state(self) -> State {
        let state = State::assemble(self.parts).expect("the records of a state have distinct keys");
        State { index: self.index, failures: self.failures, ..state }
    }
}

impl State {
    /// Returns the records for a checkpoint.
    pub fn parts(&self) -> Parts {
        Parts {
            jobs: self.jobs.values().map(Arc::clone).collect(),
            consequences: self.consequences.pending.iter().copied().collect(),
            numbered_children: self.family.numbers.parts(),
            recently_ended: self.recent.iter().collect(),
            failures: self.failures.parts(),
            loans: self.loans().cloned().collect(),
            reservations: self.reservations().cloned().collect(),
            keys: self.queue.keys.records(),
            ..self.parts_without_jobs()
        }
    }

    /// Copies all that a checkpoint has, but only counts the jobs.
    pub fn without_jobs(&self) -> Outline {
        let (index, failures) = (self.index.outline(), self.failures.counts_only());
        Outline { parts: self.parts_without_jobs(), index, failures }
    }

    fn parts_without_jobs(&self) -> Parts {
        Parts {
            now: self.now,
            time_jump: self.time_jump,
            sequence: self.sequence,
            last_lease: self.last_lease,
            last_job: self.last_job,
            due_cursor: self.due_cursor,
            jobs: Vec::new(),
            consequences: Vec::new(),
            refresh_from: self.refresh_from,
            numbered_children: Vec::new(),
            workers: self.workers.values().map(Arc::clone).collect(),
            paused: self
                .paused
                .iter()
                .map(|(action, pause)| (action.clone(), pause.clone()))
                .collect(),
            maintenances: self.maintenances.values().map(Arc::clone).collect(),
            recently_ended: Vec::new(),
            recently_ended_floor: self.recent.floor(),
            failures: Vec::new(),
            removed_work: self.failures.removed.clone(),
            crons: self.crons.values().map(Arc::clone).collect(),
            backfills: self.backfills.values().map(Arc::clone).collect(),
            last_generation: self.last_generation,
            action_configs: self.action_configs.values().map(Arc::clone).collect(),
            declared: self.declared.values().map(Arc::clone).collect(),
            leaving: self.declared.leaving().map(Arc::clone).collect(),
            calendars: self.calendars.values().map(Arc::clone).collect(),
            rules: self.rules().map(Arc::clone).collect(),
            retained: self.retained_rules().map(Arc::clone).collect(),
            buckets: self.limiters.buckets().map(|(bucket, _)| bucket.clone()).collect(),
            healths: self.healths().map(Arc::clone).collect(),
            storms: self.storms().cloned().collect(),
            teams: self.teams.accounts().cloned().collect(),
            declared_number: self.declared_number,
            revision: self.revision,
            last_revisions: self.last_revisions.clone(),
            former_names: self.former_names.pairs().collect(),
            identities: self.identities.pairs().collect(),
            settings: self.settings.clone(),
            tokens: self.tokens.values().map(Arc::clone).collect(),
            is_closed: self.is_closed,
            retired_credentials: self.credentials.retired.iter().copied().collect(),
            shared_secrets: self.credentials.lines.values().cloned().collect(),
            secrets: self.secrets().map(Arc::clone).collect(),
            secret_key: self.secrets.key.clone(),
            secrets_revision: self.secrets.revision,
            member_roles: self.members.roles.clone(),
            invitations: self.invitations().cloned().collect(),
            removed: self.members.removed.iter().copied().collect(),
            worker_invitations: self.remote_workers.invitations.values().cloned().collect(),
            removed_workers: self.remote_workers.removed.iter().copied().collect(),
            former_hosts: self.remote_workers.former_hosts.iter().cloned().collect(),
            reserved: self.preferences.reserved.clone(),
            last_workers: self.preferences.last_workers.clone(),
            short_actions: self.short_actions.iter().cloned().collect(),
            loans: Vec::new(),
            reservations: Vec::new(),
            overtakes: self.overtakes,
            keys: Vec::new(),
            last_turn: self.queue.keys.last_turn,
            level: self.level,
        }
    }

    /// Rebuilds a state from a checkpoint. Fails if the result breaks an invariant.
    pub fn from_parts(parts: Parts) -> Result<Self, Violation> {
        let state = Self::assemble(parts)?;
        invariant::check(&state)?;
        Ok(state)
    }

    fn assemble(parts: Parts) -> Result<Self, Violation> {
        let mut state = Self {
            now: parts.now,
            time_jump: parts.time_jump,
            refresh_from: parts.refresh_from,
            sequence: parts.sequence,
            last_lease: parts.last_lease,
            last_job: parts.last_job,
            due_cursor: parts.due_cursor,
            roster: Roster::of(parts.workers.iter()),
            remote_workers: RemoteWorkers::from_parts(
                parts.worker_invitations,
                parts.removed_workers,
                parts.former_hosts,
            ),
            workers: parts.workers.into_iter().map(|worker| (worker.id, worker)).collect(),
            recent: Recent::from_parts(parts.recently_ended_floor, parts.recently_ended),
            failures: Failures::from_parts(parts.failures, parts.removed_work),
            last_generation: parts.last_generation,
            declared: Declared::from_parts(parts.declared, parts.leaving),
            calendars: parts.calendars.into_iter().map(|one| (one.name.clone(), one)).collect(),
            rules: parts.rules.into_iter().collect(),
            retained: Retained::from_parts(parts.retained),
            declared_number: parts.declared_number,
            revision: parts.revision,
            last_revisions: parts.last_revisions,
            settings: parts.settings,
            is_closed: parts.is_closed,
            credentials: Credentials::from_parts(parts.retired_credentials, parts.shared_secrets),
            secrets: Secrets::from_parts(parts.secrets, parts.secret_key, parts.secrets_revision),
            members: Members::from_parts(parts.member_roles, parts.invitations, parts.removed),
            paused: parts.paused.into_iter().collect(),
            maintenances: Maintenances::new(parts.maintenances),
            queue: Queue::at(parts.level),
            reservations: parts.reservations.into_iter().map(|it| (it.job, it)).collect(),
            overtakes: parts.overtakes,
            level: parts.level,
            ..Self::default()
        };
        for config in parts.action_configs {
            if let Some(twin) = state.action_configs.insert(config.action.clone(), config) {
                return Err(Violation::DuplicateForAction(twin.action.clone()));
            }
        }
        for cron in parts.crons {
            if let Some(twin) = state.crons.put(cron) {
                return Err(Violation::DuplicateForAction(twin.spec.action.clone()));
            }
        }
        parts.former_names.into_iter().for_each(|(from, to)| state.former_names.add(from, to));
        parts.identities.into_iter().for_each(|(it, name)| state.identities.insert(it, name));
        parts.backfills.into_iter().for_each(|backfill| state.backfills.put(backfill));
        for token in parts.tokens {
            if let Some(twin) = state.tokens.insert(token.id, token) {
                return Err(Violation::Token(twin.id));
            }
        }
        parts.jobs.into_iter().try_for_each(|job| state.restore_job(job))?;
        state.link_jobs();
        state.family.numbers = ChildNumbers::from_parts(parts.numbered_children);
        parts.healths.into_iter().for_each(|health| state.healths.put(health));
        parts.loans.into_iter().for_each(|loan| state.loans.put(loan));
        parts.storms.into_iter().for_each(|storm| state.storms.put(storm));
        state.preferences =
            Preferences { reserved: parts.reserved, last_workers: parts.last_workers };
        state.short_actions = parts.short_actions.into_iter().collect();
        state.restore_limits(parts.buckets, parts.keys, parts.last_turn);
        state.teams = state.build_teams(parts.teams);
        state.index_invited_workers();
        state.restore_consequences(parts.consequences);
        Ok(state)
    }

    /// Builds the indexes that depend on several jobs.
    fn link_jobs(&mut self) {
        for (child, parent) in
            self.jobs.values().filter_map(|job| Some((job.id, job.extra().parent?)))
        {
            self.family.insert(self.root_of(child), parent, child);
        }
        self.holds = Holds::of(self.jobs.values());
    }

    /// Adds a job from a checkpoint to the state and to the indexes that depend on that job alone.
    fn restore_job(&mut self, job: Arc<Job>) -> Result<(), Violation> {
        if let Some(key) = job.held_key()
            && let Some(twin) = self.index.unique(&job.spec.action, key)
        {
            return Err(Violation::Unique(job.id, twin));
        }
        self.index.insert(&job);
        self.flows.insert(&job);
        self.series.update(None, &job);
        self.shared_runs.update(None, &job);
        if job.is_claimable() {
            self.enqueue(&job);
        }
        self.alarms.update(Alarm::Off, &job);
        self.family.index_token(&job);
        self.family.index_ending(&job);
        self.count_load(&job.spec.action, Load::default(), Load::of(&job));
        self.jobs.insert(job);
        Ok(())
    }
}
