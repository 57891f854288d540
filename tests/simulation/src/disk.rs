//! A simulated disk that can lose unsynced data and fail writes.
//!
//! The files are real, so the real storage engines can be used. Every change is recorded with the previous
//! contents until the next sync. On a power cut, each unsynced change is kept, lost, or partly applied,
//! sector by sector.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use stint_storage::{Disk, FileHook, FreeSpace, Scheduler, WritePermit};
use stint_test_rng::Rng;

const SECTOR: usize = 512;
/// The free space in bytes of a disk that is not full.
const DEFAULT_FREE_BYTES: u64 = 1 << 40;
/// The longest sync of a healthy disk.
const DEFAULT_MAX_DELAY_MS: u64 = 3;
/// The shortest sync of an overloaded disk. The longest takes twice as long, which a replica warns of.
const OVERLOADED_DELAY_MS: u64 = 1_500;
/// How often a blocked write checks whether the disk is still frozen.
const FROZEN_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The disk of one replica. Clones share the same disk.
#[derive(Debug, Clone)]
pub(crate) struct SimDisk(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    dir: PathBuf,
    /// All writes fail because the replica is being killed.
    is_dead: AtomicBool,
    /// Syncs fail until the replica restarts.
    sync_fails: AtomicBool,
    /// The free space reported to the store.
    free_bytes: AtomicU64,
    /// Whether a write or sync has failed since the replica last started.
    has_io_error: AtomicBool,
    /// Makes the disk fill up in the middle of a write.
    short: Mutex<ShortWrites>,
    /// Log writes block until this is cleared.
    is_frozen: AtomicBool,
    /// The maximum delay of a log write.
    max_delay_ms: AtomicU64,
    /// A time that is added to every sync.
    base_delay_ms: AtomicU64,
    rng: Mutex<Rng>,
    files: Mutex<Vec<Arc<TrackedFile>>>,
}

/// A planned series of short writes, which starts after `bytes` more bytes.
#[derive(Debug, Default)]
struct ShortWrites {
    bytes: u64,
    /// How many writes will be cut short. Zero disables the fault.
    failures: u64,
}

/// A file and its changes since the last sync.
#[derive(Debug)]
struct TrackedFile {
    file: File,
    inode: u64,
    changes: Mutex<Vec<Change>>,
    sim_disk: SimDisk,
}

