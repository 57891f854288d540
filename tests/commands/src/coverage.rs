//! Tracks the paths that the histories took, since they prove nothing about the others.

use std::collections::BTreeSet;
use std::fmt::{self, Debug, Write};

use stint_checkers::transitions;
use stint_core::{
    Command, EndKind, Event, ExitCause, Job, Outcome, Refusal, Reply, State, Status, TickOutcome,
    WaitReason,
};

use crate::kinds::{KINDS, kinds_of};
use crate::plan::Scale;

#[derive(Debug, Default)]
pub(crate) struct Coverage {
    rows: BTreeSet<(Status, Status)>,
    /// The variants seen, written as in [`NAMES`].
    names: BTreeSet<String>,
    words: BTreeSet<&'static str>,
    /// The kinds of the commands that were applied, and the reasons for which steps ended.
    kinds: BTreeSet<&'static str>,
}

const PENDING: &str = "an entry left work to later ones";
const REQUEUED: &str = "a prefetched job was given back";

/// An attempt count that is only reached if a worker shuts down repeatedly.
const DOZENS: usize = 64;

/// Refusals that need more jobs, workers or lines than a modeled history has. `core/tests/state/bounds` covers them.
const REFUSED_IN_BOUNDS: &str = "\
    TooManyInvitations TooManyChildren TooManyPausedQueues QueueFull QueueTooLarge TooManyShapes \
    BadCronName TooManyWorkers TooManyCrons TooManyActionConfigs TooManyTokens";

/// The expected refusals, replies, events (+), attempt ends (=) and wait reasons (?).
const NAMES: &str = "\
    NoSuchInvitation InvitationExpired InvitationTaken InvitationTime DuplicateInvitation \
    ReplicaRemoved TooOld JoinInProgress Standby NoMoreChildren ExpiresTooEarly NotFinished NoSuchJob \
    NoSuchWorker NoSuchAction BadParameter IdTaken SubmitTooLate OverLimit LeaseTooShort \
    StaleLease StaleEpoch Renewed NotConfirmed LineGap TooManyLines NoSuchCron TicksChanged \
    NoSuchActionConfig NextRunTooEarly NoSuchToken TokenTaken LastAdmin TokenExpiresTooEarly \
    BadUser ClusterIsOpen RetentionChanged DeclarationsChanged Change BuiltInAction \
    NoSuchCalendar CalendarInUse AlreadyHandled CredentialRetired \
    Ok Submitted SubmittedBefore Registered Reconnected WorkerAlive Claimed LinesAppended Finished Bulk \
    +AwaitsChildren +Retried +Superseded +Dismissed +Snoozed +QueuePaused +QueueResumed +Submitted +Due +Claimed \
    +CancelRequested +WorkerLost +WorkerReturned +Resurrected +Ended +Deleted +Compacted \
    +LinesAppended +WorkerChanged +CronChanged +CronDeleted +CronTicked +ActionConfigChanged \
    +ActionConfigDeleted +ActionsDeclared +CalendarChanged +CalendarDeleted +SettingsChanged +TokenCreated +TokenRevoked \
    =Exited =Signaled =DeadlineExceeded =Canceled =CouldNotStart =WorkerDead =WorkerShutdown =BadResult \
    ?Paused ?NotDue ?NoWorkerOffers ?NoWorkerHas ?CapacityInUse ?Draining ?Soon";

/// The skip reasons that a modeled history is large enough to reach.
const SKIPS: [&str; 8] = [
    "missed",
    "paused",
    "too_many",
    "overlap",
    "no_such_action",
    "calendar",
    "replaced",
    "deleted",
];

/// Expected paths that do not correspond to a variant.
const PATHS: [&str; 24] = [
    "a parent ended with its last child",
    "a parent failed because of a child",
    "a parent was canceled with its last child",
    "a parent without a worker waited for a canceled child",
    "a child with children ended",
    "a child was retried",
    "ran a declared action",
    "expired",
    "a reclaimed job expired",
    "matched an existing unique key",
    "failed and kept its key",
    "failed after too many worker deaths",
    "abandoned",
    "retried",
    "refused while something became due",
    "had dozens of attempts",
    "its retry was asked to wait",
    "had a parameter of a config",
    "used all of its action's defaults",
    "overrode a config parameter",
    "put the same cron again",
    "a tick became a job",
    "a firing was ignored",
    "created the compaction cron",
];

