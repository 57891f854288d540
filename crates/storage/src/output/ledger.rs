//! Tracks which periods exist, which have lost output, and which are quarantined.
//!
//! Two directories are used, so that one reveals the loss of the other:
//!
//! - `output/N` is the database of period N, or `output/N.G` after G rewrites.
//! - `output/N.damaged` is its database if that was damaged, until its output is recovered.
//! - `periods/N.synced` is its manifest. It names the generation G, and tells a lost period from a new one.
//! - `periods/N.next` is the manifest of an interrupted rewrite.
//! - `periods/N.lost` holds the reason why output of the period is missing.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use crate::Error;
use crate::directory::{
    io_error, lock_mutex, names, remove_dir, remove_file, rename, sync_dir, write_file,
};

use super::manifest::Synced;

/// The period of a loss or a sweep that may concern the output of any job.
pub const ANY_PERIOD: u32 = u32::MAX;

/// A period that has lost output.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Loss {
    /// The period, in days since the Unix epoch, or [`ANY_PERIOD`].
    pub period: u32,
    /// The cause of the loss.
    pub reason: String,
    /// The directory of the quarantined files, if there are any.
    pub quarantine_dir: Option<PathBuf>,
}

/// The state recorded by the files in both directories.
#[derive(Default)]
pub(super) struct Ledger {
    /// The directory of the databases.
    data: PathBuf,
    /// The directory of the manifests and loss records.
    manifests: PathBuf,
    /// The generation of each period that has been rewritten.
    generations: Mutex<BTreeMap<u32, u32>>,
    losses: Mutex<BTreeMap<u32, Loss>>,
    /// Held while a reader records damage, which other readers may find at the same time.
    reporting: Mutex<()>,
}

impl Ledger {
    /// Cleans up after interrupted operations, and loads the outstanding losses.
    pub(super) fn open(data: &Path, manifests: &Path) -> Result<Self, Error> {
        let (data, manifests) = (data.to_owned(), manifests.to_owned());
        let ledger = Self { data, manifests, ..Self::default() };
        ledger.find_generations()?;
        for (number, kind, path) in numbered(&ledger.data)? {
            // Leftovers are from an interrupted removal, or from a creation that never acknowledged a write.
            let is_leftover = match generation_of(&kind) {
                Some(_) => !ledger.manifest(number).is_file() || path != ledger.period_dir(number),
                None => kind == "dropped",
            };
            if is_leftover {
                remove_dir(&path)?;
            }
        }
        for (number, kind, path) in numbered(&ledger.manifests)? {
            if kind == "next" {
                remove_file(&path)?;
            }
            if kind == "lost" {
                let reason = std::fs::read_to_string(&path)
                    .map_err(|error| io_error("read", &path, error))?;
                ledger.cache_loss(number, &reason);
            }
        }
        for number in ledger.periods()? {
            if !ledger.period_dir(number).is_dir() {
                ledger.record_loss(number, "its directory is missing")?;
                ledger.retire(number)?;
            }
        }
        Ok(ledger)
    }

    /// Returns the directory of the databases.
    pub(super) fn data(&self) -> &Path {
        &self.data
    }

    pub(super) fn period_dir(&self, number: u32) -> PathBuf {
        let generation = lock_mutex(&self.generations).get(&number).copied().unwrap_or(0);
        self.generation_dir(number, generation)
    }

    fn generation_dir(&self, number: u32, generation: u32) -> PathBuf {
        match generation {
            0 => self.data.join(number.to_string()),
            generation => self.data.join(format!("{number}.{generation}")),
        }
    }

    /// Reads the active generation of each period.
    fn find_generations(&self) -> Result<(), Error> {
        let mut generations = lock_mutex(&self.generations);
        for (number, kind, path) in numbered(&self.manifests)? {
            if kind != "synced" {
                continue;
            }
            if let Some(Synced { generation, .. }) = Synced::read(&path)? {
                generations.insert(number, generation);
                continue;
            }
            // The manifest is corrupt. If two generations exist, the older one is complete.
            let dirs = numbered(&self.data)?.into_iter().filter(|(one, _, _)| *one == number);
            if let Some(least) = dirs.filter_map(|(_, kind, _)| generation_of(&kind)).min() {
                generations.insert(number, least);
            }
        }
        Ok(())
    }

