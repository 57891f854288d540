//! Observes each entry as a replica applies it and compares it with the other replicas.

use std::collections::BTreeMap;
use std::fmt::{self, Debug, Write as _};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::{Arc, Mutex, PoisonError};

use stint_checkers::{Entry, JobSnapshot, Sizes, difference, team_of};
use stint_consensus as consensus;
use stint_core::{Backfill, BackfillStatus, Budget, Event, Job, JobId, State};

use crate::client::admin::SECRET_PREFIX;
use crate::replica::HighestApplied;
use crate::trace::{Trace, now, summarize};

/// More entries per second than this indicate a livelock. A normal second has fewer than a hundred.
const ENTRIES_PER_SECOND_MAX: usize = 5_000;

/// Observes one replica from a start to the next crash.
#[derive(Debug)]
pub(crate) struct Observer {
    name: String,
    trace: Trace,
    /// The highest entry that the host has applied across all restarts.
    last: Arc<Mutex<HighestApplied>>,
    incarnation: Mutex<Incarnation>,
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
        Self { name: name.to_owned(), trace, last, incarnation: Mutex::default() }
    }

    /// Checks that entries are applied consecutively and that a restart skips none.
    fn check_order(&self, incarnation: &mut Incarnation, index: u64, term: u64) {
        let mut highest = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        let follows = match incarnation.last {
            Some(last) => index == last + 1,
            None => index <= highest.index + 1,
        };
        if !follows {
            let (incarnation, highest) = (incarnation.last, highest.index);
            self.trace.violation(format!(
                "one log: {} applied entry {index} after {incarnation:?} (highest so far: {highest})",
                self.name
            ));
        }
        incarnation.last = Some(index);
        *highest = HighestApplied { index: index.max(highest.index), term: term.max(highest.term) };
    }

    /// Counts the features that an entry exercises.
    fn count_features(&self, entry: &Entry, state: &State) {
        let is_finished = |backfill: &Arc<Backfill>| {
            backfill.status == BackfillStatus::Done && backfill.ended_at == Some(entry.time)
        };
        if entry.backfills.iter().any(is_finished) {
            self.trace.count("backfill finished");
        }
        if entry.has_pending_work {
            self.trace.count("work deferred");
        }
        for event in entry.events.iter() {
            self.trace.count(match event {
                Event::Released(job) if job.after().is_some() => "dependant released",
                Event::Released(_) => "step released",
                Event::Ended(job) if job.after().is_some() && job.end_reason().is_some() => {
                    "dependant skipped"
                }
                Event::Submitted(job) if job.is_backfill() => "backfill job created",
                Event::Claimed(job) if job.is_prefetched() => "job prefetched",
                Event::Requeued(_) => "prefetched job given back",
                Event::WorkerLost(job) if job.extra().attempts.is_empty() => "prefetched job lost",
                Event::Claimed(job) if team_of(&job.spec.action).is_some() => "team job claimed",
                Event::WorkerChanged(worker)
                    if state.disconnected_runs(worker).next().is_some() =>
                {
                    "disconnected run"
                }
                _ => continue,
            });
        }
    }

    fn count_output(&self, events: &[Event]) {
        for (index, event) in events.iter().enumerate() {
            let Event::LinesAppended { lines, .. } = event else { continue };
            if lines.as_plain().is_none() {
                self.trace.count("chunk appended");
            }
            if matches!(events.get(index + 1), Some(Event::Ended(_))) {
                self.trace.count("lines with a result");
            }
        }
    }

    /// Aborts if one second contains too many entries, which means a livelock has stopped simulated time.
    fn check_livelock(&self, first: &Entry) {
        let observations = self.trace.observations();
        let is_in_same_second = |entry: &&Entry| entry.at.as_secs() == first.at.as_secs();
        let latest = observations.entries.values().rev().take(ENTRIES_PER_SECOND_MAX);
        let count = latest.take_while(is_in_same_second).count();
        drop(observations);
        if count == ENTRIES_PER_SECOND_MAX {
            let message = format!("bounded: {count} entries in one second at {:?}", first.at);
            self.trace.abort(message);
        }
    }
}

