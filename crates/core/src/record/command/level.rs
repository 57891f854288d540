//! The feature level that each command needs.

use std::collections::BTreeMap;

use crate::record::{
    ActionName, ActionOffer, Alerts, BackfillChange, Bulk, Change, Command, DeclaredChange,
    ExitCause, Finished, Firing, Level, MembersChange, NewJob, NewToken, Occasion, Offer, Previous,
    Profile, RemoteWorkersChange, Rule, RuleKey, SettingsChange, Slow, Start, Subject, UniqueUntil,
    When,
};

impl Command {
    /// Returns the feature level that the cluster needs before this command may enter the log. Versions below
    /// that level would fail to decode the command, or would apply it differently.
    #[expect(clippy::too_many_lines, reason = "one arm per command")]
    pub fn needs_level(&self) -> Level {
        match self {
            Self::ReportProgress { progress, .. } if progress.awaits_background => Level::SEVENTH,
            Self::RunCron { options: Some(options), .. } if options.time.is_period => {
                Level::SEVENTH
            }
            Self::AppendLines { lines, .. } if lines.as_plain().is_none() => Level::SEVENTH,
            Self::Finish { runs, .. } if runs.iter().any(|run| run.output.is_some()) => {
                Level::SEVENTH
            }
            Self::GiveToken { submits, .. } if !submits.is_empty() => Level::SEVENTH,
            Self::Finish { runs, .. } if runs.iter().any(is_unstarted) => Level::SEVENTH,
            Self::Finish { runs, .. } if runs.iter().any(controls_retry) => Level::SEVENTH,
            Self::Register(new) if needs_seventh(new.profile.as_deref(), &new.actions) => {
                Level::SEVENTH
            }
            Self::Backfill(change) if matches!(**change, BackfillChange::Forget(_)) => {
                Level::SEVENTH
            }
            Self::ReportSaturation { .. }
            | Self::ReportProgress { .. }
            | Self::Disconnect(_)
            | Self::ForceCancel { .. }
            | Self::Decide { .. }
            | Self::Backfill(_)
            | Self::Secrets(_)
            | Self::RunCron { options: Some(_), .. }
            | Self::ReportConditions(_)
            | Self::Report { run: Some(_), .. } => Level::SIXTH,
            Self::Declare(new) if new.changes.iter().any(is_of_sixth) => {
                new.needs_level().max(Level::SIXTH)
            }
            Self::EndWaits(_)
            | Self::ReportFullTeams(_)
            | Self::ResetTime(_)
            | Self::RedateJobs(_)
            | Self::ClaimExempt { .. } => Level::SEVENTH,
            Self::CreateToken(new) => new.needs_level(),
            Self::SubmitAll(all) => newest_of(all).max(Level::FIFTH),
            Self::Register(new) if new.previous != Previous::default() => Level::SIXTH,
            Self::Register(new) if needs_sixth(new.profile.as_deref(), &new.actions) => {
                Level::SIXTH
            }
            Self::Finish { runs, .. } if runs.iter().any(is_finish_of_sixth) => Level::SIXTH,
            Self::RemoteWorkers(change) => change.needs_level(),
            Self::Renew(_) => Level::FIFTH,
            Self::Register(new) if new.profile.is_some() || is_placed(&new.actions) => Level::FIFTH,
            Self::Finish { runs, .. } if runs.iter().any(|run| run.result.is_some()) => {
                Level::FIFTH
            }
            Self::Tick
            | Self::Cancel { .. }
            | Self::PauseQueue { .. }
            | Self::ResumeQueue { .. }
            | Self::Delete { .. }
            | Self::SetCapacity { .. }
            | Self::Drain { .. }
            | Self::Resume { .. }
            | Self::Register(_)
            | Self::Confirm { .. }
            | Self::Heartbeat { .. }
            | Self::Claim { .. }
            | Self::AppendLines { .. }
            | Self::GiveToken { .. }
            | Self::Finish { .. }
            | Self::Leave { .. }
            | Self::Expire { .. }
            | Self::PutActionConfig(_)
            | Self::DeleteActionConfig { .. }
            | Self::Compact(_)
            | Self::Close { .. }
            | Self::ResetAdmin { .. }
            | Self::ResetAfterRecovery
            | Self::RevokeToken { .. }
            | Self::RaiseLevel { .. } => Level::FIRST,
            Self::Declare(new) => new.needs_level(),
            Self::Report { .. } | Self::SetCheckSecret { .. } | Self::TestNotifier { .. } => {
                Level::FOURTH
            }
            Self::Offer(new) => new.needs_level(),
            Self::Members(change) => change.needs_level(),
            Self::Submit(new) => new.needs_level(),
            Self::Bulk(bulk) => bulk.needs_level(),
            Self::PutCron(new) => new.needs_level(),
            Self::DeleteCron { cron, .. }
            | Self::PauseCron { cron }
            | Self::ResumeCron { cron }
            | Self::RunCron { cron, .. } => cron.needs_level(),
            Self::Fire(all) => all.iter().map(Firing::needs_level).max().unwrap_or(Level::FIRST),
            Self::PutSettings(change) => change.needs_level(),
        }
    }
}

