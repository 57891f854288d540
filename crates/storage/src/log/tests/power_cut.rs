//! Simulates power cuts around every write and sync of the log, including replay, on a disk that is sometimes
//! full.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, mpsc};

use crate::directory::lock_mutex;
use crate::testing::Rng;
use crate::{Durable, Error, FileHook, Log};

use super::{Files, dir_with, files, fresh, open};

/// The expected contents of the log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Model {
    entries: BTreeMap<u64, Vec<u8>>,
    purged: Option<(u64, Vec<u8>)>,
    vote: Option<Vec<u8>>,
}

impl Model {
    fn next(&self) -> u64 {
        let purged = self.purged.as_ref().map_or(0, |(index, _)| index + 1);
        self.entries.last_key_value().map_or(purged, |(index, _)| index + 1)
    }

    fn of(log: &Log) -> Self {
        let entries = match log.first_index() {
            Some(first) => log.read(first, u64::MAX, usize::MAX).unwrap().into_iter().collect(),
            None => BTreeMap::new(),
        };
        assert_eq!(entries.last_key_value().map(|(index, _)| *index), log.last_index());
        Self { entries, purged: log.purged(), vote: log.get("vote").unwrap() }
    }
}

/// A simulated disk that records the states that a power cut could leave.
#[derive(Debug)]
struct SimulatedDisk {
    dir: PathBuf,
    rng: Rng,
    /// The contents of each file at its last sync, including removed files.
    synced: Files,
    cuts: Vec<Files>,
    may_be_full: bool,
}

impl SimulatedDisk {
    /// Records one crash state. Each unsynced sector is kept, lost or torn, and removed files may reappear.
    fn cut(&mut self) {
        let (mut left, rng) = (files(&self.dir), &mut self.rng);
        let mode = rng.below(4);
        for (name, bytes) in &mut left {
            let mut before = self.synced.get(name).cloned().unwrap_or_default();
            before.resize(bytes.len(), 0);
            for (now, before) in bytes.chunks_mut(512).zip(before.chunks(512)) {
                let kept = match (mode, rng.below(8)) {
                    (0, _) | (1, 0..4) | (2, 0) => 0,
                    (2, 1) => rng.index(512),
                    _ => 512,
                };
                let kept = kept.min(now.len());
                now[kept..].copy_from_slice(&before[kept..]);
            }
        }
        for (name, bytes) in &self.synced {
            if left.keys().all(|other| name < other) && rng.below(2) == 0 {
                left.insert(name.clone(), bytes.clone());
            }
        }
        self.cuts.push(left);
    }
}

/// One file on the simulated disk, identified by its final name.
#[derive(Debug)]
struct SimulatedFile(Arc<Mutex<SimulatedDisk>>, String);

impl SimulatedFile {
    fn path(&self, dir: &Path) -> PathBuf {
        Some(dir.join(format!("{}.new", self.1)))
            .filter(|new| new.exists())
            .unwrap_or(dir.join(&self.1))
    }
}

impl FileHook for SimulatedFile {
    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        let mut disk = lock_mutex(&self.0);
        let path = self.path(&disk.dir);
        let odds = if path.ends_with(&self.1) { 10 } else { 200 };
        if disk.may_be_full && disk.rng.below(odds) == 0 {
            let part = &data[..disk.rng.index(data.len())];
            File::options().write(true).open(path)?.write_all_at(part, offset)?;
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }

    fn set_len(&self, _len: u64) -> io::Result<()> {
        unreachable!("a segment keeps its length")
    }

    fn sync(&self) -> io::Result<()> {
        let mut disk = lock_mutex(&self.0);
        disk.cut();
        let bytes = fs::read(self.path(&disk.dir))?;
        disk.synced.insert(self.1.clone(), bytes);
        Ok(())
    }

    fn of(&self, path: &Path) -> Option<Arc<dyn FileHook>> {
        let name = path.file_name()?.to_str()?.trim_end_matches(".new");
        Some(Arc::new(Self(Arc::clone(&self.0), name.to_owned())))
    }
}

/// Applies one random change to both the log and the model.
fn change(log: &Log, model: &mut Model, rng: &mut Rng) -> Result<(), Error> {
    let next = model.next();
    let first = model.entries.first_key_value().map_or(next, |(index, _)| *index);
    match rng.below(8) {
        0 => log.put("vote", model.vote.insert(rng.bytes(8)), Durable::Now),
        1 => {
            let from = next.saturating_sub(rng.below(20)).max(first);
            model.entries.split_off(&from);
            log.truncate_from(from)
        }
        2 => {
            let upto = first + rng.below(next - first + 3);
            model.entries = model.entries.split_off(&(upto + 1));
            log.purge_to(upto, &model.purged.insert((upto, rng.bytes(8))).1)
        }
        _ => {
            let (last, len) = (next + rng.below(8), [0, 100, 479, 3_000, 9_000][rng.index(5)]);
            let entries: Vec<_> = (next..=last).map(|index| (index, rng.bytes(len))).collect();
            model.entries.extend(entries.iter().cloned());
            let (sender, receiver) = mpsc::channel();
            log.append(entries, move |result| sender.send(result).unwrap());
            receiver.recv().unwrap()
        }
    }
}

/// Opens these files, makes some changes and checks every crash state. Returns a late one for the next round.
fn run_until_cut(start: Files, rng: &mut Rng, seed: u64) -> Files {
    let temp = dir_with(&start);
    let (dir, own) = (temp.file("log"), Rng::xorshift(rng.next()));
    let disk = SimulatedDisk { dir, rng: own, synced: start, cuts: Vec::new(), may_be_full: false };
    let disk = Arc::new(Mutex::new(disk));
    let hook = Arc::new(SimulatedFile(Arc::clone(&disk), String::new()));
    let log = Log::open(&temp.file("log"), Arc::clone(&temp.lock), Some(hook), None).unwrap();
    let verify_cuts = |models: &[&Model]| {
        let cuts = std::mem::take(&mut lock_mutex(&disk).cuts);
        for cut in &cuts {
            let found = Model::of(&open(&dir_with(cut)));
            assert!(models.contains(&&found), "seed {seed}: {:?}", found.entries.keys());
        }
        cuts
    };
    let mut model = Model::of(&log);
    let mut cuts = verify_cuts(&[&model]);
    lock_mutex(&disk).may_be_full = true;
    for _ in 0..5 {
        let mut changed = model.clone();
        let result = change(&log, &mut changed, rng);
        let during = verify_cuts(&[&model, &changed]);
        match result {
            Ok(()) => model = changed,
            Err(error) => assert!(matches!(error, Error::DiskFull { .. }), "seed {seed}: {error}"),
        }
        assert!(Model::of(&log) == model, "seed {seed}");
        lock_mutex(&disk).cut();
        let after = verify_cuts(&[&model]);
        cuts = if during.is_empty() { after } else { during };
    }
    cuts.swap_remove(rng.index(cuts.len()))
}

#[test]
fn a_power_cut_keeps_every_acknowledged_change() {
    let seeds = std::env::var("STINT_LOG_SEEDS")
        .map_or(stint_test_rng::seeds(4), |seeds| seeds.parse().unwrap());
    for seed in 1..=seeds {
        let (mut rng, (temp, _)) = (Rng::xorshift(seed), fresh());
        (0..8).fold(files(&temp.file("log")), |left, _| run_until_cut(left, &mut rng, seed));
    }
}
