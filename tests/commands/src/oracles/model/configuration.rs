//! Models crons, action configs and settings as unordered lists.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stint_core::{
    ActionConfig, Change, Compaction, Cron, CronKey, Event, Firing, Generation, JobId, JobSpec,
    NewCron, NewJob, Parameters, Pause, Refusal, Reply, Settings, SettingsChange, SkipReason,
    TickHistory, TickRecord, Timeout, Timestamp, limits,
};

use super::ticks::history;
use super::{Answer, Model, capacity_limits, over_limit};

#[derive(Clone, Default)]
pub(crate) struct Configuration {
    pub(crate) crons: Vec<Cron>,
    pub(crate) action_configs: Vec<ActionConfig>,
    pub(crate) settings: Settings,
    /// Every tick decided so far, unmerged.
    pub(crate) ticks: BTreeMap<Generation, Vec<TickRecord>>,
    /// The number of crons ever created.
    pub(super) cron_count: u64,
}

impl Configuration {
    pub(crate) fn cron(&self, key: &CronKey) -> Option<usize> {
        self.crons.iter().position(|cron| cron.key() == *key)
    }

    pub(crate) fn action_config(&self, action: &str) -> Option<usize> {
        self.action_configs.iter().position(|config| config.action == action)
    }
}

/// Returns a new cron without any ticks.
fn begin(new: &NewCron, generation: Generation) -> Cron {
    Cron {
        id: new.id,
        generation,
        name: new.name.clone(),
        set: new.set.clone(),
        spec: new.spec.clone(),
        retries: new.retries,
        schedule: new.schedule.clone(),
        time_zone: new.time_zone.clone(),
        policy: new.policy.clone(),
        anchor: new.anchor,
        jitter_hash: None,
        last_tick: None,
        next_run: Some(new.next_run),
        pause: None,
        history: TickHistory::default(),
    }
}

/// Returns whether the cron is paused.
pub(super) fn waits(cron: &Cron) -> bool {
    cron.pause.is_some_and(|pause| pause.until.is_none())
}

/// Pauses or resumes the cron. `None` leaves it as it is.
pub(super) fn wait(cron: &mut Cron, is_wanted: Option<bool>, is_declared: bool, now: Timestamp) {
    match (is_wanted, waits(cron)) {
        (Some(true), false) => cron.pause = Some(Pause { from: now, until: None, is_declared }),
        (Some(false), true) => {
            cron.pause = cron.pause.map(|pause| Pause { until: Some(now), ..pause });
        }
        _ => {}
    }
}

