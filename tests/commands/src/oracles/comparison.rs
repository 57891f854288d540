//! Compares the state with the naive model: outcomes, records and the answers of queries.

use std::collections::BTreeMap;
use std::sync::Arc;

use stint_core::{
    ActionConfig, Calendar, CauseId, Cron, Detail, Event, Filter, Job, JobId, LastError, ListKey,
    Order, Outcome, Refusal, Reply, State, Status, Timestamp, Token, WorkerId,
};
use stint_test_rng::Rng;

use super::model::{Model, due_at};
use crate::brief;
use crate::coverage::Coverage;
use crate::generator::PROCESSES;

pub(super) struct Comparison<'a> {
    pub(super) state: &'a State,
    pub(super) model: &'a Model,
}

impl Comparison<'_> {
    pub(super) fn compare_records(&self) -> Result<(), String> {
        let mut jobs: Vec<_> = self.model.live_jobs().collect();
        jobs.sort_by_key(|job| job.id);
        same("the number of live jobs", &self.state.jobs().len(), &jobs.len())?;
        for (job, expected) in self.state.jobs().zip(jobs) {
            same("a job", as_modeled(job).as_ref(), expected)?;
        }
        let mut workers: Vec<_> =
            (0..self.model.workers.len()).map(|w| self.model.record_of(w)).collect();
        workers.sort_by_key(|worker| worker.id);
        same("the number of workers", &self.state.workers().len(), &workers.len())?;
        for (worker, expected) in self.state.workers().zip(&workers) {
            same("a worker", worker.as_ref(), expected)?;
        }
        self.compare_configuration()?;
        self.compare_unresolved()?;
        same("the next cron", &self.state.next_cron_due(), &self.model.next_cron_due())?;
        same("the next deadline", &self.state.next_deadline(), &self.model.next_deadline())
    }

    fn compare_configuration(&self) -> Result<(), String> {
        let mut expected = self.model.configuration.crons.clone();
        expected.sort_by_key(Cron::key);
        let crons: Vec<_> = self.state.crons().map(|cron| Cron::clone(cron)).collect();
        same("the crons", &crons, &expected)?;
        let mut expected = self.model.configuration.action_configs.clone();
        expected.sort_by_key(|config| config.action.clone());
        let configs = self.state.action_configs().map(|config| ActionConfig::clone(config));
        same("the action configs", &configs.collect::<Vec<_>>(), &expected)?;
        let declared = self.state.declared_actions().map(Arc::clone).collect();
        let leaving = self.state.leaving_actions().map(Arc::clone).collect();
        same("the declared actions", &[declared, leaving], &self.model.declared_actions())?;
        let mut expected = self.model.declared.calendars.clone();
        expected.sort_by_key(|calendar| calendar.name.clone());
        let calendars = self.state.calendars().map(|calendar| Calendar::clone(calendar));
        same("the calendars", &calendars.collect::<Vec<_>>(), &expected)?;
        let numbers = (self.state.revision(), self.state.declared_number());
        let expected = (self.model.declared.revision, self.model.declared.number);
        same("the numbers of declarations", &numbers, &expected)?;
        let mut expected = self.model.tokens.all.clone();
        expected.sort_by_key(|token| token.id);
        let tokens: Vec<_> = self.state.tokens().map(|token| Token::clone(token)).collect();
        same("the tokens", &tokens, &expected)?;
        same("the level", &self.state.level().get(), &self.model.level.max(1))?;
        same("whether it is closed", &self.state.is_closed(), &self.model.tokens.is_closed)?;
        same("the settings", self.state.settings(), &self.model.configuration.settings)
    }

    fn compare_unresolved(&self) -> Result<(), String> {
        let actions = self.state.unresolved_counts().keys();
        let mut got = BTreeMap::new();
        for group in actions.flat_map(|action| self.state.failure_groups(action)) {
            got.extend(group.jobs.iter().map(|failed| (*failed, modeled_error(&group.error))));
        }
        let expected = self.model.unresolved.iter().map(|it| (it.failed, Arc::clone(&it.error)));
        same("the unresolved work", &got, &expected.collect())
    }

    fn compare_queue(&self, action: &str) -> Result<(), String> {
        let queue = self.state.queue_of(action);
        let jobs = || self.model.live_jobs().filter(|job| job.spec.action == action);
        let is_due = |job: &&Job| Model::is_claimable_status(job) && self.model.is_due(job);
        same("the due jobs of a queue", &queue.due, &jobs().filter(is_due).count())?;
        let running = jobs().filter(|job| job.status.is_running()).count();
        same("the running jobs of a queue", &queue.running, &running)?;
        let scheduled = jobs().count() - running - queue.due;
        same("the scheduled jobs of a queue", &queue.scheduled, &scheduled)?;
        let oldest = jobs().filter(is_due).map(due_at).min();
        same("the oldest job of a queue", &queue.oldest_due, &oldest)?;
        same("the pause of a queue", &queue.pause.as_ref(), &self.model.paused.get(action))
    }

    /// Returns a time within the last minute.
    fn moment(&self, number: u64) -> Timestamp {
        Timestamp::from_ms(self.state.now().as_ms().saturating_sub(number % 60_000))
    }

    /// Collects a list through many short scans.
    fn walked(
        &self,
        filter: &Filter,
        order: Order,
        after: Option<ListKey>,
        places: usize,
    ) -> Vec<Arc<Job>> {
        let (mut after, mut all) = (after, Vec::new());
        loop {
            let scan = self.state.scan(filter, order, after, 2, places);
            all.extend(scan.jobs.iter().map(as_modeled));
            let Some(stopped) = scan.stopped else { return all };
            after = Some(stopped);
        }
    }

    pub(super) fn compare_queries(&self, seed: u64, coverage: &mut Coverage) -> Result<(), String> {
        let mut rng = Rng::new(seed);
        let (which, worker, number) = (rng.next(), rng.next(), rng.next());
        let (action, worker_id) =
            (*rng.one_of(&PROCESSES), WorkerId::new(rng.between(1, 4)).expect("a small number"));
        let filter = Filter {
            action: which.is_multiple_of(3).then(|| action.into()),
            worker: number.is_multiple_of(4).then_some(worker_id),
            is_running: [None, None, Some(true), Some(false)]
                .get(usize::try_from(which % 4).expect("a small number"))
                .copied()
                .flatten(),
            statuses: Status::ALL
                .into_iter()
                .enumerate()
                .filter(|(i, _)| number.is_multiple_of(3) && which >> i & 1 == 1)
                .map(|(_, status)| status)
                .collect(),
            since: worker.is_multiple_of(5).then(|| self.moment(number)),
            until: worker.is_multiple_of(7).then(|| self.moment(which)),
            ..Filter::default()
        };
        let all = self.model.list(&Filter::default(), None, usize::MAX);
        let after = usize::try_from(number % 64).ok().and_then(|n| all.get(n));
        let after = after.map(|job| ListKey { scheduled_at: job.scheduled_at, id: job.id });
        let most = usize::try_from(number / 64 % 8).expect("a small number");
        for (after, most) in [(None, usize::MAX), (after, most)] {
            let expected = self.model.list(&filter, after, most);
            same(
                "a list",
                &self.state.list(&filter, after, most).iter().map(as_modeled).collect(),
                &expected,
            )?;
            let steps = usize::try_from(1 + number % 5).expect("a small number");
            for order in [Order::NewestFirst, Order::OldestFirst] {
                same(
                    "a paged list",
                    &self.walked(&filter, order, after, steps),
                    &self.model.list_in(order, &filter, after, usize::MAX),
                )?;
            }
        }
        for job in &all {
            let reason = self.wait_reason(job);
            same("why a job waits", &reason, &self.model.why_waiting(job))?;
            if let Some(reason) = reason {
                coverage.see_wait(&reason);
            }
        }
        let has_work = self.state.has_work_for(worker_id);
        if !self.state.worker(worker_id).is_some_and(|worker| self.model.is_reserved(worker)) {
            same("whether there is work", &has_work, &self.model.has_work_for(worker_id))?;
        }
        let statuses = all.iter().fold(BTreeMap::new(), |mut statuses, job| {
            *statuses.entry(job.status).or_insert(0) += 1;
            statuses
        });
        same("how many have a status", self.state.count_by_status(), &statuses)?;
        same("how many are due", &self.state.due_count(), &self.model.due_count())?;
        self.compare_queue(action)?;
        let configuration = &self.model.configuration;
        let cron = configuration.cron(&action.into()).map(|c| &configuration.crons[c]);
        same("a cron", &self.state.cron(action).map(AsRef::as_ref), &cron)?;
        let config = configuration.action_config(action);
        let config = config.map(|c| &configuration.action_configs[c]);
        same("an action config", &self.state.action_config(action).map(AsRef::as_ref), &config)?;
        let unknown_job = self.state.job(JobId::from_bytes([1; 16]));
        same("an unknown job", &unknown_job, &None)
    }

    /// Returns why a job waits. The model applies reservations in claims, but does not explain them.
    fn wait_reason(&self, job: &Job) -> Option<stint_core::WaitReason> {
        use stint_core::WaitReason::{Reserved, Soon};
        self.state
            .why_waiting(job)
            .map(|reason| if matches!(reason, Reserved { .. }) { Soon } else { reason })
    }
}

