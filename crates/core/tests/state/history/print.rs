//! Formats replies and events as scenario output.

use std::collections::BTreeMap;

use stint_core::{
    ActionConfig, AttemptEnd, CapacityMap, Children, Cron, CronKey, Draining, Event, Job, JobId,
    Outcome, Parameters, Refusal, Reply, Settings, State, TickOutcome, TickRecord, Timestamp,
    Token, Worker,
};

/// The scenario's names for jobs.
#[derive(Default)]
pub(crate) struct Names {
    by_id: BTreeMap<JobId, String>,
}

impl Names {
    /// Returns the id of the job with this name, allocating one on first use.
    pub(crate) fn id(&mut self, name: &str) -> JobId {
        if let Some((id, _)) = self.by_id.iter().find(|(_, known)| *known == name) {
            return *id;
        }
        let number = u128::try_from(self.by_id.len()).unwrap_or(u128::MAX) + 1;
        let id = JobId::from_bytes(number.to_be_bytes());
        self.by_id.insert(id, name.to_owned());
        id
    }

    fn of(&self, id: JobId) -> &str {
        self.by_id.get(&id).map_or("a job without a name", String::as_str)
    }

    /// Formats a time relative to the start of the scenario.
    pub(crate) fn time(at: Timestamp) -> String {
        let (seconds, ms) = (at.as_ms() / 1_000, at.as_ms() % 1_000);
        if ms == 0 { format!("{seconds}s") } else { format!("{seconds}.{ms:03}s") }
    }

    /// Formats a reply or refusal, followed by the events.
    pub(crate) fn outcome(&mut self, outcome: &Outcome) -> String {
        for event in &outcome.events {
            if let Event::Submitted(job) = event
                && job.retry_from == job.id
                && let Some(tick) = job.extra().cron.and_then(|link| link.tick)
            {
                let name = format!("{}@{}", job.spec.action, Self::time(tick));
                self.by_id.insert(job.id, name);
            }
            if let Event::Submitted(job) = event
                && job.retry_from != job.id
                && !self.by_id.contains_key(&job.id)
            {
                let name = format!("{}'", self.of(job.retry_from));
                self.by_id.insert(job.id, name);
            }
        }
        let mut text = match &outcome.reply {
            Ok(reply) => self.reply(reply),
            Err(refusal) => self.refusal(refusal),
        };
        text.push('\n');
        for event in &outcome.events {
            text.push_str("  ");
            text.push_str(&self.event(event));
            text.push('\n');
        }
        text
    }

    fn reply(&self, reply: &Reply) -> String {
        match reply {
            Reply::Ok => "ok".to_owned(),
            Reply::Submitted(job) => format!("ok: {} is {}", self.of(job.id), job.status),
            Reply::SubmittedBefore(id) => {
                format!("ok: {} was already submitted and has finished", self.of(*id))
            }
            Reply::Registered { epoch } => format!("ok: epoch {epoch}"),
            Reply::Reconnected { last_lease } => format!("ok: last lease {last_lease}"),
            Reply::Claimed { count } => format!("ok: {count} claimed"),
            Reply::LinesAppended { line_count } => format!("ok: {line_count} lines"),
            Reply::Bulk(answers) => {
                let describe = |answer: &Result<JobId, Refusal>| match answer {
                    Ok(job) => self.of(*job).to_owned(),
                    Err(refusal) => self.refusal(refusal),
                };
                answers.iter().map(describe).collect::<Vec<_>>().join(", ")
            }
            Reply::TooLate => "ok: too late".to_owned(),
            Reply::Numbered(numbers) => format!("ok: {numbers:?}"),
            Reply::SubmittedAll(jobs) => format!("ok: {} jobs", jobs.len()),
            Reply::Finished { runs: answers, .. } | Reply::Renewed(answers) => {
                let describe = |answer: &Result<(), Refusal>| match answer {
                    Ok(()) => "ok".to_owned(),
                    Err(refusal) => self.refusal(refusal),
                };
                answers.iter().map(describe).collect::<Vec<_>>().join(", ")
            }
        }
    }

