//! Checks that batches are atomic: one entry creates all jobs of a batch, or no entry creates any.

use std::collections::{BTreeMap, BTreeSet};

use stint_core::Event;

use crate::{History, KEY};

pub(crate) fn check(history: &History) -> Vec<String> {
    let mut index_by_key = BTreeMap::new();
    for (index, _, event) in history.events() {
        if let Event::Submitted(job) = event
            && job.retry_from == job.id
            && let Some(key) = job.spec.parameters.as_ref().and_then(|all| all.get(KEY))
        {
            index_by_key.insert(key, index);
        }
    }
    let check_batch = |keys: &Vec<String>| {
        let indexes: BTreeSet<_> = keys.iter().map(|key| index_by_key.get(key.as_str())).collect();
        (indexes.len() > 1).then(|| format!("the batch {keys:?} is split over entries {indexes:?}"))
    };
    history.batches.iter().filter_map(check_batch).collect()
}
