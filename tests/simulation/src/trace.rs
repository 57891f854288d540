//! What happened, in one order: the trace that the same seed always has, and all that the checkers
//! look at.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Write as _, stdout};
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use sha2::{Digest as _, Sha256};
use stint_core::Event;
use stint_promises::History;

use crate::fault::KINDS;

/// All that was seen. Clones are the same.
#[derive(Debug, Clone, Default)]
pub(crate) struct Trace(Arc<Mutex<Seen>>);

#[derive(Debug, Clone, Default)]
pub(crate) struct Seen {
    pub(crate) seed: u64,
    pub(crate) text: String,
    /// Whether it is written to standard output, too.
    pub(crate) prints_trace: bool,
    /// What the checkers look at.
    pub(crate) history: History,
    /// Of each replica: the last entry that it was seen with, and the live jobs after it.
    pub(crate) latest: BTreeMap<String, (u64, usize)>,
    /// What operators want of the members is not done yet.
    pub(crate) is_changing: bool,
    /// How often each kind of thing has gone wrong, or was done on purpose.
    pub(crate) faults: BTreeMap<&'static str, u64>,
    /// The hosts that are overloaded now.
    pub(crate) overloaded: BTreeSet<String>,
    /// How many states were compared with one that was there before.
    pub(crate) compared: u64,
    /// What must not have happened.
    pub(crate) violations: Vec<String>,
}

impl Deref for Seen {
    type Target = History;

    fn deref(&self) -> &History {
        &self.history
    }
}

impl DerefMut for Seen {
    fn deref_mut(&mut self) -> &mut History {
        &mut self.history
    }
}

/// Simulated time since the beginning.
pub(crate) fn now() -> Duration {
    turmoil::sim_elapsed().unwrap_or_default()
}

impl Seen {
    /// Says what must not have happened.
    pub(crate) fn tell_violations(&self) {
        for violation in &self.violations {
            // Whoever has closed the pipe does not want to know.
            let _closed = writeln!(stdout(), "seed {}: {violation}", self.seed);
        }
    }

    /// Whether all is mended, and every member has come to an end with every job.
    pub(crate) fn is_at_rest(&self) -> bool {
        let Some(from) = self.healed_at_index.filter(|_| !self.is_changing) else { return false };
        let is_done = |name: &String| {
            self.latest.get(name).is_some_and(|(index, live)| *index >= from && *live == 0)
        };
        // A storm may hold a notification that is still to become a job.
        let is_calm = self.entries.values().next_back().is_none_or(|last| last.storms.is_empty());
        is_calm && self.members.iter().all(is_done)
    }
}

impl Trace {
    pub(crate) fn seen(&self) -> MutexGuard<'_, Seen> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn say(&self, at: Duration, who: &str, what: &str) {
        let (seconds, micros) = (at.as_secs(), at.subsec_micros());
        let mut seen = self.seen();
        let line = format!("{seconds:4}.{micros:06} {who:>8} {what}\n");
        if seen.prints_trace {
            // At once, so that a simulation that hangs says where. Whoever has closed the pipe does
            // not want to know.
            let _closed = stdout().write_all(line.as_bytes());
        }
        seen.text.push_str(&line);
    }

    pub(crate) fn violation(&self, what: String) {
        self.say(now(), "VIOLATED", &what);
        self.seen().violations.push(what);
    }

    /// Ends this process: what is simulated does not come to an end by itself.
    pub(crate) fn give_up(&self, what: String) -> ! {
        self.violation(what);
        self.seen().tell_violations();
        std::process::exit(1)
    }

    /// Takes note that something was done that makes life hard for the replicas.
    pub(crate) fn count(&self, kind: &'static str) {
        assert!(KINDS.contains(&kind), "{kind} is no kind that is looked for");
        *self.seen().faults.entry(kind).or_default() += 1;
    }
}

/// Enough of a digest to tell two texts apart.
pub(crate) fn fingerprint(text: &str) -> String {
    let digest = Sha256::digest(text.as_bytes());
    let first = digest.first_chunk::<8>().copied().unwrap_or_default();
    format!("{:016x}", u64::from_be_bytes(first))
}

pub(crate) fn brief(events: &[Event]) -> String {
    let all: Vec<_> = events.iter().map(one).collect();
    all.join(", ")
}

fn one(event: &Event) -> String {
    match event {
        Event::Submitted(job) => format!("submitted {}", job.id),
        Event::Due(job) => format!("due {}", job.id),
        Event::Claimed(job) => format!("claimed {} {:?}", job.id, job.lease()),
        Event::WorkerLost(job) | Event::Ended(job) | Event::CancelRequested(job) => {
            format!("{} {}", job.status, job.id)
        }
        Event::LinesAppended { job, first, lines } => {
            format!("lines {first}+{} {}", lines.len(), job.id)
        }
        Event::WorkerChanged(worker) => format!("worker {} {:?}", worker.id, worker.status),
        Event::CronTicked(ticked) => format!("tick of {}: {:?}", ticked.cron.action, ticked.record),
        other => {
            let text = format!("{other:?}");
            text.chars().take(60).collect()
        }
    }
}