    /// Returns the existing periods in order.
    pub(super) fn periods(&self) -> Result<Vec<u32>, Error> {
        let manifests = numbered(&self.manifests)?.into_iter();
        let mut numbers = manifests
            .filter_map(|(number, kind, _)| (kind == "synced").then_some(number))
            .collect::<Vec<_>>();
        numbers.sort_unstable();
        Ok(numbers)
    }

    /// Durably records that a period has lost output.
    pub(super) fn record_loss(&self, number: u32, reason: &str) -> Result<(), Error> {
        tracing::warn!(period = number, reason, "job output was lost");
        self.cache_loss(number, reason);
        write_file(&self.manifests.join(format!("{number}.lost")), reason.as_bytes())
    }

    /// Records a loss, unless the period has one already. On a full disk it is kept only in memory.
    pub(super) fn report_damage(&self, number: u32, reason: &str) -> Result<(), Error> {
        let _reporting = lock_mutex(&self.reporting);
        if lock_mutex(&self.losses).contains_key(&number) {
            return Ok(());
        }
        match self.record_loss(number, reason) {
            Err(Error::DiskFull { .. }) => Ok(()),
            other => other,
        }
    }

    pub(super) fn losses(&self) -> Vec<Loss> {
        lock_mutex(&self.losses).values().cloned().collect()
    }

    pub(super) fn clear_loss(&self, number: u32) -> Result<(), Error> {
        remove_dir(&self.quarantine_dir(number))?;
        remove_file(&self.manifests.join(format!("{number}.lost")))?;
        sync_dir(&self.manifests)?;
        lock_mutex(&self.losses).remove(&number);
        Ok(())
    }

    /// Deactivates a period. The manifest is removed first, so that files left by a crash are not reported as
    /// a loss.
    pub(super) fn retire(&self, number: u32) -> Result<(), Error> {
        remove_file(&self.manifest(number))?;
        sync_dir(&self.manifests)?;
        if self.period_dir(number).is_dir() {
            let loss = lock_mutex(&self.losses).get(&number).cloned();
            let to =
                if loss.is_some() { self.quarantine_dir(number) } else { self.dropped(number) };
            remove_dir(&to)?;
            rename(&self.period_dir(number), &to)?;
            loss.inspect(|loss| self.cache_loss(number, &loss.reason));
        }
        lock_mutex(&self.generations).remove(&number);
        Ok(())
    }

    /// Removes the remaining files of a deactivated period.
    pub(super) fn remove_retired(&self, number: u32) -> Result<(), Error> {
        remove_dir(&self.dropped(number))
    }

    fn dropped(&self, number: u32) -> PathBuf {
        self.data.join(format!("{number}.dropped"))
    }

    fn cache_loss(&self, number: u32, reason: &str) {
        let quarantine =
            Some(self.quarantine_dir(number)).filter(|quarantine_dir| quarantine_dir.is_dir());
        let loss = Loss { period: number, reason: reason.into(), quarantine_dir: quarantine };
        lock_mutex(&self.losses).insert(number, loss);
    }

    pub(super) fn manifest(&self, number: u32) -> PathBuf {
        self.manifests.join(format!("{number}.synced"))
    }

    fn quarantine_dir(&self, number: u32) -> PathBuf {
        self.data.join(format!("{number}.damaged"))
    }
}

/// Parses a directory suffix as a generation, or returns `None` if the directory is not a database.
fn generation_of(kind: &str) -> Option<u32> {
    if kind.is_empty() { Some(0) } else { kind.parse().ok() }
}

/// Lists the entries of `dir` that start with a period number, each with its suffix and path.
fn numbered(dir: &Path) -> Result<Vec<(u32, String, PathBuf)>, Error> {
    let parse = |name: &String| {
        let (number, kind) = name.split_once('.').unwrap_or((name, ""));
        Some((number.parse().ok()?, kind.to_owned(), dir.join(name)))
    };
    Ok(names(dir)?.iter().filter_map(parse).collect())
}
