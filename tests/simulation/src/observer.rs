//! Observes each entry as a replica applies it and compares it with the other replicas.

use std::collections::BTreeMap;
use std::fmt::{self, Debug, Write as _};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::{Arc, Mutex, PoisonError};

use stint_checkers::{Entry, JobSnapshot, Sizes, difference};
use stint_consensus as consensus;
use stint_core::{Job, JobId, State};

use crate::replica::HighestApplied;
use crate::trace::{Trace, brief, now};

/// More entries per second than this indicate a livelock. A normal second has fewer than a hundred.
const ENTRIES_PER_SECOND_MAX: usize = 5_000;

/// Observes one replica from a start to the next crash.
#[derive(Debug)]
pub(crate) struct Observer {
    name: String,
    trace: Trace,
    /// The highest entry that the host has applied across all restarts.
    last: Arc<Mutex<HighestApplied>>,
    life: Mutex<Incarnation>,
}

#[derive(Debug, Default)]
struct Incarnation {
    /// The last entry applied since the replica started.
    last: Option<u64>,
    /// The cached hash and text length of each job, valid until the job changes.
    jobs: BTreeMap<JobId, (Arc<Job>, u64, usize)>,
}

impl Observer {
    pub(crate) fn new(name: &str, trace: &Trace, last: &Arc<Mutex<HighestApplied>>) -> Self {
        let (trace, last) = (trace.clone(), Arc::clone(last));
        Self { name: name.to_owned(), trace, last, life: Mutex::default() }
    }

    /// Checks that entries are applied consecutively and that a restart skips none.
    fn check_order(&self, life: &mut Incarnation, index: u64, term: u64) {
        let mut ever = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        let follows = match life.last {
            Some(last) => index == last + 1,
            None => index <= ever.index + 1,
        };
        if !follows {
            let (life, ever) = (life.last, ever.index);
            self.trace.violation(format!(
                "one log: {} applied entry {index} after {life:?} (highest so far: {ever})",
                self.name
            ));
        }
        life.last = Some(index);
        *ever = HighestApplied { index: index.max(ever.index), term: term.max(ever.term) };
    }

    /// Aborts if one second contains too many entries, which means a livelock has stopped simulated time.
    fn check_livelock(&self, first: &Entry) {
        let seen = self.trace.seen();
        let of_second = |entry: &&Entry| entry.at.as_secs() == first.at.as_secs();
        let latest = seen.entries.values().rev().take(ENTRIES_PER_SECOND_MAX);
        let count = latest.take_while(of_second).count();
        drop(seen);
        if count == ENTRIES_PER_SECOND_MAX {
            let what = format!("bounded: {count} entries in one second at {:?}", first.at);
            self.trace.abort(what);
        }
    }
}

impl consensus::ApplyObserver for Observer {
    fn applied(&self, entry: consensus::AppliedEntry<'_>) {
        let consensus::AppliedEntry { index, term, command, events, state } = entry;
        let mut life = self.life.lock().unwrap_or_else(PoisonError::into_inner);
        self.check_order(&mut life, index, term);
        let (digest, sizes, jobs) = digest(&mut life.jobs, state);
        if let Err(violation) = stint_core::invariant::check(state) {
            self.trace.violation(format!("{} after entry {index}: {violation}", self.name));
        }
        let text = format!("applied {index} of term {term} to {digest:016x}: {}", brief(events));
        self.trace.log(now(), &self.name, &text);
        let command = command.map(|bytes| {
            let mut hasher = DefaultHasher::new();
            bytes.hash(&mut hasher);
            hasher.finish()
        });
        let after = Entry::after(state, events);
        let seen = Entry { at: now(), term, command, state: digest, jobs, sizes, ..after };
        let mut all = self.trace.seen();
        all.latest.insert(self.name.clone(), (index, sizes.live));
        let is_new = !all.entries.contains_key(&index);
        let first = all.entries.entry(index).or_insert_with(|| seen.clone());
        let differs = difference(first, &seen);
        all.compared += 1;
        drop(all);
        if is_new {
            self.check_livelock(&seen);
            let has_disconnected = |event: &stint_core::Event| {
                matches!(event, stint_core::Event::WorkerChanged(worker)
                    if state.disconnected_runs(worker).next().is_some())
            };
            if events.iter().any(has_disconnected) {
                self.trace.count("disconnected run");
            }
        }
        if let Some(differs) = differs {
            self.trace.violation(format!("{} at entry {index}: {differs}", self.name));
        }
    }

    fn installed(&self, index: u64, state: &State) {
        let mut life = self.life.lock().unwrap_or_else(PoisonError::into_inner);
        life.last = Some(index);
        let mut ever = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        ever.index = index.max(ever.index);
        let (digest, sizes, _) = digest(&mut life.jobs, state);
        let text = format!("installed a snapshot at entry {index} with state {digest:016x}");
        self.trace.log(now(), &self.name, &text);
        self.trace.count("snapshot installed");
        let mut all = self.trace.seen();
        all.latest.insert(self.name.clone(), (index, sizes.live));
        let is_known = all.entries.get(&index).is_none_or(|entry| entry.state == digest);
        drop(all);
        if !is_known {
            let what = "the snapshot differs from the state after this entry";
            self.trace.violation(format!("equal states: {} at entry {index}: {what}", self.name));
        }
    }
}

/// Hashes formatted text and counts its bytes without storing it.
struct HashWriter(DefaultHasher, usize);

impl fmt::Write for HashWriter {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.0.write(text.as_bytes());
        self.1 += text.len();
        Ok(())
    }
}

impl HashWriter {
    fn of(thing: &impl Debug) -> (u64, usize) {
        let mut writer = Self(DefaultHasher::new(), 0);
        write!(writer, "{thing:?}").expect("hashing cannot fail");
        (writer.0.finish(), writer.1)
    }
}

/// Returns the state's hash, its sizes, and the jobs that changed. `known` caches the results for each job.
fn digest(
    known: &mut BTreeMap<JobId, (Arc<Job>, u64, usize)>,
    state: &State,
) -> (u64, Sizes, Vec<JobSnapshot>) {
    let mut parts = state.parts();
    let jobs = std::mem::take(&mut parts.jobs);
    let recently_ended = std::mem::take(&mut parts.recently_ended);
    let mut hasher = DefaultHasher::new();
    let mut sizes = Sizes {
        live: jobs.len(),
        parameter_bytes: jobs.iter().map(|job| parameter_bytes(job)).sum(),
        recently_ended: recently_ended.len(),
        tick_records: parts.crons.iter().map(|cron| cron.history.records.len()).max().unwrap_or(0),
        text: 0,
    };
    let (mut previous, mut changed) = (std::mem::take(known), Vec::new());
    for job in jobs {
        let (hash, text) = match previous.remove(&job.id) {
            Some((same, hash, text)) if Arc::ptr_eq(&same, &job) => (hash, text),
            _ => {
                changed.push(JobSnapshot::of(&job));
                HashWriter::of(&job)
            }
        };
        hash.hash(&mut hasher);
        sizes.text += text;
        known.insert(job.id, (job, hash, text));
    }
    recently_ended.hash(&mut hasher);
    let (rest, text) = HashWriter::of(&parts);
    rest.hash(&mut hasher);
    sizes.text += text;
    (hasher.finish(), sizes, changed)
}

fn parameter_bytes(job: &Job) -> u64 {
    let all = job.spec.parameters.iter().flatten();
    let bytes = all.map(|(name, value)| name.len() + value.len()).sum::<usize>();
    u64::try_from(bytes).unwrap_or(u64::MAX)
}