impl consensus::ApplyObserver for Observer {
    fn applied(&self, entry: consensus::AppliedEntry<'_>) {
        let consensus::AppliedEntry { index, term, command, events, state } = entry;
        let mut incarnation = self.incarnation.lock().unwrap_or_else(PoisonError::into_inner);
        self.check_order(&mut incarnation, index, term);
        let (digest, sizes, jobs) = digest(&mut incarnation.jobs, state);
        if let Err(violation) = stint_core::invariant::check(state) {
            self.trace.violation(format!("{} after entry {index}: {violation}", self.name));
        }
        let text =
            format!("applied {index} of term {term} to {digest:016x}: {}", summarize(events));
        self.trace.log(now(), &self.name, &text);
        if command.is_some_and(has_plain_secret) {
            self.trace.violation(format!("secrets: entry {index} contains an unencrypted value"));
        }
        let hash = command.map(|bytes| {
            let mut hasher = DefaultHasher::new();
            bytes.hash(&mut hasher);
            hasher.finish()
        });
        let after = Entry::after(state, &decompressed(events));
        let observed =
            Entry { at: now(), term, command: hash, state: digest, jobs, sizes, ..after };
        let mut observations = self.trace.observations();
        observations.latest.insert(self.name.clone(), (index, sizes.live));
        let is_new = !observations.entries.contains_key(&index);
        let first = observations.entries.entry(index).or_insert_with(|| observed.clone());
        let mismatch = difference(first, &observed);
        observations.compared += 1;
        drop(observations);
        if is_new {
            self.check_livelock(&observed);
            self.count_features(&observed, state);
            self.count_output(events);
            crate::waits::observe(&self.trace, state, events);
            self.trace.observations().repeatable.extend(command.and_then(crate::late::repeatable));
        }
        if let Some(mismatch) = mismatch {
            self.trace.violation(format!("{} at entry {index}: {mismatch}", self.name));
        }
    }

    /// Returns a tiny budget for even seeds, so that faults hit cascades that are half done.
    fn budget(&self) -> Budget {
        let is_tiny = self.trace.observations().seed.is_multiple_of(2);
        if is_tiny { Budget { jobs: 2, ..Budget::DEFAULT } } else { Budget::DEFAULT }
    }

    fn installed(&self, index: u64, state: &State) {
        let mut incarnation = self.incarnation.lock().unwrap_or_else(PoisonError::into_inner);
        incarnation.last = Some(index);
        let mut highest = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        highest.index = index.max(highest.index);
        let (digest, sizes, _) = digest(&mut incarnation.jobs, state);
        let text = format!("installed a snapshot at entry {index} with state {digest:016x}");
        self.trace.log(now(), &self.name, &text);
        self.trace.count("snapshot installed");
        let mut observations = self.trace.observations();
        observations.latest.insert(self.name.clone(), (index, sizes.live));
        let matches_log =
            observations.entries.get(&index).is_none_or(|entry| entry.state == digest);
        drop(observations);
        if !matches_log {
            let message = "the snapshot differs from the state after this entry";
            self.trace
                .violation(format!("equal states: {} at entry {index}: {message}", self.name));
        }
    }
}

fn decompressed(events: &[Event]) -> Vec<Event> {
    let mut events = events.to_vec();
    for event in &mut events {
        if let Event::LinesAppended { lines, .. } = event {
            *lines = stint_codec::expand_lines(lines.clone()).into();
        }
    }
    events
}

fn has_plain_secret(command: &[u8]) -> bool {
    String::from_utf8_lossy(command).contains(SECRET_PREFIX)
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

/// Returns the state's hash, its sizes, and the jobs that changed. `cache` caches the results for each job.
fn digest(
    cache: &mut BTreeMap<JobId, (Arc<Job>, u64, usize)>,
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
        debug_bytes: 0,
    };
    let (mut previous, mut changed) = (std::mem::take(cache), Vec::new());
    for job in jobs {
        let (hash, debug_bytes) = match previous.remove(&job.id) {
            Some((cached, hash, debug_bytes)) if Arc::ptr_eq(&cached, &job) => (hash, debug_bytes),
            _ => {
                changed.push(JobSnapshot::of(&job));
                // An empty `extra` may or may not be allocated, which only `Debug` shows.
                HashWriter::of(&Job { extra: job.extra().clone().into(), ..Job::clone(&job) })
            }
        };
        hash.hash(&mut hasher);
        sizes.debug_bytes += debug_bytes;
        cache.insert(job.id, (job, hash, debug_bytes));
    }
    recently_ended.hash(&mut hasher);
    let (rest_hash, debug_bytes) = HashWriter::of(&parts);
    rest_hash.hash(&mut hasher);
    sizes.debug_bytes += debug_bytes;
    (hasher.finish(), sizes, changed)
}

fn parameter_bytes(job: &Job) -> u64 {
    let all = job.spec.parameters.iter().flatten();
    let bytes = all.map(|(name, value)| name.len() + value.len()).sum::<usize>();
    u64::try_from(bytes).unwrap_or(u64::MAX)
}
