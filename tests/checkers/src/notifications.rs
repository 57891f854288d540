//! Checks that each failure is notified exactly once. The entry in which a job fails permanently either
//! creates one notification per notifier of its action, or adds the failure to a storm that is sent later. No
//! other failure notifications are created. A run of only one step sends none.

use std::collections::{BTreeMap, BTreeSet};

use stint_core::{ActionName, Event, Job, Notification, Occasion, Rule, Subject};

use crate::{Entry, History, Reporter, entries};

/// The number of failures awaiting a notification, by notifier and action.
#[derive(Debug, Default)]
pub struct PendingNotifications(BTreeMap<(String, ActionName), u64>);

pub(crate) fn check(history: &History) -> Vec<String> {
    let mut pending = PendingNotifications::default();
    entries(history, |entry, report| pending.check_entry(entry, report))
}

impl PendingNotifications {
    /// Expects the held-back failures of an action under its new name.
    pub fn rename(&mut self, from: &ActionName, to: &ActionName) {
        for ((notifier, action), count) in std::mem::take(&mut self.0) {
            let action = if action == *from { to.clone() } else { action };
            *self.0.entry((notifier, action)).or_default() += count;
        }
    }

    /// Matches the next log entry's failures with its notifications, and reports any mismatch.
    pub fn check_entry(&mut self, entry: &Entry, report: Reporter<'_>) {
        let mut failed = BTreeSet::new();
        for event in entry.events.iter() {
            match event {
                Event::Ended(job) if job.has_failed_permanently() && job.only_step().is_none() => {
                    for notifier in notifiers(entry, job) {
                        *self.0.entry((notifier.clone(), job.spec.action.clone())).or_default() +=
                            1;
                        failed.insert((notifier.clone(), Some(job.id)));
                    }
                }
                Event::Submitted(job) if job.retry_from == job.id => {
                    let notification =
                        job.spec.parameters.as_ref().and_then(Notification::from_parameters);
                    let Some((key, notification)) = notification.as_ref().and_then(failure_key)
                    else {
                        continue;
                    };
                    let pending = self.0.entry(key).or_default();
                    let is_new = notification.folded > 0
                        || failed.remove(&(notification.notifier.clone(), notification.job));
                    match pending.checked_sub(notification.folded.max(1)) {
                        Some(remaining) if is_new => *pending = remaining,
                        _ => {
                            report(format!(
                                "{notification:?} is a duplicate or matches no failure"
                            ));
                        }
                    }
                }
                _ => {}
            }
        }
        self.0.retain(|_, count| *count > 0);
        let storms = entry.storms.iter().filter_map(|storm| failure_key(&storm.last));
        let mut in_storms = BTreeMap::<_, u64>::new();
        for (key, last) in storms.filter(|(_, last)| last.folded > 0) {
            *in_storms.entry(key).or_default() += last.folded;
        }
        if self.0 != in_storms {
            report(format!(
                "failures were not notified: {:?}, but storms hold {in_storms:?}",
                self.0
            ));
            self.0 = in_storms;
        }
    }
}

fn notifiers<'a>(entry: &'a Entry, job: &'a Job) -> impl Iterator<Item = &'a String> {
    let configured = entry.rules.iter().filter_map(|declared| match &declared.rule {
        Rule::Alerts(Subject::Action(action), alerts) if *action == job.spec.action => {
            alerts.notify.get(&Occasion::Failure)
        }
        _ => None,
    });
    configured.flatten()
}

fn failure_key(notification: &Notification) -> Option<((String, ActionName), &Notification)> {
    let key = (notification.notifier.clone(), notification.subject.action()?.into());
    (notification.occasion == Occasion::Failure).then_some((key, notification))
}