    /// Formats a refusal, with job names in place of ids.
    fn refusal(&self, refusal: &Refusal) -> String {
        self.named(&format!("refused: {refusal}"))
    }

    fn named(&self, text: &str) -> String {
        let mut text = text.to_owned();
        for (id, name) in &self.by_id {
            text = text.replace(&id.to_string(), name);
        }
        text
    }

    fn event(&self, event: &Event) -> String {
        match event {
            Event::Submitted(job) if job.retry_from != job.id => {
                let (name, from) = (self.of(job.id), self.of(job.retry_from));
                let (left, at) = (job.retries_left, Self::time(job.scheduled_at));
                format!("submitted {name} to retry {from}, {left} left, scheduled at {at}")
            }
            Event::Submitted(job) => {
                let at = Self::time(job.scheduled_at);
                format!("submitted {}, scheduled at {at}", self.of(job.id))
            }
            Event::Due(job) => format!("due {}", self.of(job.id)),
            Event::Released(job) => format!("released {}", self.of(job.id)),
            Event::Started(job) => format!("started {}", self.job(job)),
            Event::Claimed(job) => format!("claimed {}", self.job(job)),
            Event::Progressed(job) => format!("progressed {}", self.job(job)),
            Event::CancelRequested(job) => format!("cancel requested {}", self.job(job)),
            Event::WorkerLost(job) => format!("worker lost {}", self.job(job)),
            Event::WorkerReturned(job) => format!("worker returned {}", self.job(job)),
            Event::Snoozed(job) => format!("snoozed {}", self.job(job)),
            Event::Requeued(job) => format!("requeued {}", self.job(job)),
            Event::Resurrected(job) => format!("resurrected {}", self.job(job)),
            Event::AwaitsChildren(job) => format!("awaits children {}", self.job(job)),
            Event::Ended(job) => format!("ended {}", self.job(job)),
            Event::Deleted(id) => format!("deleted {}", self.of(*id)),
            Event::Compacted(ids) => {
                let names: Vec<_> = ids.iter().map(|id| self.of(*id)).collect();
                format!("compacted {}", names.join(", "))
            }
            Event::Retried { job, by } => format!("retried {} by {}", self.of(*job), self.of(*by)),
            Event::QueuePaused(action) => format!("paused {action}"),
            Event::QueueResumed(action) => format!("resumed {action}"),
            Event::HoldChanged(action) => format!("hold of {action} changed"),
            Event::LinesAppended { job, first, lines } => {
                let texts: Vec<_> =
                    lines.as_plain().into_iter().flatten().map(|line| line.text.as_str()).collect();
                format!("lines of {} from {first}: {}", self.of(job.id), texts.join(", "))
            }
            Event::WorkerChanged(worker) => format!("worker {}", described(worker)),
            Event::WorkerRemoved(worker) => format!("removed worker {}", described(worker)),
            Event::CronChanged(cron) => format!("cron {}", scheduled(cron)),
            Event::CronDeleted(cron) => format!("deleted cron {}", scheduled(cron)),
            Event::CronTicked(ticked) => {
                let TickRecord { first, last, count, fate, .. } = ticked.record;
                let (first, last) = (Self::time(first), Self::time(last));
                let ticks = if count == 1 { first } else { format!("{first} to {last}") };
                let (action, generation) = (called(&ticked.cron), ticked.generation);
                let fate = match fate {
                    TickOutcome::Fired(job) => format!("became {}", self.of(job)),
                    TickOutcome::Skipped(skip) => {
                        format!("skipped {count}, {}", self.named(&skip.to_string()))
                    }
                };
                format!("tick {ticks} of {action} {generation}: {fate}")
            }
            Event::ActionConfigChanged(config) => format!("config {}", configured(config)),
            Event::ActionConfigDeleted(config) => format!("deleted config {}", configured(config)),
            Event::ActionsDeclared { number } => format!("actions declared, up to number {number}"),
            Event::CalendarChanged(name) => format!("calendar {name}"),
            Event::Superseded { .. } => "superseded a failure".to_owned(),
            Event::Dismissed(_) => "dismissed a failure".to_owned(),
            Event::Redated { jobs, .. } => format!("redated {} jobs", jobs.len()),
            Event::SecretsChanged => "changed secrets".to_owned(),
            Event::RulesDeclared => "declared rules".to_owned(),
            Event::LimitFreed => "freed a limit".to_owned(),
            Event::CalendarDeleted(name) => format!("deleted calendar {name}"),
            Event::SettingsChanged(settings) => format!("settings {}", set(settings)),
            Event::TokenCreated(token) => format!("token {}", given(token)),
            Event::TokenRevoked(token) => format!("revoked token {}", given(token)),
        }
    }

