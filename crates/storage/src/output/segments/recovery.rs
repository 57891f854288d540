//! Opens the segments: compares them with the catalog, and cleans up after interrupted operations.
//!
//! This reads no segment, unless its index file or the catalog is missing.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::{fs, io};

use super::active::ActiveSegment;
use super::catalog::{Catalog, SegmentUsage};
use super::file::record_bytes;
use super::index_file::IndexFile;
use super::{SEGMENTS, Segments};
use crate::Error;
use crate::directory::{io_error, lock_mutex, names, remove_dir, remove_file};
use crate::output::ledger::{ANY_PERIOD, Ledger};

/// The size of each segment's file.
type Sizes = BTreeMap<u32, u32>;

impl Segments {
    pub(in crate::output) fn open(manifests: &Path, ledger: Arc<Ledger>) -> Result<Self, Error> {
        let segments = Self {
            dir: ledger.data().join(SEGMENTS),
            catalog_path: manifests.join(SEGMENTS),
            ledger,
            unsynced: Mutex::default(),
            indexing: Mutex::default(),
            files: Mutex::default(),
        };
        let (sizes, mut index) = segments.list_files()?;
        let has_changed = if let Some(catalog) = segments.read_catalog(&sizes)? {
            segments.check_sizes(catalog, &sizes)?
        } else {
            index.drain(..).try_for_each(|file| remove_file(&file.path))?;
            segments.rebuild_catalog(&sizes)?;
            true
        };
        segments.open_index(index)?;
        segments.open_unindexed(&sizes, has_changed)?;
        lock_mutex(&segments.unsynced).has_catalog_changed = has_changed;
        Ok(segments)
    }

    /// Returns the segments and index files, and removes temporary and incomplete files.
    fn list_files(&self) -> Result<(Sizes, Vec<IndexFile>), Error> {
        let mut sizes = Sizes::new();
        let mut index = Vec::new();
        for name in if self.dir.is_dir() { names(&self.dir)? } else { Vec::new() } {
            let path = self.dir.join(&name);
            if let Ok(number) = name.parse() {
                let found = fs::metadata(&path).map_err(|error| io_error("read", &path, error))?;
                sizes.insert(number, u32::try_from(found.len()).unwrap_or(u32::MAX));
            } else if let Some(file) = IndexFile::open(&self.dir, &name) {
                index.push(file);
            } else {
                match name.rsplit('.').next() {
                    Some("sled") => remove_dir(&path)?,
                    Some("index" | "new") => remove_file(&path)?,
                    Some(_) | None => {}
                }
            }
        }
        Ok((sizes, index))
    }

    /// Returns `None` if the catalog is lost, corrupt, or older than a crash can explain.
    fn read_catalog(&self, sizes: &Sizes) -> Result<Option<Catalog>, Error> {
        let is_current = |catalog: &Catalog| sizes.keys().all(|number| *number <= catalog.next);
        match fs::read(&self.catalog_path) {
            Ok(sealed) => Ok(Catalog::decode(&sealed).filter(is_current)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                Ok(sizes.is_empty().then(Catalog::default))
            }
            Err(error) => Err(io_error("read", &self.catalog_path, error)),
        }
    }

    /// Adopts the catalog, without what the files have lost. Returns whether they have lost anything.
    fn check_sizes(&self, mut catalog: Catalog, sizes: &Sizes) -> Result<bool, Error> {
        for number in sizes.keys().filter(|number| !catalog.segments.contains_key(number)) {
            remove_file(&self.dir.join(number.to_string()))?;
        }
        let mut has_lost = false;
        for (number, usage) in &mut catalog.segments {
            let size = sizes.get(number).copied().unwrap_or(0);
            if size < usage.bytes {
                self.report(ANY_PERIOD, *number, &format!("has {size} of {} bytes", usage.bytes))?;
                usage.bytes = size;
                has_lost = true;
            }
        }
        catalog.segments.retain(|number, _| sizes.contains_key(number));
        self.files().catalog = catalog;
        Ok(has_lost)
    }

    fn rebuild_catalog(&self, sizes: &Sizes) -> Result<(), Error> {
        self.ledger.report_damage(ANY_PERIOD, "the list of segments is missing or corrupt")?;
        for (&number, &bytes) in sizes {
            let mut usage = SegmentUsage { bytes, batches: 0, erased_bytes: bytes };
            self.files().catalog.segments.insert(number, usage);
            for entry in self.scan(number)? {
                usage.batches += 1;
                usage.erased_bytes = usage.erased_bytes.saturating_sub(record_bytes(&entry));
            }
            let mut files = self.files();
            files.catalog.segments.insert(number, usage);
            files.catalog.next = number.saturating_add(1);
        }
        Ok(())
    }

    /// Adopts index files, and removes the inputs that a merge has left behind.
    fn open_index(&self, mut index: Vec<IndexFile>) -> Result<(), Error> {
        index.sort_by_key(|it| (*it.segments.start(), Reverse(*it.segments.end()), it.count));
        let mut files = self.files();
        let mut next = 0;
        for file in index {
            let (first, last) = file.segments.clone().into_inner();
            if next <= first && first <= last && last < files.catalog.next {
                next = last + 1;
                files.index.push(Arc::new(file));
            } else {
                remove_file(&file.path)?;
            }
        }
        Ok(())
    }

    /// Continues the newest segment if it is not sealed, and indexes all others that lack an index. After damage, the
    /// newest one may end within a record, and is sealed too.
    fn open_unindexed(&self, sizes: &Sizes, is_damaged: bool) -> Result<(), Error> {
        let Catalog { next: mut end, segments } = self.files().catalog.clone();
        let covered: Vec<_> = self.files().index.iter().map(|file| file.segments.clone()).collect();
        if let Some((&number, usage)) = segments.last_key_value()
            && !is_damaged
            && covered.last().is_none_or(|range| *range.end() < number)
            && let Some(file) = self.segment(number)?
        {
            if sizes.get(&number) != Some(&usage.bytes) {
                file.truncate(usage.bytes)?;
            }
            let active = ActiveSegment::new(file, usage.bytes, Arc::clone(&self.ledger));
            self.files().active = Some(Arc::new(active));
            end = number;
        }
        let mut first = 0;
        for range in covered.into_iter().chain(std::iter::once(end..=end)) {
            if let Some((&last, _)) = segments.range(first..*range.start()).next_back() {
                tracing::warn!(first, last, "rebuilding the index of output segments");
                self.build_index(&(first..=last))?;
            }
            first = range.end().saturating_add(1);
        }
        Ok(())
    }
}
