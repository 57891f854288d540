//! Drop-in files (`NAME.d/*.conf`), which override settings of the unit `NAME`.

use std::collections::{BTreeMap, BTreeSet};

use super::unit::Unit;

/// All drop-ins of an import.
#[derive(Debug, Default)]
pub(super) struct DropIns {
    /// The drop-ins, keyed by directory name without `.d`, and then by file name.
    all: BTreeMap<String, BTreeMap<String, Unit>>,
    /// The directories that have applied to some unit.
    used: BTreeSet<String>,
}

impl DropIns {
    /// Takes the drop-ins out of `units`.
    pub(super) fn take(units: &mut Vec<Unit>) -> Self {
        let mut drop_ins = Self::default();
        for mut unit in units.extract_if(.., |unit| unit.drop_in.is_some()) {
            if let Some((target, file)) = unit.drop_in.take() {
                drop_ins.all.entry(target).or_default().insert(file, unit);
            }
        }
        drop_ins
    }

    /// Appends the settings of a unit's drop-ins, ordered by file name. If two files have the same name, the
    /// one in the more specific directory wins.
    pub(super) fn apply(&mut self, unit: &mut Unit) {
        let Some((stem, kind)) = unit.name.as_deref().and_then(|name| name.rsplit_once('.')) else {
            return;
        };
        let prefix = stem.split('@').next().unwrap_or(stem);
        let shorter = prefix.match_indices('-').filter_map(|(at, _)| stem.get(..=at));
        let template = stem.find('@').and_then(|at| stem.get(..=at));
        let stems = shorter.chain(template).chain([stem]).map(|stem| format!("{stem}.{kind}"));
        let mut files = BTreeMap::new();
        for target in [kind.to_owned()].into_iter().chain(stems) {
            if let Some(found) = self.all.get(&target) {
                files.extend(found);
                self.used.insert(target);
            }
        }
        for drop_in in files.into_values() {
            unit.entries.extend(drop_in.entries.iter().cloned());
            unit.comments.extend(drop_in.comments.iter().cloned());
        }
    }

    /// Returns a remark for each directory that applied to no imported unit.
    pub(super) fn unused(&self) -> impl Iterator<Item = String> {
        let unused = self.all.keys().filter(|target| !self.used.contains(*target));
        unused.map(|target| format!("{target}.d: not imported, because its unit was not imported."))
    }
}
