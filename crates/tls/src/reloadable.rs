//! A value that is built from files, and rebuilt when they change.

use std::hash::RandomState;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::SystemTime;

use crate::error::Error;
use crate::expiry::{Expiry, Notice};
use crate::files::{Pem, fingerprint};

type Build<T> = Box<dyn Fn(&[Pem]) -> Result<T, Error> + Send + Sync>;

/// The current value and its source files.
pub(crate) struct Reloadable<T> {
    what: &'static str,
    files: Vec<PathBuf>,
    make: Build<T>,
    hasher: RandomState,
    seen: Mutex<LastRead>,
    current: RwLock<Arc<T>>,
    /// The expiry times of the certificates in use.
    expiries: Mutex<Vec<Expiry>>,
}

/// The outcome of the last read.
struct LastRead {
    fingerprint: u64,
    /// Whether the files were usable. Unusable ones are retried, since a certificate may not be valid yet.
    is_valid: bool,
}

impl<T> Reloadable<T> {
    /// Reads the files and builds the value. Fails if they are invalid.
    pub(crate) fn load(
        what: &'static str,
        files: Vec<PathBuf>,
        make: impl Fn(&[Pem]) -> Result<T, Error> + Send + Sync + 'static,
    ) -> Result<Self, Error> {
        let hasher = RandomState::new();
        let read = read(&files);
        let seen = LastRead { fingerprint: fingerprint(&hasher, &read), is_valid: true };
        let read = read?;
        let current = make(&read)?;
        Ok(Self {
            what,
            files,
            make: Box::new(make),
            hasher,
            seen: Mutex::new(seen),
            current: RwLock::new(Arc::new(current)),
            expiries: Mutex::new(read.iter().filter_map(Expiry::of).collect()),
        })
    }

    /// Builds a value that has no files, and only changes by [`Self::replace`].
    pub(crate) fn in_memory(
        pems: &[Pem],
        make: impl Fn(&[Pem]) -> Result<T, Error> + Send + Sync + 'static,
    ) -> Result<Self, Error> {
        Ok(Self {
            what: "a generated certificate",
            files: Vec::new(),
            current: RwLock::new(Arc::new(make(pems)?)),
            make: Box::new(make),
            hasher: RandomState::new(),
            seen: Mutex::new(LastRead { fingerprint: 0, is_valid: true }),
            expiries: Mutex::default(),
        })
    }

    /// Rebuilds the value from `pems`.
    pub(crate) fn replace(&self, pems: &[Pem]) -> Result<(), Error> {
        let made = Arc::new((self.make)(pems)?);
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = made;
        Ok(())
    }

    /// Returns the current value.
    pub(crate) fn current(&self) -> Arc<T> {
        Arc::clone(&self.current.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Returns warnings for the certificates that expire soon or have expired.
    pub(crate) fn notices(&self, now: SystemTime) -> Vec<Notice> {
        let expiries = self.expiries.lock().unwrap_or_else(PoisonError::into_inner);
        expiries.iter().filter_map(|file| file.notice(now)).collect()
    }

    /// Reloads the files, and keeps the current value if they are invalid. That error is logged once for each
    /// change, or on every explicitly requested reload. Blocks on the disk.
    pub(crate) fn reload(&self, force: bool) {
        if self.files.is_empty() {
            return;
        }
        let read = read(&self.files);
        let found = fingerprint(&self.hasher, &read);
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        let is_new = std::mem::replace(&mut seen.fingerprint, found) != found || force;
        if !is_new && seen.is_valid {
            return;
        }
        let expiries = read
            .as_ref()
            .map_or_else(|_| Vec::new(), |files| files.iter().filter_map(Expiry::of).collect());
        let made = read.and_then(|files| (self.make)(&files));
        seen.is_valid = made.is_ok();
        match made {
            Ok(made) => {
                *self.expiries.lock().unwrap_or_else(PoisonError::into_inner) = expiries;
                *self.current.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(made);
                tracing::info!("{} was reloaded; new connections use it", self.what);
            }
            Err(error) if is_new => {
                tracing::error!(%error, "{} is invalid; the old one stays in use", self.what);
            }
            Err(_) => {}
        }
    }
}

fn read(files: &[PathBuf]) -> Result<Vec<Pem>, Error> {
    files.iter().map(|file| Pem::read(file)).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;

    #[test]
    fn a_not_yet_valid_file_is_used_once_it_is_valid() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("own.pem");
        let section = |text: &str| format!("-----BEGIN TEXT-----\n{text}\n-----END TEXT-----\n");
        std::fs::write(&file, section("Zm9ybWVy")).unwrap();
        let is_valid = Arc::new(AtomicBool::new(true));
        let asked = Arc::clone(&is_valid);
        let live = Reloadable::load("the certificate", vec![file.clone()], move |_| {
            let (file, reason) = (PathBuf::new(), "not valid yet".to_owned());
            let is_valid = asked.load(Ordering::Relaxed);
            if is_valid { Ok(()) } else { Err(Error::Unusable { file, reason }) }
        });
        let live = live.unwrap();
        let previous = live.current();
        is_valid.store(false, Ordering::Relaxed);
        std::fs::write(&file, section("cmVuZXdlZA==")).unwrap();
        for _ in 0..2 {
            live.reload(false);
            assert!(Arc::ptr_eq(&live.current(), &previous), "the old value stays in use");
        }
        is_valid.store(true, Ordering::Relaxed);
        live.reload(false);
        assert!(!Arc::ptr_eq(&live.current(), &previous), "an unchanged file is retried");
    }
}