impl Model {
    pub(super) fn put_cron(&mut self, new: &NewCron) -> Answer {
        let previous = self.configuration.cron(&new.key());
        // From feature level 2 on, a cron keeps its state when it is put again.
        let stays = self.level >= 2;
        let mut cron = begin(new, Generation(self.configuration.cron_count + 1));
        if let Some(previous) = previous.map(|c| &self.configuration.crons[c]) {
            let does = |cron: &Cron| {
                let (schedule, time_zone) = (cron.schedule.clone(), cron.time_zone.clone());
                (cron.spec.clone(), cron.retries, schedule, time_zone, cron.policy.clone())
            };
            let is_same = does(previous) == does(&cron);
            let is_sent_again = (previous.id, previous.anchor) == (cron.id, cron.anchor);
            let has_the_rest = (new.set.is_none() || new.set == previous.set)
                && new.paused.is_none_or(|is_paused| is_paused == waits(previous));
            if is_same && (is_sent_again || stays && has_the_rest) {
                return Ok(Reply::Ok);
            }
            if (is_same || self.level >= 9) && new.set.is_none() {
                cron.set.clone_from(&previous.set);
            }
        }
        self.cron_within_limits(new)?;
        let is_declared = new.set.is_some() && self.level >= 9;
        let now = Timestamp::from_ms(self.now);
        if let Some(previous) = previous.map(|c| &mut self.configuration.crons[c])
            && stays
            && (&previous.schedule, &previous.time_zone) == (&new.schedule, &new.time_zone)
            && previous.policy.dates() == new.policy.dates()
        {
            (previous.spec, previous.policy) = (cron.spec, cron.policy);
            (previous.retries, previous.set) = (cron.retries, cron.set);
            wait(previous, new.paused, is_declared, now);
            let changed = Arc::new(previous.clone());
            self.events.push(Event::CronChanged(changed));
            return Ok(Reply::Ok);
        }
        let lost = match previous.map(|c| &self.configuration.crons[c]) {
            Some(cron) => self.lost_ticks(cron, new.undecided.as_ref(), SkipReason::Replaced)?,
            None => None,
        };
        if let Some(previous) = previous.map(|c| &self.configuration.crons[c])
            && stays
        {
            let mut ticks =
                self.configuration.ticks.get(&previous.generation).cloned().unwrap_or_default();
            ticks.extend(lost);
            cron.last_tick = ticks.last().map(|tick| tick.last);
            if cron.last_tick >= cron.next_run {
                return Err(Refusal::TicksChanged(new.key()));
            }
            (cron.id, cron.pause, cron.history) = (previous.id, previous.pause, history(&ticks));
            if self.level >= 7 {
                let kept = previous.history.periods.end.filter(|_| lost.is_none());
                cron.history.periods.end = kept.or(cron.last_tick);
            }
            self.configuration.ticks.insert(cron.generation, ticks);
        }
        wait(&mut cron, new.paused, is_declared, now);
        self.configuration.cron_count += 1;
        if let Some(previous) = previous {
            let previous = self.configuration.crons.remove(previous);
            self.emit_skipped(&previous, lost);
        }
        self.configuration.crons.push(cron.clone());
        self.events.push(Event::CronChanged(Arc::new(cron)));
        Ok(Reply::Ok)
    }

    fn cron_within_limits(&mut self, new: &NewCron) -> Result<(), Refusal> {
        self.known(&new.spec.action)?;
        over_limit(u64::from(new.retries.unwrap_or(0)), u64::from(limits::RETRIES_MAX))?;
        new.spec.capacity_map.as_ref().map_or(Ok(()), |map| capacity_limits(self.level, map))?;
        let bytes = u64::try_from(new.schedule.len()).expect("a small number");
        over_limit(bytes, u64::try_from(limits::SCHEDULE_BYTES_MAX).expect("a small number"))?;
        for name in new.policy.except.iter().chain(&new.policy.only) {
            if !self.declared.calendars.iter().any(|one| one.name == *name) {
                let (calendar, cron) = (name.clone(), new.key());
                return Err(Refusal::NoSuchCalendar { calendar, cron });
            }
        }
        for span in [&new.policy.window, &new.policy.jitter].into_iter().flatten() {
            over_limit(span.span().as_ms(), 24 * 3_600_000)?;
        }
        if new.next_run <= new.anchor {
            return Err(Refusal::NextRunTooEarly { next_run: new.next_run, anchor: new.anchor });
        }
        self.with_defaults(&NewJob {
            retries: new.retries,
            ..NewJob::new(JobId::from_bytes([0; 16]), 0, new.spec.clone())
        })?;
        Ok(())
    }

    pub(super) fn delete_cron(&mut self, key: &CronKey, undecided: Option<&Firing>) -> Answer {
        let c = self.configuration.cron(key);
        let c = c.ok_or_else(|| Refusal::NoSuchCron(key.clone()))?;
        let lost = self.lost_ticks(&self.configuration.crons[c], undecided, SkipReason::Deleted)?;
        let cron = self.configuration.crons.remove(c);
        self.emit_skipped(&cron, lost);
        self.events.push(Event::CronDeleted(Arc::new(cron)));
        Ok(Reply::Ok)
    }

