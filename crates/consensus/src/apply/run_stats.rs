//! Maintains the statistics of actions and schedules, which are stored on disk next to history.
//!
//! Finished jobs are buffered, and folded into their rows in batches. A row records the last log index that it counts.
//! That makes folding idempotent, which three cases need: a replay of the log after a crash, a snapshot whose rows are
//! ahead of its checkpoint, and a reader that finds a job both in the buffer and on disk.
//!
//! Each action or schedule has two rows, so that a write touches little data: the current one has the last runs and the
//! last few periods, and the archive has the periods before them.

use std::collections::BTreeMap;

use parking_lot::MutexGuard;
use stint_codec::{decode_stats, encode_stats};
use stint_core::{FinishedRun, Job, State, Stats, Subject, SubjectId, Timestamp};
use stint_storage::{Error, RECORD_BYTES_MAX, StatsRow};

use crate::apply::applied::{Applied, HistoryBuffer};
use crate::limits::{
    STATS_BUFFER_RUNS_MAX, STATS_BUFFER_SUBJECTS_MAX, STATS_CURRENT_HOURS_MAX,
    STATS_SWEEP_STEP_BYTES,
};

/// The first byte of a row's key. The rows of `revisions.rs` follow the current ones.
const ARCHIVE: u8 = 0;
const CURRENT: u8 = 1;

/// The finished jobs that are not yet written to their rows, each with the index of its log entry.
#[derive(Debug, Default)]
pub(crate) struct StatsBuffer {
    runs: BTreeMap<SubjectId, Vec<(u64, FinishedRun)>>,
    count: usize,
}

impl StatsBuffer {
    /// Adds a job that ended in the entry `index`, for its action and for its schedule if it has one.
    pub(super) fn add(&mut self, index: u64, state: &State, job: &Job) {
        let Some(run) = FinishedRun::of(job) else { return };
        let Some(id) = state.identities().of(&state.subject_of(job)) else { return };
        if let SubjectId::Schedule(action, _) = &id {
            self.runs.entry(SubjectId::Action(action.clone())).or_default().push((index, run));
        }
        self.runs.entry(id).or_default().push((index, run));
        self.count += 1;
    }

    pub(super) fn is_full(&self) -> bool {
        self.count >= STATS_BUFFER_RUNS_MAX || self.runs.len() >= STATS_BUFFER_SUBJECTS_MAX
    }
}

impl Applied {
    /// Writes the buffered jobs and revisions. The caller holds the history buffer, which pauses the applier.
    pub(crate) fn try_flush_stats(&self, paused: &HistoryBuffer) -> Result<(), Error> {
        self.try_flush_revisions(paused)?;
        let view = self.read();
        let (buffered, now) = (&view.stats.runs, view.state.cleanup_time());
        if buffered.is_empty() {
            return Ok(());
        }
        let stored =
            self.store().state.stats(buffered.keys().map(|it| key(CURRENT, it)).collect())?;
        let mut rows = Vec::with_capacity(stored.len());
        for ((subject, runs), row) in buffered.iter().zip(stored) {
            let mut stats = decode(&row);
            fold(&mut stats, runs);
            if stats.hours.len() > STATS_CURRENT_HOURS_MAX {
                rows.extend(self.archive(subject, &mut stats, now)?);
            }
            rows.push(StatsRow { key: row.key, body: encode(stats) });
        }
        self.store().state.put_stats(&rows)?;
        drop(view);
        self.write().stats = StatsBuffer::default();
        Ok(())
    }

    /// Moves the past periods of `stats` to the subject's archive, and returns the archive's new row.
    fn archive(
        &self,
        subject: &SubjectId,
        stats: &mut Stats,
        now: Timestamp,
    ) -> Result<Vec<StatsRow>, Error> {
        let mut rows = self.store().state.stats(vec![key(ARCHIVE, subject)])?;
        for row in &mut rows {
            let mut archive = decode(row);
            stats.archive_into(&mut archive);
            archive.trim(now);
            row.body = encode(archive);
        }
        Ok(rows)
    }

    /// Returns the statistics of each subject, including buffered jobs. Without `with_archive`, only the runs are
    /// complete.
    pub(crate) fn run_stats(
        &self,
        subjects: &[Subject],
        with_archive: bool,
    ) -> Result<Vec<Stats>, Error> {
        let keys: Vec<_> = {
            let state = &self.read().state;
            subjects.iter().map(|subject| state.stored_as(subject)).collect()
        };
        let mut found = self.stats_by_key(&keys.concat(), with_archive)?.into_iter();
        let merged = |mut all: Stats, other| {
            all.merge(other);
            all
        };
        Ok(keys
            .iter()
            .map(|own| found.by_ref().take(own.len()).reduce(merged).unwrap_or_default())
            .collect())
    }