impl Coverage {
    pub(crate) fn add(&mut self, other: &Self) {
        self.rows.extend(&other.rows);
        self.names.extend(other.names.iter().cloned());
        self.words.extend(&other.words);
        self.kinds.extend(&other.kinds);
    }

    pub(crate) fn see_rows(&mut self, rows: &BTreeSet<(Status, Status)>) {
        self.rows.extend(rows);
    }

    pub(crate) fn see_wait(&mut self, reason: &WaitReason) {
        self.see_name("?", reason);
    }

    fn see_name(&mut self, kind: &str, value: &impl Debug) {
        self.names.insert(kind.to_owned() + &variant_name(value));
    }

    fn see_refusal(&mut self, refusal: &Refusal) {
        match refusal {
            Refusal::Members(refusal) => self.see_name("", refusal),
            Refusal::Change { refusal: inner, .. } => {
                self.see_name("", refusal);
                self.see_refusal(inner);
            }
            other => self.see_name("", other),
        }
    }

    /// Records the outcomes of cron commands that may have no effect, and of settings that create a cron.
    fn see_crons(&mut self, command: &Command, outcome: &Outcome) {
        let is_change = |event: &Event| matches!(event, Event::CronChanged(_));
        if let (Command::PutCron(_), Ok(_)) = (command, &outcome.reply)
            && !outcome.events.iter().any(is_change)
        {
            self.words.insert("put the same cron again");
        }
        let is_tick = |event: &Event| matches!(event, Event::CronTicked(_));
        if let (Command::Fire(_), Ok(_)) = (command, &outcome.reply)
            && !outcome.events.iter().any(is_tick)
        {
            self.words.insert("a firing was ignored");
        }
        if let (Command::PutSettings(_), true) = (command, outcome.events.iter().any(is_change)) {
            self.words.insert("created the compaction cron");
        }
    }

    pub(crate) fn see(
        &mut self,
        scale: Scale,
        command: &Command,
        outcome: &Outcome,
        after: &State,
    ) {
        self.kinds.extend(after.has_pending_work().then_some(PENDING));
        let is_requeued = |event: &Event| {
            matches!(event, Event::Requeued(_)) && matches!(command, Command::Finish { .. })
        };
        self.kinds.extend(outcome.events.iter().any(is_requeued).then_some(REQUEUED));
        let is_applied = |kind: &&str| outcome.reply.is_ok() || kind.ends_with("RefuseOversized");
        self.kinds.extend(kinds_of(command).into_iter().filter(is_applied));
        let reasons = outcome.events.iter().filter_map(|event| event.job()?.end_reason());
        self.kinds.extend(reasons.map(|reason| reason.kind.name()));
        if let Ok(Reply::Submitted(job)) = &outcome.reply {
            let steps = job.workflow_run().into_iter().flat_map(|run| &run.steps);
            self.kinds.extend(steps.filter_map(|step| step.reason).map(EndKind::name));
        }
        if scale == Scale::Modeled {
            self.see_paths(command, outcome);
        }
    }

    fn see_paths(&mut self, command: &Command, outcome: &Outcome) {
        match &outcome.reply {
            Ok(reply) => self.see_reply(reply),
            Err(refusal) => {
                self.see_refusal(refusal);
                if !outcome.events.is_empty() {
                    self.words.insert("refused while something became due");
                }
            }
        }
        self.see_crons(command, outcome);
        self.see_twin(command, outcome);
        for event in &outcome.events {
            self.see_name("+", event);
            match event {
                Event::Ended(job) => self.see_end(command, job),
                Event::CronTicked(ticked) => {
                    self.words.insert(match ticked.record.fate {
                        TickOutcome::Fired(_) => "a tick became a job",
                        TickOutcome::Skipped(skip) => skip.reason.name(),
                    });
                }
                Event::AwaitsChildren(job) if !job.status.is_running() => {
                    self.words.insert("a parent without a worker waited for a canceled child");
                }
                Event::Submitted(job) if job.retry_from != job.id => {
                    self.words.insert("retried");
                    if job.extra().parent.is_some() {
                        self.words.insert("a child was retried");
                    }
                }
                Event::Submitted(job) if !job.from_config.is_empty() => {
                    if job.defaulted.iter().count() == 4 {
                        self.words.insert("used all of its action's defaults");
                    }
                    self.words.insert("had a parameter of a config");
                    if job.spec.parameters.as_ref().is_some_and(|all| {
                        all.get("a").is_some_and(|value| value == "b") && all.contains_key("c")
                    }) {
                        self.words.insert("overrode a config parameter");
                    }
                }
                // No worker offers this action locally.
                Event::Claimed(job) if job.spec.action == "unheard" => {
                    self.words.insert("ran a declared action");
                }
                Event::Claimed(job) if job.extra().attempts.len() > DOZENS => {
                    self.words.insert("had dozens of attempts");
                }
                _ => {}
            }
        }
    }

