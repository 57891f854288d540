//! Each failure is told once: the entry that ends a job for good creates one notification for each notifier that
//! its action names, or counts it in a storm, all of which is sent later. Nothing else is told as a failure.

use std::collections::{BTreeMap, BTreeSet};

use stint_core::{Event, Job, Notification, Occasion, Rule, Subject};

use crate::{Entry, History, Say, entries};

/// How many failures are still to be told, by notifier and action.
#[derive(Debug, Default)]
pub struct Untold(BTreeMap<(String, String), u64>);

pub(crate) fn check(history: &History) -> Vec<String> {
    let mut untold = Untold::default();
    entries(history, |entry, say| untold.see(entry, say))
}

impl Untold {
    pub fn see(&mut self, entry: &Entry, say: Say<'_>) {
        let mut failed = BTreeSet::new();
        for event in entry.events.iter() {
            match event {
                Event::Ended(job) if job.has_failed_permanently() => {
                    for notifier in notifiers(entry, job) {
                        *self.0.entry((notifier.clone(), job.spec.action.clone())).or_default() +=
                            1;
                        failed.insert((notifier.clone(), Some(job.id)));
                    }
                }
                Event::Submitted(job) if job.retry_from == job.id => {
                    let told = job.spec.parameters.as_ref().and_then(Notification::from_parameters);
                    let Some((key, told)) = told.as_ref().and_then(of_a_failure) else { continue };
                    let untold = self.0.entry(key).or_default();
                    let is_new =
                        told.folded > 0 || failed.remove(&(told.notifier.clone(), told.job));
                    match untold.checked_sub(told.folded.max(1)) {
                        Some(left) if is_new => *untold = left,
                        _ => say(format!("{told:?} was told before, or has not happened")),
                    }
                }
                _ => {}
            }
        }
        self.0.retain(|_, count| *count > 0);
        let storms = entry.storms.iter().filter_map(|storm| of_a_failure(&storm.last));
        let mut held = BTreeMap::<_, u64>::new();
        for (key, last) in storms.filter(|(_, last)| last.folded > 0) {
            *held.entry(key).or_default() += last.folded;
        }
        if self.0 != held {
            say(format!("failures are not told: {:?}, and storms hold {held:?}", self.0));
            self.0 = held;
        }
    }
}

fn notifiers<'a>(entry: &'a Entry, job: &'a Job) -> impl Iterator<Item = &'a String> {
    let named = entry.rules.iter().filter_map(|declared| match &declared.rule {
        Rule::Alerts(Subject::Action(action), alerts) if *action == job.spec.action => {
            alerts.notify.get(&Occasion::Failure)
        }
        _ => None,
    });
    named.flatten()
}

fn of_a_failure(told: &Notification) -> Option<((String, String), &Notification)> {
    let key = (told.notifier.clone(), told.subject.action()?.to_owned());
    (told.occasion == Occasion::Failure).then_some((key, told))
}