    fn stats_by_key(
        &self,
        subjects: &[SubjectId],
        with_archive: bool,
    ) -> Result<Vec<Stats>, Error> {
        // Read the buffer first, so that a job that is flushed in between is found in at least one place.
        let (buffered, now) = {
            let view = self.read();
            let of = |subject| view.stats.runs.get(subject).cloned().unwrap_or_default();
            (subjects.iter().map(of).collect::<Vec<_>>(), view.state.now())
        };
        let parts: &[u8] = if with_archive { &[CURRENT, ARCHIVE] } else { &[CURRENT] };
        let keys =
            subjects.iter().flat_map(|subject| parts.iter().map(move |part| key(*part, subject)));
        let rows = self.store().state.stats(keys.collect())?;
        let all = rows.chunks(parts.len()).zip(&buffered).map(|(rows, runs)| {
            let mut parts = rows.iter().map(decode);
            let mut stats = parts.next().unwrap_or_default();
            fold(&mut stats, runs);
            stats.include(parts.next().unwrap_or_default());
            stats.trim(now);
            stats
        });
        Ok(all.collect())
    }

    /// Removes the statistics of actions and schedules that no longer exist, once all their days are too old.
    pub(crate) fn sweep_stats(&self) -> Result<(), Error> {
        let mut after = vec![CURRENT];
        while !self.failure.is_stopping() {
            // Pause the applier, which could otherwise write a row between the check and its removal.
            let paused = self.history_buffer();
            let mut rows = self.store().state.stats_page(Some(&after), STATS_SWEEP_STEP_BYTES)?;
            rows.retain(|row| row.key.first() == Some(&CURRENT));
            let Some(last) = rows.last() else { break };
            after.clone_from(&last.key);
            let view = self.read();
            let obsolete = rows.iter().filter_map(|row| {
                let subject = SubjectId::from_key(str::from_utf8(row.key.get(1..)?).ok()?);
                (!exists(&view.state, &subject) && decode(row).is_idle(view.state.cleanup_time()))
                    .then_some(subject)
            });
            let keys =
                obsolete.flat_map(|subject| [CURRENT, ARCHIVE].map(|part| key(part, &subject)));
            let removals: Vec<_> = keys.map(|key| StatsRow { key, body: Vec::new() }).collect();
            drop(view);
            if !removals.is_empty() {
                self.store().state.put_stats(&removals)?;
            }
            MutexGuard::unlock_fair(paused);
        }
        self.sweep_revisions(&self.history_buffer())
    }
}

/// Adds the runs that `stats` does not count yet. All runs of one entry are always folded together.
fn fold(stats: &mut Stats, runs: &[(u64, FinishedRun)]) {
    let counted = stats.index;
    for (index, run) in runs.iter().filter(|(index, _)| *index > counted) {
        stats.add(run);
        stats.index = *index;
    }
}

/// Encodes a row. One that is too large for storage loses its oldest periods.
fn encode(mut stats: Stats) -> Vec<u8> {
    loop {
        let body = encode_stats(&stats);
        if body.len() <= RECORD_BYTES_MAX || (stats.hours.is_empty() && stats.days.is_empty()) {
            return body;
        }
        tracing::warn!(bytes = body.len(), "truncating a row of statistics that is too large");
        for periods in [&mut stats.hours, &mut stats.days] {
            periods.drain(..periods.len().div_ceil(2));
        }
    }
}

/// Decodes a row. An absent or invalid one is empty, because statistics must not stop a replica.
fn decode(row: &StatsRow) -> Stats {
    decode_stats(&row.body).unwrap_or_else(|error| {
        tracing::warn!(%error, "ignoring a row of statistics");
        Stats::default()
    })
}

fn exists(state: &State, id: &SubjectId) -> bool {
    let subject = state.name_of(id);
    if let Subject::Schedule(cron) = subject {
        return state.cron(cron).is_some();
    }
    subject.action().is_some_and(|action| state.offers(action))
}