fn same<T: PartialEq + std::fmt::Debug>(what: &str, got: &T, expected: &T) -> Result<(), String> {
    if got == expected {
        return Ok(());
    }
    Err(format!("{what} is\n  {got:?}\nand should be\n  {expected:?}"))
}

pub(super) fn compare_outcomes(got: &Outcome, expected: &Outcome) -> Result<(), String> {
    let (mut got, mut expected) = (with_modeled_errors(got.clone()), expected.clone());
    // The model does not predict reservations, whose end also wakes the workers. `progress.rs` checks those.
    let wakes = |outcome: &mut Outcome| {
        outcome.events.extract_if(.., |it| *it == Event::LimitFreed).count()
    };
    let (got_wakes, expected_wakes) = (wakes(&mut got), wakes(&mut expected));
    same("whether workers are woken", &(got_wakes > 0 || expected_wakes == 0), &true)?;
    same("the reply", &without_descriptions(got.reply.clone()), &expected.reply)?;
    for (got, expected) in got.events.iter().zip(&expected.events) {
        same("an event", got, expected)?;
    }
    let surplus = |events: &[Event], from: usize| brief(&events.get(from..), 600);
    if got.events.len() == expected.events.len() {
        return Ok(());
    }
    Err(format!(
        "extra events:\n  {}\nmissing events:\n  {}",
        surplus(&got.events, expected.events.len()),
        surplus(&expected.events, got.events.len()),
    ))
}

