//! Records a simulation: a text trace that is identical for every run of a seed, and the history for the
//! checkers.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Write as _, stdout};
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use sha2::{Digest as _, Sha256};
use stint_checkers::History;
use stint_core::Event;

use crate::fault::KINDS;
use crate::firewall::Firewall;
use crate::waits::ObservedWaits;

/// A shared handle to everything observed so far.
#[derive(Debug, Clone, Default)]
pub(crate) struct Trace(Arc<Mutex<Observations>>);

#[derive(Debug, Clone, Default)]
pub(crate) struct Observations {
    pub(crate) seed: u64,
    pub(crate) text: String,
    /// Whether the trace is also written to standard output.
    pub(crate) prints_trace: bool,
    /// The input of the checkers.
    pub(crate) history: History,
    /// For each replica, its last applied index and the number of live jobs at that index.
    pub(crate) latest: BTreeMap<String, (u64, usize)>,
    /// Whether the operator has unfinished membership changes or drains.
    pub(crate) is_changing: bool,
    /// Whether the client that creates crons for backfills has finished.
    pub(crate) is_admin_done: bool,
    /// How often each fault or disruptive operation occurred.
    pub(crate) faults: BTreeMap<&'static str, u64>,
    /// The hosts that are overloaded now.
    pub(crate) overloaded: BTreeSet<String>,
    pub(crate) firewall: Firewall,
    pub(crate) waits: ObservedWaits,
    /// The applied commands that may arrive again.
    pub(crate) repeatable: Vec<stint_core::Command>,
    /// How many applied states were compared with the first one seen at their index.
    pub(crate) compared: u64,
    /// All violations found so far.
    pub(crate) violations: Vec<String>,
}

impl Deref for Observations {
    type Target = History;

    fn deref(&self) -> &History {
        &self.history
    }
}

impl DerefMut for Observations {
    fn deref_mut(&mut self) -> &mut History {
        &mut self.history
    }
}

/// Returns the simulated time since the start.
pub(crate) fn now() -> Duration {
    turmoil::sim_elapsed().unwrap_or_default()
}

impl Observations {
    /// Prints all violations.
    pub(crate) fn print_violations(&self) {
        for violation in &self.violations {
            // Ignore a closed pipe.
            let _closed = writeln!(stdout(), "seed {}: {violation}", self.seed);
        }
    }

    /// Returns whether all faults are healed and no member has unfinished jobs.
    pub(crate) fn is_idle(&self) -> bool {
        let Some(healed_at) = self.healed_at_index.filter(|_| !self.is_changing) else {
            return false;
        };
        let has_no_jobs = |name: &String| {
            self.latest.get(name).is_some_and(|(index, live)| *index >= healed_at && *live == 0)
        };
        // Storms and backfills have yet to create their jobs.
        let is_settled = self.entries.values().next_back().is_none_or(|last| {
            last.storms.is_empty() && !last.backfills.iter().any(|backfill| backfill.is_running())
        });
        is_settled && self.members.iter().all(has_no_jobs)
    }
}

impl Trace {
    pub(crate) fn observations(&self) -> MutexGuard<'_, Observations> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn log(&self, at: Duration, source: &str, message: &str) {
        let (seconds, micros) = (at.as_secs(), at.subsec_micros());
        let mut observations = self.observations();
        let line = format!("{seconds:4}.{micros:06} {source:>8} {message}\n");
        if observations.prints_trace {
            // Print immediately, so that a hung simulation shows where it stopped. Ignore a closed pipe.
            let _closed = stdout().write_all(line.as_bytes());
        }
        observations.text.push_str(&line);
    }

    pub(crate) fn violation(&self, message: String) {
        self.log(now(), "VIOLATED", &message);
        self.observations().violations.push(message);
    }

    /// Reports a violation and exits. Used when the simulation would never finish.
    pub(crate) fn abort(&self, message: String) -> ! {
        self.violation(message);
        self.observations().print_violations();
        std::process::exit(1)
    }

    /// Counts a fault or disruptive operation.
    pub(crate) fn count(&self, kind: &'static str) {
        assert!(KINDS.contains(&kind), "{kind} is missing from KINDS");
        *self.observations().faults.entry(kind).or_default() += 1;
    }
}

/// Returns a short hash for comparing traces.
pub(crate) fn fingerprint(text: &str) -> String {
    let digest = Sha256::digest(text.as_bytes());
    let first = digest.first_chunk::<8>().copied().unwrap_or_default();
    format!("{:016x}", u64::from_be_bytes(first))
}

pub(crate) fn summarize(events: &[Event]) -> String {
    let all: Vec<_> = events.iter().map(summarize_event).collect();
    all.join(", ")
}

fn summarize_event(event: &Event) -> String {
    match event {
        Event::Submitted(job) => format!("submitted {}", job.id),
        Event::Due(job) => format!("due {}", job.id),
        Event::Released(job) => format!("released {}", job.id),
        Event::Started(job) => format!("started {}", job.id),
        Event::Claimed(job) => format!("claimed {} {:?}", job.id, job.lease()),
        Event::WorkerLost(job) | Event::Ended(job) | Event::CancelRequested(job) => {
            format!("{} {}", job.status, job.id)
        }
        Event::LinesAppended { job, first, lines } => {
            format!("lines {first}+{} {}", lines.line_count(), job.id)
        }
        Event::WorkerChanged(worker) => format!("worker {} {:?}", worker.id, worker.status),
        Event::CronTicked(ticked) => format!("tick of {}: {:?}", ticked.cron.action, ticked.record),
        other => {
            let text = format!("{other:?}");
            text.chars().take(60).collect()
        }
    }
}
