//! Tests of segments and their index, against a model.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, thread};

use super::{DAY, JOB, copy_of, fresh, open};
use crate::directory::names;
use crate::testing::{Rng, TestDir};
use crate::{ANY_PERIOD, Append, Batch, Error, LineRange, Output};

/// The expected batches of each job.
#[derive(Default)]
struct Model {
    jobs: BTreeMap<[u8; 16], Vec<Batch>>,
    /// The changes since the last sync, which a replica replays from its log. `None` is a deletion.
    log: Vec<([u8; 16], Option<Batch>)>,
}

/// Returns an ID whose order is unrelated to the number.
fn job(number: u64) -> [u8; 16] {
    u128::from(number).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835).to_be_bytes()
}

fn period(job: &[u8; 16]) -> u32 {
    DAY + u32::from(job[5] % 90)
}

fn enqueue(output: &Output, job: [u8; 16], batch: Option<Batch>, is_new: bool) {
    let Some(batch) = batch else { return output.enqueue_deletion(None, &job) };
    output.enqueue(Append { period: period(&job), job, batch, is_new });
}

fn read(output: &Output, job: &[u8; 16]) -> Vec<Batch> {
    output.read(period(job), job, 0, usize::MAX).unwrap()
}

impl Model {
    fn print(&mut self, output: &Output, job: [u8; 16], rng: &mut Rng) {
        let batches = self.jobs.entry(job).or_default();
        let size = [30, 30, 300, 9_000][rng.index(4)];
        let first_line = batches.last().map_or(0, Batch::end);
        let line_count = [1, 2, 7][rng.index(3)];
        let batch = Batch { first_line, line_count, bytes: rng.bytes(size) };
        batches.push(batch.clone());
        self.log.push((job, Some(batch.clone())));
        enqueue(output, job, Some(batch), true);
    }

    fn delete(&mut self, output: &Output, job: [u8; 16]) {
        self.jobs.insert(job, Vec::new());
        self.log.push((job, None));
        enqueue(output, job, None, true);
    }

    fn ranges(&self) -> Vec<LineRange> {
        let range = |(job, batches): (&[u8; 16], &Vec<Batch>)| {
            Some(LineRange { period: period(job), job: *job, lines: 0..batches.last()?.end() })
        };
        self.jobs.iter().filter_map(range).collect()
    }

    fn check(&self, output: &Output, what: &str) {
        for (job, batches) in &self.jobs {
            assert!(read(output, job) == *batches, "{what}: {job:?}");
            let second = batches.get(1).map(|batch| batch.first_line);
            assert_eq!(output.next_line(period(job), job, 1).unwrap(), second, "{what}");
            if let Some(last) = batches.last() {
                let found = output.read(period(job), job, last.end() - 1, 1).unwrap();
                assert!(found.first() == Some(last), "{what}: {job:?}");
            }
        }
        let mut lines = 0;
        let unread = output.read_many(self.ranges(), |_, job, batch| {
            assert!(self.jobs[&job].contains(&batch), "{what}");
            lines += u64::from(batch.line_count);
            Ok::<_, Error>(())
        });
        let count = |all: Vec<LineRange>| -> u64 {
            all.iter().map(|range| range.lines.end - range.lines.start).sum()
        };
        assert_eq!(lines + count(unread.unwrap()), count(self.ranges()), "{what}");
        assert_eq!(output.losses(), [], "{what}");
    }
}

/// Returns a synced store with one batch of each of `count` jobs.
fn filled(count: u64) -> (TestDir, Output, Model) {
    let (temp, output) = fresh();
    let mut model = Model::default();
    let mut rng = Rng::xorshift(1);
    for number in 0..count {
        model.print(&output, job(number), &mut rng);
    }
    output.sync().unwrap();
    output.compact(|| true).unwrap();
    (temp, output, model)
}

fn files(temp: &TestDir, suffix: &str) -> Vec<PathBuf> {
    let dir = temp.file("output/segments");
    let names = names(&dir).unwrap().into_iter().filter(|name| name.ends_with(suffix));
    names.map(|name| dir.join(name)).filter(|path| path.is_file()).collect()
}

fn disk_bytes(temp: &TestDir) -> u64 {
    files(temp, "").iter().map(|path| path.metadata().unwrap().len()).sum()
}

fn damage(path: &Path, kind: u64, rng: &mut Rng) {
    let mut bytes = fs::read(path).unwrap();
    let at = rng.index(bytes.len());
    match kind % 4 {
        0 => return fs::remove_file(path).unwrap(),
        1 => bytes.truncate(at),
        2 => bytes[at] ^= 4,
        _ => bytes[..20].fill(0xa5),
    }
    fs::write(path, bytes).unwrap();
}

#[test]
fn random_changes_and_crashes_match_the_model() {
    for seed in 1..=stint_test_rng::seeds(3) {
        let (mut temp, mut output) = fresh();
        let mut model = Model::default();
        let mut rng = Rng::xorshift(seed);
        for step in 0..2_500 {
            match rng.below(400) {
                0 | 1 => {
                    let killed = copy_of(&temp);
                    output = open(&killed);
                    temp = killed;
                    for (job, batch) in model.log.clone() {
                        enqueue(&output, job, batch, false);
                    }
                }
                2 | 3 => {
                    output.sync().unwrap();
                    model.log.clear();
                }
                4..8 => output.compact(|| true).unwrap(),
                8 => model.check(&output, &format!("seed {seed}, step {step}")),
                9..30 => output.write_queued().unwrap(),
                30..100 => model.delete(&output, job(rng.below(60))),
                // This job has more batches than one lookup returns.
                100..160 => model.print(&output, JOB, &mut rng),
                _ => model.print(&output, job(rng.below(60)), &mut rng),
            }
        }
        model.check(&output, &format!("seed {seed}"));
    }
}

