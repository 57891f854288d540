//! A value that is built from files, and rebuilt when they change.

use std::hash::RandomState;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::SystemTime;

use crate::error::Error;
use crate::files::{Pem, fingerprint};
use crate::lasting::{Lasting, Notice};

type Make<T> = Box<dyn Fn(&[Pem]) -> Result<T, Error> + Send + Sync>;

/// The current value and its source files.
pub(crate) struct Live<T> {
    what: &'static str,
    files: Vec<PathBuf>,
    make: Make<T>,
    hasher: RandomState,
    seen: Mutex<Seen>,
    current: RwLock<Arc<T>>,
    /// The expiry times of the certificates in use.
    lasting: Mutex<Vec<Lasting>>,
}

/// The outcome of the last read.
struct Seen {
    fingerprint: u64,
    /// Whether the files were usable. Unusable ones are retried, since a certificate may not be valid yet.
    is_of_use: bool,
}

impl<T> Live<T> {
    /// Reads the files and builds the value. Fails if they are invalid.
    pub(crate) fn load(
        what: &'static str,
        files: Vec<PathBuf>,
        make: impl Fn(&[Pem]) -> Result<T, Error> + Send + Sync + 'static,
    ) -> Result<Self, Error> {
        let hasher = RandomState::new();
        let read = read(&files);
        let seen = Seen { fingerprint: fingerprint(&hasher, &read), is_of_use: true };
        let read = read?;
        let current = make(&read)?;
        Ok(Self {
            what,
            files,
            make: Box::new(make),
            hasher,
            seen: Mutex::new(seen),
            current: RwLock::new(Arc::new(current)),
            lasting: Mutex::new(read.iter().filter_map(Lasting::of).collect()),
        })
    }

    /// Returns the current value.
    pub(crate) fn current(&self) -> Arc<T> {
        Arc::clone(&self.current.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Returns warnings for the certificates that expire soon or have expired.
    pub(crate) fn notices(&self, now: SystemTime) -> Vec<Notice> {
        let lasting = self.lasting.lock().unwrap_or_else(PoisonError::into_inner);
        lasting.iter().filter_map(|file| file.notice(now)).collect()
    }

    /// Reloads the files, and keeps the current value if they are invalid. That error is logged once for each
    /// change, or on every explicitly requested reload. Blocks on the disk.
    pub(crate) fn reload(&self, is_asked: bool) {
        let read = read(&self.files);
        let found = fingerprint(&self.hasher, &read);
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        let is_new = std::mem::replace(&mut seen.fingerprint, found) != found || is_asked;
        if !is_new && seen.is_of_use {
            return;
        }
        let lasting = read
            .as_ref()
            .map_or_else(|_| Vec::new(), |files| files.iter().filter_map(Lasting::of).collect());
        let made = read.and_then(|files| (self.make)(&files));
        seen.is_of_use = made.is_ok();
        match made {
            Ok(made) => {
                *self.lasting.lock().unwrap_or_else(PoisonError::into_inner) = lasting;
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
        let live = Live::load("the certificate", vec![file.clone()], move |_| {
            let (file, reason) = (PathBuf::new(), "not valid yet".to_owned());
            let is_valid = asked.load(Ordering::Relaxed);
            if is_valid { Ok(()) } else { Err(Error::Unusable { file, reason }) }
        });
        let live = live.unwrap();
        let former = live.current();
        is_valid.store(false, Ordering::Relaxed);
        std::fs::write(&file, section("cmVuZXdlZA==")).unwrap();
        for _ in 0..2 {
            live.reload(false);
            assert!(Arc::ptr_eq(&live.current(), &former), "the old value stays in use");
        }
        is_valid.store(true, Ordering::Relaxed);
        live.reload(false);
        assert!(!Arc::ptr_eq(&live.current(), &former), "an unchanged file is retried");
    }
}