impl Offer {
    fn needs_level(&self) -> Level {
        if self.declared.as_ref().is_some_and(|declared| !declared.missing_secrets.is_empty())
            || self.declared.as_ref().is_some_and(|declared| !declared.also_refused.is_empty())
            || needs_seventh(self.profile.as_deref(), &self.actions)
        {
            Level::SEVENTH
        } else if needs_sixth(self.profile.as_deref(), &self.actions) {
            Level::SIXTH
        } else if self.profile.is_some() || is_placed(&self.actions) {
            Level::FIFTH
        } else if self.declared.is_some() {
            Level::THIRD
        } else {
            Level::FIRST
        }
    }
}

impl NewToken {
    fn needs_level(&self) -> Level {
        let is_plain = self.role.is_some() && self.grants.is_empty() && self.sign_in.is_none();
        if is_plain { Level::FIRST } else { Level::SIXTH }
    }
}

impl Bulk {
    fn needs_level(&self) -> Level {
        match self {
            Self::Cancel(_) | Self::Delete(_) => Level::FIRST,
            Self::Retry(jobs) => newest_of(jobs),
        }
    }
}

impl SettingsChange {
    fn needs_level(&self) -> Level {
        if self.forget_workers_after != Change::Keep {
            return Level::FIFTH;
        }
        self.compaction_cron.as_ref().map_or(Level::FIRST, |new| new.needs_level())
    }
}

impl RemoteWorkersChange {
    const fn needs_level(&self) -> Level {
        match self {
            Self::Invite { .. } | Self::Admit { .. } | Self::Revoke { .. } => Level::FIFTH,
            Self::Readmit { .. } => Level::SIXTH,
        }
    }
}

impl MembersChange {
    fn needs_level(&self) -> Level {
        match self {
            Self::Invite { .. } | Self::Join { .. } | Self::Remove { .. } | Self::Lead { .. } => {
                Level::FIRST
            }
            Self::RevokeInvitation { .. } | Self::RotateAuthority => Level::SIXTH,
        }
    }
}

impl NewJob {
    fn needs_level(&self) -> Level {
        let has_new_start = self.start.as_deref().is_some_and(|start| match start {
            Start::After(after) => after.when == When::NoneFailed,
            Start::Resume(resume) => resume.needs_level() == Level::SEVENTH,
            Start::Only(_) => true,
        });
        if has_new_start
            || self.extra.is_some()
            || self.policy.unique_until == UniqueUntil::Started
            || self.origin.as_ref().and_then(|it| it.time).is_some_and(|time| time.is_period)
        {
            Level::SEVENTH
        } else if self.start.is_some() || self.origin.is_some() {
            Level::SIXTH
        } else if self.policy.placement.is_some() {
            Level::FIFTH
        } else if self.retry_chain.is_some() {
            Level::SECOND
        } else {
            Level::FIRST
        }
    }
}

fn newest_of(jobs: &[NewJob]) -> Level {
    jobs.iter().map(NewJob::needs_level).max().unwrap_or(Level::FIRST)
}

fn is_placed(actions: &BTreeMap<ActionName, ActionOffer>) -> bool {
    actions.values().any(|offer| offer.placement.is_some())
}

fn needs_seventh(profile: Option<&Profile>, actions: &BTreeMap<ActionName, ActionOffer>) -> bool {
    profile.is_some_and(|profile| profile.level > Level::FIRST || !profile.reserves.is_empty())
        || actions.values().any(|offer| !offer.tags.is_empty())
}

fn needs_sixth(profile: Option<&Profile>, actions: &BTreeMap<ActionName, ActionOffer>) -> bool {
    profile.is_some_and(|profile| profile.keeps_runs || !profile.unable.is_empty())
        || actions.values().any(|offer| offer.traits.disconnect_timeout.is_some())
        || actions.values().any(|offer| offer.workflow.is_some())
}

fn controls_retry(run: &Finished) -> bool {
    matches!(
        run.exit.cause,
        ExitCause::NoRetry
            | ExitCause::RetryAfter(_)
            | ExitCause::Snooze(_)
            | ExitCause::BadResult(_)
    )
}

fn is_unstarted(run: &Finished) -> bool {
    run.exit.cause == ExitCause::Unstarted
}

fn is_finish_of_sixth(run: &Finished) -> bool {
    run.exit.cause == ExitCause::LeaseLost || run.usage.is_some()
}

fn is_of_sixth(change: &DeclaredChange) -> bool {
    is_of_cluster_alerts(change) || has_auto_slow(change) || is_of_workflows(change)
}

fn has_auto_slow(change: &DeclaredChange) -> bool {
    matches!(change, DeclaredChange::PutRule(rule)
        if matches!(**rule, Rule::Alerts(_, Alerts { slow: Some(Slow::Auto), .. })))
}

fn is_of_cluster_alerts(change: &DeclaredChange) -> bool {
    let is_new =
        |key: &RuleKey| matches!(key, RuleKey::Cluster | RuleKey::Alerts(Subject::Condition(_)));
    matches!(change, DeclaredChange::PutRule(rule) if is_new(&rule.key()))
        || matches!(change, DeclaredChange::RemoveRule(key) if is_new(key))
}

fn is_of_workflows(change: &DeclaredChange) -> bool {
    let asks_for_approval = |rule: &Rule| {
        matches!(rule, Rule::Default(_, notify) | Rule::Alerts(_, Alerts { notify, .. })
            if notify.contains_key(&Occasion::Approval))
    };
    matches!(change, DeclaredChange::PutAction { offer, .. } if offer.workflow.is_some())
        || matches!(change, DeclaredChange::PutRule(rule) if asks_for_approval(rule))
}