#[test]
fn a_replay_stores_nothing_twice() {
    let (temp, output, model) = filled(250);
    let before = disk_bytes(&temp);
    for (job, batch) in model.log {
        enqueue(&output, job, batch, false);
    }
    output.sync().unwrap();
    assert_eq!(disk_bytes(&temp), before);
}

#[test]
fn a_bulk_read_is_in_order_of_arrival() {
    let (_temp, output, model) = filled(750);
    let mut order = Vec::new();
    let unread = output.read_many(model.ranges(), |_, job, _| {
        order.push(job);
        Ok::<_, Error>(())
    });
    assert_eq!(unread.unwrap(), []);
    assert!(order.into_iter().eq((0..750).map(job)));
}

#[test]
fn the_number_of_index_files_is_logarithmic() {
    let (temp, output, mut model) = filled(1);
    for number in 1..3_000 {
        model.print(&output, job(number), &mut Rng::xorshift(number));
        if number % 100 == 0 {
            output.write_queued().unwrap();
            output.compact(|| true).unwrap();
            assert!(files(&temp, ".index").len() <= 5, "{:?}", files(&temp, ".index"));
        }
    }
    assert!(!output.needs_compaction());
    model.check(&output, "merged");
}

#[test]
fn a_deletion_erases_the_text() {
    let (temp, output, mut model) = filled(250);
    let is_on_disk = |text: &[u8]| {
        let mut files = files(&temp, "").into_iter().map(|path| fs::read(path).unwrap());
        files.any(|file| file.windows(text.len()).any(|window| window == text))
    };
    for size in [30, 9_000] {
        let has_size = |(_, all): &(_, Vec<Batch>)| all.iter().any(|it| it.bytes.len() == size);
        let (job, batches) = model.jobs.clone().into_iter().find(has_size).unwrap();
        assert!(is_on_disk(&batches[0].bytes[..30]));
        model.delete(&output, job);
        output.write_queued().unwrap();
        assert!(!is_on_disk(&batches[0].bytes[..30]));
    }
}

#[test]
fn deleting_all_jobs_frees_all_space() {
    let (temp, output, mut model) = filled(750);
    for number in 0..750 {
        model.delete(&output, job(number));
    }
    output.write_queued().unwrap();
    output.compact(|| true).unwrap();
    assert_eq!(disk_bytes(&temp), 0);
}

#[test]
fn a_sweep_erases_only_unknown_jobs() {
    let (_temp, output, mut model) = filled(250);
    let is_kept = |jobs: &[[u8; 16]]| Ok(Some(jobs.iter().map(|it| *it != job(7)).collect()));
    assert!(output.sweep(ANY_PERIOD, is_kept).unwrap());
    model.jobs.insert(job(7), Vec::new());
    model.check(&output, "swept");
}

#[test]
fn a_reader_finds_batches_while_they_move() {
    let (_temp, output, model) = filled(20);
    thread::scope(|scope| {
        let mover = scope.spawn(|| {
            for _ in 0..30 {
                output.append(DAY, &JOB, 0, 1, &vec![1; 200_000]).unwrap();
                output.delete(DAY, &JOB).unwrap();
                assert!(output.needs_compaction());
                output.compact(|| true).unwrap();
            }
        });
        while !mover.is_finished() {
            model.check(&output, "moving");
        }
    });
}

#[test]
fn reads_and_deletions_do_not_wait_for_the_writer() {
    let (_temp, output, mut model) = filled(250);
    let _stalled = (output.inner.queue.writing.lock(), output.inner.segments.writer());
    model.delete(&output, job(1));
    model.print(&output, job(2), &mut Rng::xorshift(2));
    assert!(model.jobs.iter().all(|(job, batches)| read(&output, job) == *batches));
}

#[test]
fn a_damaged_index_is_rebuilt_without_a_loss() {
    let (original, output, mut model) = filled(550);
    model.delete(&output, job(3));
    output.sync().unwrap();
    for seed in 1..=4 {
        let temp = copy_of(&original);
        damage(&files(&temp, ".index")[0], seed, &mut Rng::xorshift(seed));
        model.check(&open(&temp), &format!("seed {seed}"));
        model.check(&open(&temp), &format!("seed {seed}, reopened"));
    }
}

#[test]
fn damage_is_reported_and_can_be_refilled() {
    let (original, _output, model) = filled(250);
    for name in ["output/segments/0", "output/segments/2", "periods/segments"] {
        for seed in 1..=4 {
            let what = format!("{name}, seed {seed}");
            let temp = copy_of(&original);
            damage(&temp.file(name), seed, &mut Rng::xorshift(seed));
            let output = open(&temp);
            let lost = model.jobs.iter().filter(|(job, all)| read(&output, job) != **all);
            let lost: Vec<_> = lost.collect();
            assert!(lost.len() <= if seed % 4 < 2 { 100 } else { 1 }, "{what}: {}", lost.len());
            assert_ne!(output.losses(), [], "{what}");
            for (job, batches) in lost {
                assert_eq!(read(&output, job), [], "{what}");
                enqueue(&output, *job, Some(batches[0].clone()), false);
            }
            output.sync().unwrap();
            output.compact(|| true).unwrap();
            output.losses().iter().for_each(|loss| output.recovered(loss.period).unwrap());
            drop(output);
            model.check(&open(&temp), &what);
        }
    }
}