    pub(super) fn put_action_config(&mut self, config: &ActionConfig) -> Answer {
        if self.configuration.action_configs.contains(config) {
            return Ok(Reply::Ok);
        }
        self.known(&config.action)?;
        if let Some(previous) = self.configuration.action_config(&config.action) {
            self.configuration.action_configs.remove(previous);
        }
        self.configuration.action_configs.push(config.clone());
        self.events.push(Event::ActionConfigChanged(Arc::new(config.clone())));
        Ok(Reply::Ok)
    }

    pub(super) fn delete_action_config(&mut self, action: &str) -> Answer {
        let c = self.configuration.action_config(action);
        let c = c.ok_or_else(|| Refusal::NoSuchActionConfig(action.to_owned()))?;
        let config = self.configuration.action_configs.remove(c);
        self.events.push(Event::ActionConfigDeleted(Arc::new(config)));
        Ok(Reply::Ok)
    }

    pub(super) fn put_settings(&mut self, change: &SettingsChange) -> Answer {
        if let Change::To(Some(age)) = &change.job_history_max_age {
            let bytes = u64::try_from(age.text().len()).expect("a small number");
            over_limit(bytes, u64::try_from(limits::TIMEOUT_BYTES_MAX).expect("a small number"))?;
        }
        let previous = self.configuration.settings.clone();
        let settings = &mut self.configuration.settings;
        if let Change::To(enabled) = change.job_history_compaction_enabled {
            settings.job_history_compaction_enabled = enabled;
        }
        if let Change::To(count) = change.job_history_to_keep {
            settings.job_history_to_keep = count;
        }
        if let Change::To(age) = &change.job_history_max_age {
            settings.job_history_max_age.clone_from(age);
        }
        let is_first =
            settings.job_history_compaction_enabled && !previous.job_history_compaction_enabled;
        let settings = settings.clone();
        if let Some(new) = &change.compaction_cron
            && is_first
            && self.configuration.crons.iter().all(|cron| cron.spec.action != new.spec.action)
            && let Err(refusal) = self.put_cron(new)
        {
            self.configuration.settings = previous;
            return Err(refusal);
        }
        if settings != previous {
            self.events.push(Event::SettingsChanged(settings));
        }
        Ok(Reply::Ok)
    }

    pub(super) fn compact(&mut self, step: &Compaction) -> Answer {
        let size = |n: usize| u64::try_from(n).expect("a small number");
        over_limit(size(step.jobs.len()), size(limits::COMPACTED_PER_ENTRY_MAX))?;
        self.holding(step.worker, step.epoch)?;
        self.held(step.worker, step.job, step.lease)?;
        let settings = &self.configuration.settings;
        let age = settings.job_history_max_age.as_ref().map(Timeout::span);
        let is_in_force = settings.job_history_compaction_enabled
            && step.by.to_keep == settings.job_history_to_keep
            && step.by.max_age == age;
        if !is_in_force {
            return Err(Refusal::RetentionChanged);
        }
        let over: Vec<_> =
            step.jobs.iter().copied().filter(|id| self.live(*id).is_none()).collect();
        for job in &over {
            self.drop_unresolved(*job);
        }
        if !over.is_empty() {
            self.events.push(Event::Compacted(over));
        }
        Ok(Reply::Ok)
    }

    /// Returns a job's merged parameters, and the names of those that came from the action config.
    pub(super) fn merged_parameters(
        &self,
        spec: &JobSpec,
    ) -> (Option<Parameters>, BTreeSet<String>) {
        let own = spec.parameters.clone().unwrap_or_default();
        let config = self.configuration.action_config(&spec.action);
        let config = config.and_then(|c| self.configuration.action_configs[c].parameters.clone());
        let config = config.unwrap_or_default();
        let only: BTreeSet<_> =
            config.keys().filter(|name| !own.contains_key(name)).map(str::to_owned).collect();
        if only.is_empty() {
            return (spec.parameters.clone(), only);
        }
        // For duplicate names, the later value wins.
        let all = config.iter().chain(&own);
        (Some(all.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()), only)
    }
}