fn with_modeled_errors(mut outcome: Outcome) -> Outcome {
    if let Ok(Reply::Submitted(job)) = &mut outcome.reply {
        *job = as_modeled(job);
    }
    for event in &mut outcome.events {
        if let Event::Submitted(job)
        | Event::Due(job)
        | Event::Claimed(job)
        | Event::CancelRequested(job)
        | Event::WorkerLost(job)
        | Event::WorkerReturned(job)
        | Event::Resurrected(job)
        | Event::Snoozed(job)
        | Event::Requeued(job)
        | Event::AwaitsChildren(job)
        | Event::Ended(job)
        | Event::LinesAppended { job, .. } = event
        {
            *job = as_modeled(job);
        }
    }
    outcome
}

fn as_modeled(job: &Arc<Job>) -> Arc<Job> {
    let mut job = Arc::clone(job);
    if let Some(error) = job.extra().last_error.as_deref().map(modeled_error) {
        Arc::make_mut(&mut job).extra_mut().last_error = Some(error);
    }
    job
}

/// Blanks the hash of an error, and its text unless a worker has written it.
fn modeled_error(error: &LastError) -> Arc<LastError> {
    // A stored error wraps its text or phrase in a truncation.
    let is_phrase = error.text.as_stored().contains(",[");
    let text =
        if is_phrase { Detail::default() } else { Detail::verbatim(&error.text.to_string()) };
    Arc::new(LastError { cause: CauseId::OTHER, text, exit_code: error.exit_code })
}

/// Blanks the description in `OverLimit` refusals, which the model does not produce.
fn without_descriptions(reply: Result<Reply, Refusal>) -> Result<Reply, Refusal> {
    match reply {
        Ok(Reply::Bulk(answers)) => Ok(Reply::Bulk(
            answers.into_iter().map(|answer| answer.map_err(strip_description)).collect(),
        )),
        other => other.map_err(strip_description),
    }
}

fn strip_description(refusal: Refusal) -> Refusal {
    match refusal {
        Refusal::OverLimit { got, limit, .. } => Refusal::OverLimit { what: "".into(), got, limit },
        Refusal::Change { of, refusal } => {
            Refusal::Change { of, refusal: Box::new(strip_description(*refusal)) }
        }
        other => other,
    }
}