fn key(part: u8, id: &SubjectId) -> Vec<u8> {
    [&[part], id.key().as_bytes()].concat()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use stint_core::{Command, CronKey, JobId, Span, Status, WorkerId};
    use stint_storage::{Identity, Store};
    use tempfile::TempDir;

    use super::*;
    use crate::failure::Failure;

    const HOUR_MS: u64 = 3_600_000;

    fn open() -> (TempDir, Applied) {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path(), Identity { replica: 7, cluster: [1; 16] }).unwrap();
        let failure = Failure::new(WorkerId::new(7).unwrap());
        (dir, Applied::restore(Arc::new(store), failure, crate::Memory::default(), None).unwrap())
    }

    fn advance_to(applied: &Applied, hour: u64) {
        applied.write().state.apply(Timestamp::from_ms(hour * HOUR_MS), Command::Tick);
    }

    /// Finishes one job of `action` in every hour of these days, and writes the rows.
    fn run_hourly(applied: &Applied, action: &str, days: std::ops::Range<u64>) {
        let run = |hour: u64| FinishedRun {
            job: JobId::from_bytes([1; 16]),
            status: Status::Done,
            finished_at: Timestamp::from_ms(hour * HOUR_MS),
            duration: Some(Span::from_ms(1_000 + hour % 24 * 500)),
            wait: Some(Span::from_ms(hour % 24)),
            usage: None,
        };
        advance_to(applied, days.end * 24 - 1);
        let runs = (days.start * 24..days.end * 24).map(|hour| (hour, run(hour))).collect();
        applied.write().stats.runs.insert(SubjectId::from_key(action), runs);
        applied.try_flush_stats(&applied.history_buffer()).unwrap();
    }

    fn stored(applied: &Applied) -> Vec<StatsRow> {
        applied.store().state.stats_page(None, usize::MAX).unwrap()
    }

    #[test]
    fn stored_rows_stop_growing_after_90_days() {
        let (_dir, applied) = open();
        // From here on, all times and indexes take the same number of bytes.
        let first = 1_000;
        let mut sizes = Vec::new();
        for day in (first..first + 400).step_by(20) {
            run_hourly(&applied, "a", day..day + 20);
            sizes.push(stored(&applied).iter().map(|row| row.body.len()).sum::<usize>());
        }
        assert!(sizes[3] < sizes[4] && sizes[4] < 32 * 1024, "{sizes:?}");
        assert!(sizes[4..].iter().all(|size| *size == sizes[4]), "{sizes:?}");
        let days: Vec<_> = stored(&applied).iter().flat_map(|row| decode(row).days).collect();
        assert_eq!((days.len(), days[0].start.as_ms()), (90, (first + 310) * 24 * HOUR_MS));
    }

    #[test]
    fn a_removed_action_is_swept_after_90_idle_days() {
        let (_dir, applied) = open();
        run_hourly(&applied, "old", 1..2);
        run_hourly(&applied, "new", 2..3);
        let kept_at = |hour| {
            advance_to(&applied, hour);
            applied.sweep_stats().unwrap();
            stored(&applied).into_iter().map(|row| row.key).collect::<Vec<_>>()
        };
        let last_of_old = 47;
        assert_eq!(kept_at(last_of_old + 90 * 24 - 1).len(), 4);
        let of_new = [ARCHIVE, CURRENT].map(|part| key(part, &SubjectId::from_key("new")));
        assert_eq!(kept_at(last_of_old + 90 * 24), of_new);
    }

    #[test]
    fn an_oversized_row_keeps_its_newest_periods() {
        let bins = (0..1_000).map(|bin| (bin, u64::MAX)).collect();
        let duration_ms = stint_core::Histogram { bins, min: 0, max: 1 };
        let period = stint_core::Period { duration_ms, ..stint_core::Period::default() };
        let day = |ms| stint_core::Period { start: Timestamp::from_ms(ms), ..period.clone() };
        let body = encode(Stats { days: (0..400).map(day).collect(), ..Stats::default() });
        assert!(body.len() <= RECORD_BYTES_MAX);
        assert_eq!(decode_stats(&body).unwrap().days.last(), Some(&day(399)));
    }

    #[test]
    fn a_key_identifies_its_subject() {
        let state = State::default();
        let named = CronKey { action: "a".into(), name: Some("b".into()) };
        for (subject, expected) in [
            (Subject::Action("a".into()), "\x01a"),
            (Subject::Schedule("a".into()), "\x01a\0"),
            (Subject::Schedule(named), "\x01a\0b"),
        ] {
            let id = state.identities().of(&subject).unwrap();
            assert_eq!(key(CURRENT, &id), expected.as_bytes());
            assert_eq!(state.name_of(&SubjectId::from_key(&id.key())), subject);
        }
    }

    #[test]
    fn replayed_entries_are_counted_once() {
        let run = FinishedRun {
            job: JobId::from_bytes([1; 16]),
            status: Status::Done,
            finished_at: Timestamp::ZERO,
            duration: None,
            wait: None,
            usage: None,
        };
        let mut stats = Stats::default();
        fold(&mut stats, &[(3, run), (5, run), (5, run)]);
        fold(&mut stats, &[(3, run), (5, run), (5, run), (6, run)]);
        assert_eq!((stats.index, stats.runs.len()), (6, 4));
    }
}
