//! Test helpers: a seeded random generator, and a file hook that records writes and simulates failures.

use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::{fs, io};

pub(crate) use stint_test_rng::Rng;
use tempfile::TempDir;

use crate::directory::{DirLock, lock_mutex};
use crate::disk::FileHook;

/// A locked temporary directory.
pub(crate) struct TestDir {
    pub(crate) dir: TempDir,
    pub(crate) lock: Arc<DirLock>,
}

impl TestDir {
    pub(crate) fn new() -> Self {
        let dir = TempDir::new().unwrap();
        let lock = DirLock::take(dir.path()).unwrap();
        Self { dir, lock }
    }

    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }
}

/// A recorded file operation, or a marker that the test added.
#[derive(Debug, Clone)]
enum Event<N> {
    Write { offset: u64, data: Vec<u8> },
    SetLen(u64),
    Sync,
    Note(N),
}

/// A file hook that records every operation, and fails on demand.
#[derive(Debug)]
pub(crate) struct Recorder<N> {
    base: Vec<u8>,
    events: Mutex<Vec<Event<N>>>,
    is_full: AtomicBool,
    sync_fails: AtomicBool,
}

impl<N: Debug + Clone + Send + 'static> Recorder<N> {
    /// Starts recording from the current contents of `path`.
    pub(crate) fn new(path: &Path) -> Arc<Self> {
        Arc::new(Self {
            base: fs::read(path).unwrap(),
            events: Mutex::default(),
            is_full: AtomicBool::new(false),
            sync_fails: AtomicBool::new(false),
        })
    }

    /// Returns this recorder as a hook for a database.
    pub(crate) fn hook(self: &Arc<Self>) -> Arc<dyn FileHook> {
        Arc::<Self>::clone(self)
    }

    pub(crate) fn note(&self, note: N) {
        lock_mutex(&self.events).push(Event::Note(note));
    }

    /// Sets whether all writes fail as if the disk were full.
    pub(crate) fn set_full(&self, is_full: bool) {
        self.is_full.store(is_full, Ordering::SeqCst);
    }

    /// Sets whether syncs fail.
    pub(crate) fn set_sync_fails(&self, fails: bool) {
        self.sync_fails.store(fails, Ordering::SeqCst);
    }

    pub(crate) fn len(&self) -> usize {
        lock_mutex(&self.events).len()
    }

    /// Returns the number of syncs so far.
    pub(crate) fn syncs(&self) -> usize {
        lock_mutex(&self.events).iter().filter(|event| matches!(event, Event::Sync)).count()
    }

    /// Returns a possible file image after a power cut following `len` events, and the markers up to then.
    /// Everything before the last sync is kept, and each later 512-byte sector is kept or lost at random.
    pub(crate) fn cut(&self, len: usize, rng: &mut Rng) -> (Vec<u8>, Vec<N>) {
        let mut image = self.base.clone();
        let mut notes = Vec::new();
        let mut pending = Vec::new();
        let events = lock_mutex(&self.events);
        for event in &events[..len] {
            match event {
                Event::Sync => {
                    for event in pending.drain(..) {
                        apply(&mut image, event, |_| true);
                    }
                }
                Event::Note(note) => notes.push(note.clone()),
                Event::Write { .. } | Event::SetLen(_) => pending.push(event),
            }
        }
        let mode = rng.below(4);
        for event in pending {
            match (mode, rng.below(3)) {
                (0, _) | (2 | 3, 0) => {}
                (1, _) | (2 | 3, 1) => apply(&mut image, event, |_| true),
                _ => apply(&mut image, event, |_| rng.below(2) == 0),
            }
        }
        (image, notes)
    }
}

fn apply<N>(image: &mut Vec<u8>, event: &Event<N>, mut keeps: impl FnMut(usize) -> bool) {
    const SECTOR: usize = 512;
    match event {
        Event::Write { offset, data } => {
            let start = usize::try_from(*offset).unwrap();
            let end = start + data.len();
            image.resize(image.len().max(end), 0);
            for (number, sector) in data.chunks(SECTOR).enumerate() {
                if keeps(number) {
                    let at = start + number * SECTOR;
                    image[at..at + sector.len()].copy_from_slice(sector);
                }
            }
        }
        Event::SetLen(len) => {
            if keeps(0) {
                image.resize(usize::try_from(*len).unwrap(), 0);
            }
        }
        Event::Sync | Event::Note(_) => {}
    }
}

impl<N: Debug + Clone + Send + 'static> FileHook for Recorder<N> {
    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.check_room()?;
        lock_mutex(&self.events).push(Event::Write { offset, data: data.to_vec() });
        Ok(())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.check_room()?;
        lock_mutex(&self.events).push(Event::SetLen(len));
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        if self.sync_fails.load(Ordering::SeqCst) {
            return Err(rustix::io::Errno::IO.into());
        }
        lock_mutex(&self.events).push(Event::Sync);
        Ok(())
    }
}

impl<N> Recorder<N> {
    fn check_room(&self) -> io::Result<()> {
        if self.is_full.load(Ordering::SeqCst) {
            return Err(rustix::io::Errno::NOSPC.into());
        }
        Ok(())
    }
}