    fn see_end(&mut self, command: &Command, job: &Job) {
        if let Some((_, end)) = job.extra().attempts.last().and_then(|run| run.end.as_ref()) {
            self.see_name("=", end);
        }
        if job.extra().parent.is_some() && job.extra().children.total > 0 {
            self.words.insert("a child with children ended");
        }
        self.see_policy(job);
        let is_lost = !matches!(command, Command::Finish { .. });
        if let Command::Finish { runs, .. } = command
            && runs
                .iter()
                .any(|run| run.job == job.id && matches!(run.exit.cause, ExitCause::AskedToWait(_)))
            && job.extra().retried_by.is_some()
        {
            self.words.insert("its retry was asked to wait");
        }
        match job.status {
            Status::Error if is_lost => self.words.insert("failed after too many worker deaths"),
            Status::WorkerDead => self.words.insert("abandoned"),
            Status::Done if job.extra().children.total > 0 => {
                self.words.insert("a parent ended with its last child")
            }
            Status::Error if job.extra().children.failed > 0 => {
                self.words.insert("a parent failed because of a child")
            }
            Status::Cancel if job.extra().children.total > 0 => {
                self.words.insert("a parent was canceled with its last child")
            }
            _ => false,
        };
    }

    fn see_policy(&mut self, job: &Job) {
        if job.extra().is_expired {
            self.words.insert("expired");
        }
        if job.extra().is_expired && !job.extra().attempts.is_empty() {
            self.words.insert("a reclaimed job expired");
        }
        if job.extra().retried_by.is_some() && job.policy.unique_key.is_some() {
            self.words.insert("failed and kept its key");
        }
    }

    fn see_twin(&mut self, command: &Command, outcome: &Outcome) {
        if let (Command::Submit(new), Ok(Reply::Submitted(job))) = (command, &outcome.reply)
            && new.id != job.id
        {
            self.words.insert("matched an existing unique key");
        }
    }

    fn see_reply(&mut self, reply: &Reply) {
        self.see_name("", reply);
        let refusals: Vec<_> = match reply {
            Reply::Finished { runs: all, .. } => {
                all.iter().filter_map(|one| one.as_ref().err()).collect()
            }
            Reply::Bulk(all) => all.iter().filter_map(|one| one.as_ref().err()).collect(),
            _ => Vec::new(),
        };
        for refusal in refusals {
            self.see_refusal(refusal);
        }
    }

    /// Returns the kinds of commands that were never applied, and the reasons that no step ended with.
    pub(crate) fn missing_kinds(&self) -> Vec<&'static str> {
        let all =
            KINDS.iter().copied().chain(EndKind::ALL.map(EndKind::name)).chain([PENDING, REQUEUED]);
        all.filter(|kind| !self.kinds.contains(kind)).collect()
    }

    /// Returns the expected paths that no modeled history took.
    pub(crate) fn missing_paths(&self) -> Vec<String> {
        let rows =
            transitions::ALLOWED.iter().filter(|(from, to, _)| !self.rows.contains(&(*from, *to)));
        let rows = rows.map(|(from, to, by)| format!("{from} to {to} by {by}"));
        let names = NAMES.split(' ').filter(|name| !self.names.contains(*name));
        let words = SKIPS.iter().chain(&PATHS).filter(|word| !self.words.contains(*word));
        rows.chain(names.chain(words.copied()).map(str::to_owned)).collect()
    }

    /// Returns the refusals that occurred although they are listed as out of reach.
    pub(crate) fn surprises(&self) -> Vec<&'static str> {
        REFUSED_IN_BOUNDS.split(' ').filter(|name| self.names.contains(*name)).collect()
    }
}

pub(crate) fn variant_name(value: &impl Debug) -> String {
    let mut name = Name(String::new());
    // `Name` returns an error to stop the formatting after the variant's name.
    write!(name, "{value:?}").ok();
    name.0
}

/// Captures the variant name at the start of a `Debug` output and discards the rest.
struct Name(String);

impl Write for Name {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let is_of_name = text.chars().all(char::is_alphanumeric);
        self.0.push_str(if is_of_name { text } else { "" });
        if is_of_name { Ok(()) } else { Err(fmt::Error) }
    }
}
