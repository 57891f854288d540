//! Models how waiting jobs and retries follow the defaults of their actions, from feature level 10 on.

use stint_core::{ActionName, Command, DeclaredChange, Event, JobId, JobOptions, JobSpec, limits};

use super::Model;

pub(super) type Defaults = Vec<(ActionName, Option<JobOptions>)>;

impl Model {
    /// Returns the current defaults of the actions that a command defines.
    pub(super) fn defaults_named_by(&self, command: &Command) -> Defaults {
        let names: Vec<_> = match command {
            Command::Register(new) => new.actions.keys().collect(),
            Command::Offer(new) => new.actions.keys().collect(),
            Command::Declare(new) => new
                .changes
                .iter()
                .filter_map(|change| match change {
                    DeclaredChange::PutAction { name, .. } => Some(name),
                    _ => None,
                })
                .collect(),
            _ => Vec::new(),
        };
        names.into_iter().map(|name| (name.clone(), self.defaults_of(name))).collect()
    }

    fn defaults_of(&self, action: &str) -> Option<JobOptions> {
        self.offered(action).map(|offer| offer.defaults)
    }

    /// Updates the waiting jobs after a command. `level` and `defaults` are from before it.
    pub(super) fn follow_defaults(&mut self, level: u32, defaults: &Defaults) {
        if self.level < 10 {
            return;
        }
        let has_changed = defaults.iter().any(|(name, old)| {
            self.defaults_of(name) != *old && self.live_jobs().any(|job| job.spec.action == *name)
        });
        if has_changed || level < 10 {
            self.refresh_from = Some(JobId::from_bytes([0; 16]));
        }
        let Some(from) = self.refresh_from else { return };
        let mut ids: Vec<_> = self.live_jobs().map(|job| job.id).filter(|id| *id >= from).collect();
        ids.sort_unstable();
        self.refresh_from = ids.get(limits::REFRESHED_PER_ENTRY_MAX).copied();
        for id in ids.into_iter().take(limits::REFRESHED_PER_ENTRY_MAX) {
            self.refresh(self.live(id).expect("it was just found"));
        }
    }

    /// Updates a waiting job, and returns whether its capacity has changed.
    pub(super) fn refresh(&mut self, i: usize) -> bool {
        let capacity = self.jobs[i].job.spec.capacity_map.clone();
        if self.level >= 10 && Self::is_claimable_status(&self.jobs[i].job) {
            self.take_defaults(i);
        }
        let has_changed = self.jobs[i].job.spec.capacity_map != capacity;
        if has_changed && self.events.last() != Some(&Event::LimitFreed) {
            self.events.push(Event::LimitFreed);
        }
        has_changed
    }

    /// Gives an automatic retry the options that were submitted, and the current defaults for the others.
    pub(super) fn inherit(&mut self, retry: usize, failed: usize) {
        if self.level >= 10 {
            let parameters = self.jobs[retry].submitted.parameters.clone();
            self.jobs[retry].submitted =
                JobSpec { parameters, ..self.jobs[failed].submitted.clone() };
            self.jobs[retry].submitted_retries = self.jobs[failed].submitted_retries;
            self.jobs[retry].job.defaulted = self.jobs[failed].job.defaulted;
            self.take_defaults(retry);
        }
    }

    fn take_defaults(&mut self, i: usize) {
        let entry = &self.jobs[i];
        if self.offered(&entry.job.spec.action).is_none() {
            return;
        }
        let own =
            JobSpec { parameters: entry.job.spec.parameters.clone(), ..entry.submitted.clone() };
        let (spec, retries, defaulted) = self.with_options(own, entry.submitted_retries);
        let job = &mut self.jobs[i].job;
        let used = job.retries_total - job.retries_left;
        if (&spec, retries.max(used)) != (&job.spec, job.retries_total) {
            (job.spec, job.defaulted) = (spec, defaulted);
            (job.retries_total, job.retries_left) =
                (retries.max(used), retries.saturating_sub(used));
        }
    }
}