#[derive(Debug)]
enum Change {
    Write { offset: u64, before: Vec<u8>, after: Vec<u8> },
    SetLen { before: u64, after: u64 },
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl SimDisk {
    pub(crate) fn new(dir: &Path, rng: Rng) -> Self {
        Self(Arc::new(Inner {
            dir: dir.to_owned(),
            is_dead: AtomicBool::new(false),
            sync_fails: AtomicBool::new(false),
            free_bytes: AtomicU64::new(DEFAULT_FREE_BYTES),
            has_io_error: AtomicBool::new(false),
            short: Mutex::default(),
            is_frozen: AtomicBool::new(false),
            max_delay_ms: AtomicU64::new(DEFAULT_MAX_DELAY_MS),
            base_delay_ms: AtomicU64::new(0),
            rng: Mutex::new(rng),
            files: Mutex::default(),
        }))
    }

    /// Returns the hooks with which to open a store on this disk.
    pub(crate) fn disk(&self) -> Disk {
        let hooks = Arc::new(DiskHooks(self.clone()));
        let (hook, scheduler) = (Arc::clone(&hooks), Arc::clone(&hooks));
        Disk { hook: Some(hook), scheduler: Some(scheduler), free_space: Some(hooks) }
    }

    /// Returns the replica's data directory.
    pub(crate) fn dir(&self) -> PathBuf {
        self.0.dir.join("data")
    }

    /// Sets the maximum delay of each log sync.
    pub(crate) fn set_max_delay(&self, max_delay_ms: u64) {
        self.0.max_delay_ms.store(max_delay_ms, Ordering::Relaxed);
    }

    /// Makes every sync slow, or fast again.
    pub(crate) fn set_overloaded(&self, is_overloaded: bool) {
        let base_delay_ms = if is_overloaded { OVERLOADED_DELAY_MS } else { 0 };
        self.0.base_delay_ms.store(base_delay_ms, Ordering::Relaxed);
        self.set_max_delay(base_delay_ms.max(DEFAULT_MAX_DELAY_MS));
    }

    /// Sets the reported free space. `None` restores the default.
    pub(crate) fn set_free(&self, bytes: Option<u64>) {
        self.0.free_bytes.store(bytes.unwrap_or(DEFAULT_FREE_BYTES), Ordering::Relaxed);
    }

    /// Accepts `bytes` more bytes, cuts the next `failures` writes short, and then works normally again.
    pub(crate) fn cut_short(&self, bytes: u64, failures: u64) {
        *lock(&self.0.short) = ShortWrites { bytes, failures };
    }

    /// Returns whether a write or sync has failed since the replica last started.
    pub(crate) fn has_io_error(&self) -> bool {
        self.0.has_io_error.load(Ordering::Relaxed)
    }

    /// Returns how many bytes of a write fit, or `None` if all of them do.
    fn short_write_len(&self, bytes: u64) -> Option<u64> {
        let mut short = lock(&self.0.short);
        if short.failures == 0 {
            return None;
        }
        if bytes <= short.bytes {
            short.bytes -= bytes;
            return None;
        }
        short.failures -= 1;
        self.0.has_io_error.store(true, Ordering::Relaxed);
        Some(std::mem::take(&mut short.bytes))
    }

    /// Blocks or unblocks log writes.
    pub(crate) fn set_frozen(&self, is_frozen: bool) {
        self.0.is_frozen.store(is_frozen, Ordering::Relaxed);
    }

    /// Makes all syncs fail until the replica restarts.
    pub(crate) fn break_syncs(&self) {
        self.0.sync_fails.store(true, Ordering::Relaxed);
    }

    /// Discards all further writes. Call this before dropping the replica: dropping closes its files cleanly,
    /// which a killed process would not do.
    pub(crate) fn kill(&self) -> io::Result<()> {
        self.0.is_dead.store(true, Ordering::Relaxed);
        for name in ["output", "periods"] {
            let saved = self.0.dir.join(name);
            remove(&saved)?;
            copy(&self.dir().join(name), &saved)?;
        }
        Ok(())
    }

    /// Prepares the disk for the next start. With `is_power_cut`, unsynced changes may be lost. Otherwise
    /// only the process died and they are kept.
    pub(crate) fn recover(&self, is_power_cut: bool) -> io::Result<()> {
        for name in ["output", "periods"] {
            let (saved, target) = (self.0.dir.join(name), self.dir().join(name));
            if saved.is_dir() {
                remove(&target)?;
                fs::rename(&saved, &target)?;
            }
        }
        for file in lock(&self.0.files).drain(..) {
            if is_power_cut {
                file.lose_power(&mut lock(&self.0.rng))?;
            }
        }
        self.0.is_dead.store(false, Ordering::Relaxed);
        self.0.sync_fails.store(false, Ordering::Relaxed);
        self.cut_short(0, 0);
        self.0.has_io_error.store(false, Ordering::Relaxed);
        Ok(())
    }

    /// Saves a copy of the data directory. The replica must be down, or not started yet.
    pub(crate) fn copy(&self) -> io::Result<()> {
        let saved = self.0.dir.join("copy");
        remove(&saved)?;
        copy(&self.dir(), &saved)
    }

    /// Replaces the data directory with the saved copy.
    pub(crate) fn roll_back(&self) -> io::Result<()> {
        remove(&self.dir())?;
        copy(&self.0.dir.join("copy"), &self.dir())
    }

    fn check(&self) -> io::Result<()> {
        if self.0.is_dead.load(Ordering::Relaxed) {
            return Err(io::Error::from_raw_os_error(5));
        }
        Ok(())
    }
}

#[derive(Debug)]
struct DiskHooks(SimDisk);

impl FileHook for DiskHooks {
    fn write(&self, _offset: u64, _data: &[u8]) -> io::Result<()> {
        self.0.check()
    }

    fn set_len(&self, _len: u64) -> io::Result<()> {
        self.0.check()
    }

    fn sync(&self) -> io::Result<()> {
        self.0.check()
    }