    fn job(&self, job: &Job) -> String {
        let expired = if job.extra().is_expired { ", expired" } else { "" };
        let text = format!("{}: {}{expired}", self.of(job.id), job.status);
        let Some(run) = job.extra().attempts.last() else { return text };
        let (number, lease, worker) = (run.number, run.lease, run.worker);
        let end = run.end.as_ref().map_or("runs".to_owned(), |(at, end)| {
            format!("{} at {}", end_of_run(end), Self::time(*at))
        });
        let deaths = match job.extra().reclaims {
            0 => String::new(),
            deaths => format!(", deaths {deaths}"),
        };
        let children = match job.extra().children {
            Children { total: 0, .. } => String::new(),
            Children { total, left, failed } => {
                format!(", {left} of {total} children left, {failed} failed")
            }
        };
        let token = if job.extra().token.is_some() { ", with a token" } else { "" };
        format!(
            "{text}, attempt {number} on {worker} under lease {lease} {end}{deaths}{children}{token}"
        )
    }

    /// Formats all live jobs, the configuration and all workers.
    pub(crate) fn state(&self, state: &State) -> String {
        let jobs = state.jobs().map(|job| format!("{}\n", self.job(job)));
        let mut lines: Vec<_> = jobs.collect();
        lines.sort();
        lines.extend(state.crons().map(|cron| format!("cron {}\n", scheduled(cron))));
        let configs = state.action_configs();
        lines.extend(configs.map(|config| format!("config {}\n", configured(config))));
        if *state.settings() != Settings::default() {
            lines.push(format!("settings {}\n", set(state.settings())));
        }
        for queue in state.queues("", usize::MAX) {
            if let Some(pause) = queue.pause {
                let (action, due) = (queue.action, queue.due);
                let by =
                    if pause.by.is_empty() { String::new() } else { format!(" by {}", pause.by) };
                let why = if pause.reason.is_empty() {
                    String::new()
                } else {
                    format!(" ({})", pause.reason)
                };
                let since = Self::time(pause.at);
                lines.push(format!("queue {action}: paused since {since}{by}{why}, {due} due\n"));
            }
        }
        lines.extend(state.tokens().map(|token| format!("token {}\n", given(token))));
        lines.extend(state.workers().map(|worker| format!("worker {}\n", described(worker))));
        lines.concat()
    }
}

fn described(worker: &Worker) -> String {
    let (id, epoch, status) = (worker.id, worker.epoch, worker.status.name());
    let confirmed = if worker.is_confirmed { "" } else { ", not confirmed" };
    let (has, uses) = (list(worker.capacity()), list(&worker.capacity_in_use));
    let draining = match worker.draining {
        None => String::new(),
        Some(Draining { since, stops_at: None }) => {
            format!(", draining since {}", Names::time(since))
        }
        Some(Draining { since, stops_at: Some(end) }) => {
            format!(", draining since {} until {}", Names::time(since), Names::time(end))
        }
    };
    format!("{id}: {status} in epoch {epoch}{confirmed}{draining}, has {has}, uses {uses}")
}

fn scheduled(cron: &Cron) -> String {
    let (action, schedule, generation) = (called(&cron.key()), &cron.schedule, cron.generation);
    let zone = cron.time_zone.as_deref().unwrap_or("UTC");
    let next = cron.next_run.map_or("never".to_owned(), Names::time);
    let next = if cron.is_paused() { format!("{next} but paused") } else { next };
    let retries = match cron.retries {
        Some(0) => "none".to_owned(),
        value => value.unwrap_or(0).to_string(),
    };
    let set = cron.set.as_ref().map_or_default(|set| format!(", of set {set}"));
    format!(
        "of {action}: {schedule} in {zone}, generation {generation}, retries {retries}, next {next}{set}"
    )
}

/// Formats a cron's action and optional name.
fn called(cron: &CronKey) -> String {
    let name = cron.name.iter().map(|name| format!(" {name}"));
    std::iter::once(cron.action.to_string()).chain(name).collect()
}

fn configured(config: &ActionConfig) -> String {
    format!("of {}: {}", config.action, parameters(config.parameters.as_ref()))
}

/// Formats parameters, distinguishing unset (`null`) from empty (`nothing`).
pub(crate) fn parameters(map: Option<&Parameters>) -> String {
    let Some(map) = map else { return "null".to_owned() };
    let pairs: Vec<_> = map.iter().map(|(name, value)| format!("{name}:{value}")).collect();
    if pairs.is_empty() { "nothing".to_owned() } else { pairs.join(",") }
}

/// Formats a job's effective settings.
pub(crate) fn spec(job: &Job) -> String {
    let text = |time: &Option<stint_core::Timeout>| {
        time.as_ref().map_or("none".to_owned(), ToString::to_string)
    };
    let (deadline, stop) = (text(&job.spec.deadline), text(&job.spec.stop_timeout));
    let needs = job.spec.capacity_map.as_ref().map_or("null".to_owned(), list);
    let (left, total) = (job.retries_left, job.retries_total);
    let actual = parameters(job.spec.parameters.as_ref());
    let tried =
        job.extra().retry_chain.map_or(String::new(), |f| format!(", tried {} times", f.attempts));
    format!(
        "deadline {deadline}, stop {stop}, retries {left}/{total}, needs {needs}, parameters {actual}{tried}"
    )
}

fn set(settings: &Settings) -> String {
    let compaction = if settings.job_history_compaction_enabled { "on" } else { "off" };
    let keep = settings.job_history_to_keep.map_or("all".to_owned(), |count| count.to_string());
    let age = settings.job_history_max_age.as_ref();
    let age = age.map_or("any".to_owned(), ToString::to_string);
    format!("compaction {compaction}, keep {keep}, age {age}")
}

fn given(token: &Token) -> String {
    let (Token { id, user, role, .. }, description) = (token, token.worded_description());
    let role = role.map_or("no role", stint_core::Role::name);
    let created = Names::time(token.created_at);
    let expires = token.expires_at.map_or("never".to_owned(), Names::time);
    format!("{id} of {user}: {role}, created {created}, expires {expires}, for {description:?}")
}

fn list(map: &CapacityMap) -> String {
    let amounts: Vec<_> = map.iter().map(|(name, amount)| format!("{name}:{amount}")).collect();
    if amounts.is_empty() { "nothing".to_owned() } else { amounts.join(",") }
}

fn end_of_run(end: &AttemptEnd) -> String {
    match end {
        AttemptEnd::Exited(code) => format!("exited {code}"),
        AttemptEnd::Signaled(signal) => format!("was ended by signal {signal}"),
        AttemptEnd::Snoozed(delay) => format!("snoozed for {delay}"),
        AttemptEnd::BadResult(reason) => format!("had a bad result ({reason})"),
        AttemptEnd::DeadlineExceeded => "exceeded its deadline".to_owned(),
        AttemptEnd::Canceled => "was canceled".to_owned(),
        AttemptEnd::CouldNotStart(reason) => format!("could not start ({reason})"),
        AttemptEnd::WorkerDead => "lost (worker died)".to_owned(),
        AttemptEnd::Interrupted => "interrupted".to_owned(),
        AttemptEnd::WorkerShutdown => "lost (worker shut down)".to_owned(),
    }
}