    fn of(&self, path: &Path) -> Option<Arc<dyn FileHook>> {
        let file = File::options().read(true).write(true).open(path).ok()?;
        let inode = file.metadata().ok()?.ino();
        let mut files = lock(&self.0.0.files);
        // Reopening a file does not sync earlier writes, so keep its recorded changes.
        if let Some(existing) = files.iter().find(|tracked| tracked.inode == inode) {
            let existing: Arc<dyn FileHook> = Arc::<TrackedFile>::clone(existing);
            return Some(existing);
        }
        let tracked =
            TrackedFile { file, inode, changes: Mutex::default(), sim_disk: self.0.clone() };
        let tracked = Arc::new(tracked);
        files.push(Arc::clone(&tracked));
        Some(tracked)
    }
}

impl Scheduler for DiskHooks {
    fn queued(&self, permit: WritePermit) {
        let max_delay_ms = self.0.0.max_delay_ms.load(Ordering::Relaxed);
        let delay = Duration::from_micros(lock(&self.0.0.rng).below(max_delay_ms * 1_000 + 1));
        let delay = delay + Duration::from_millis(self.0.0.base_delay_ms.load(Ordering::Relaxed));
        let sim_disk = self.0.clone();
        tokio::spawn(async move {
            tokio::time::sleep(delay).await;
            while sim_disk.0.is_frozen.load(Ordering::Relaxed) {
                tokio::time::sleep(FROZEN_POLL_INTERVAL).await;
            }
            permit.write();
        });
    }
}

impl FreeSpace for DiskHooks {
    fn free_bytes(&self) -> u64 {
        self.0.0.free_bytes.load(Ordering::Relaxed)
    }
}

impl FileHook for TrackedFile {
    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.sim_disk.check()?;
        if let Some(fitting) =
            self.sim_disk.short_write_len(u64::try_from(data.len()).unwrap_or(u64::MAX))
        {
            let part = data.get(..to_index(fitting)).unwrap_or(data);
            self.record_write(offset, part)?;
            self.file.write_all_at(part, offset)?;
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.record_write(offset, data)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.sim_disk.check()?;
        let before = self.file.metadata()?.len();
        if len < before {
            // Save the truncated tail, which reappears if the truncation is lost.
            let mut tail = vec![0; usize::try_from(before - len).unwrap_or(0)];
            self.file.read_exact_at(&mut tail, len)?;
            let after = tail.clone();
            lock(&self.changes).push(Change::Write { offset: len, before: tail, after });
        }
        lock(&self.changes).push(Change::SetLen { before, after: len });
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        self.sim_disk.check()?;
        if self.sim_disk.0.sync_fails.load(Ordering::Relaxed) {
            self.sim_disk.0.has_io_error.store(true, Ordering::Relaxed);
            return Err(io::Error::from_raw_os_error(5));
        }
        lock(&self.changes).clear();
        Ok(())
    }
}

impl TrackedFile {
    /// Records a write together with the bytes that it overwrites.
    fn record_write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        let len = self.file.metadata()?.len();
        let existing = usize::try_from(len.saturating_sub(offset)).unwrap_or(usize::MAX);
        let mut before = vec![0; data.len().min(existing)];
        self.file.read_exact_at(&mut before, offset)?;
        lock(&self.changes).push(Change::Write { offset, before, after: data.to_vec() });
        Ok(())
    }

    /// Simulates a power cut by dropping some of the changes since the last sync.
    fn lose_power(&self, rng: &mut Rng) -> io::Result<()> {
        let changes = std::mem::take(&mut *lock(&self.changes));
        let mut image = vec![0; usize::try_from(self.file.metadata()?.len()).unwrap_or(0)];
        self.file.read_exact_at(&mut image, 0)?;
        for change in changes.iter().rev() {
            undo(&mut image, change);
        }
        let mode = rng.below(4);
        for change in &changes {
            match (mode, rng.below(3)) {
                (0, _) | (2 | 3, 0) => {}
                (1, _) | (2 | 3, 1) => redo(&mut image, change, |_| true),
                _ => redo(&mut image, change, |_| rng.one_in(2)),
            }
        }
        self.file.set_len(u64::try_from(image.len()).unwrap_or(0))?;
        self.file.write_all_at(&image, 0)
    }
}

fn to_index(offset: u64) -> usize {
    usize::try_from(offset).expect("simulated files are small")
}

fn undo(image: &mut Vec<u8>, change: &Change) {
    match change {
        Change::Write { offset, before, after } => {
            let end = (to_index(*offset) + after.len()).min(image.len());
            // A write past the end extended the file.
            if before.len() < after.len() && end == image.len() {
                image.truncate(to_index(*offset) + before.len());
            }
            if let Some(target) = image.get_mut(to_index(*offset)..to_index(*offset) + before.len())
            {
                target.copy_from_slice(before);
            }
        }
        Change::SetLen { before, .. } => image.resize(to_index(*before), 0),
    }
}

fn redo(image: &mut Vec<u8>, change: &Change, mut survives: impl FnMut(usize) -> bool) {
    match change {
        Change::Write { offset, after, .. } => {
            let end = to_index(*offset) + after.len();
            image.resize(image.len().max(end), 0);
            for (number, sector) in after.chunks(SECTOR).enumerate() {
                let start = to_index(*offset) + number * SECTOR;
                if survives(number)
                    && let Some(target) = image.get_mut(start..start + sector.len())
                {
                    target.copy_from_slice(sector);
                }
            }
        }
        Change::SetLen { after, .. } => {
            if survives(0) {
                image.resize(to_index(*after), 0);
            }
        }
    }
}

fn remove(dir: &Path) -> io::Result<()> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    if !from.is_dir() {
        return Ok(());
    }
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (source, target) = (entry.path(), to.join(entry.file_name()));
        if source.is_dir() {
            copy(&source, &target)?;
        } else {
            fs::copy(&source, &target)?;
        }
    }
    Ok(())
}
