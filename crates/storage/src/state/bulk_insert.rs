//! Inserts many rows into a table at once.
//!
//! The jobs that end together are mostly neighbors in each table of history. A cursor inserts such rows with one search
//! of the tree, instead of one for each row.

use std::ops::Bound::Included;

use redb::{Key, Value};

use crate::database::{Fault, Table};
use crate::limits::CURSOR_ROWS_MIN;

/// Inserts or replaces encoded rows, whose keys must differ from each other.
pub(super) fn bulk_insert<K: Key + 'static, V: Value + 'static>(
    table: &mut Table<'_, K, V>,
    mut rows: Vec<(impl AsRef<[u8]>, impl AsRef<[u8]>)>,
) -> Result<(), Fault> {
    rows.sort_by(|(one, _), (other, _)| K::compare(one.as_ref(), other.as_ref()));
    let mut rest = rows.as_slice();
    while !rest.is_empty() {
        let mut inserted = insert_neighbors(table, rest)?;
        if inserted == 0 {
            for (key, value) in rest.iter().take(CURSOR_ROWS_MIN) {
                table.insert(K::from_bytes(key.as_ref()), V::from_bytes(value.as_ref()))?;
                inserted += 1;
            }
        }
        (_, rest) = rest.split_at(inserted);
    }
    Ok(())
}

/// Inserts the sorted rows up to the table's next key, unless they are too few. Returns how many it has inserted.
fn insert_neighbors<K: Key + 'static, V: Value + 'static>(
    table: &mut Table<'_, K, V>,
    rows: &[(impl AsRef<[u8]>, impl AsRef<[u8]>)],
) -> Result<usize, Fault> {
    let Some([(first, _), ..]) = rows.first_chunk::<CURSOR_ROWS_MIN>() else { return Ok(0) };
    let mut cursor = table.lower_bound_mut(Included(K::from_bytes(first.as_ref())))?;
    let count = cursor.peek_next()?.map_or(rows.len(), |(next, _)| {
        let next = next.value();
        let next = K::as_bytes(&next);
        rows.partition_point(|(key, _)| K::compare(key.as_ref(), next.as_ref()).is_lt())
    });
    if count < CURSOR_ROWS_MIN {
        return Ok(0);
    }
    for (key, value) in rows.iter().take(count) {
        cursor.insert_before(K::from_bytes(key.as_ref()), V::from_bytes(value.as_ref()))?;
    }
    cursor.close()?;
    Ok(count)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use redb::backends::InMemoryBackend;
    use stint_test_rng::Rng;

    use super::bulk_insert;
    use crate::database::{ReadableTable as _, TableDefinition};

    const TABLE: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("rows");

    #[test]
    fn the_table_matches_a_map() {
        for seed in 0..20 {
            let mut rng = Rng::new(seed);
            let mut database =
                redb::Builder::new().create_with_backend(InMemoryBackend::new()).unwrap();
            let mut expected = BTreeMap::new();
            for _ in 0..12 {
                let rows = random_rows(&mut rng);
                expected.extend(rows.clone());
                let txn = database.begin_write().unwrap();
                let mut table = txn.open_table(TABLE).unwrap();
                bulk_insert(&mut table, rows).unwrap();
                let stored = table.iter().unwrap().map(Result::unwrap);
                let stored = stored.map(|(key, it)| (key.value().to_vec(), it.value().to_vec()));
                assert!(stored.eq(expected.clone()), "seed {seed}");
                drop(table);
                txn.commit().unwrap();
            }
            assert!(database.check_integrity().unwrap(), "seed {seed}");
        }
    }

    /// Returns descending rows, which may lie between, among or on those of earlier calls.
    fn random_rows(rng: &mut Rng) -> Vec<(Vec<u8>, Vec<u8>)> {
        let first = rng.below(2_000);
        let stride = *rng.one_of(&[1, 1, 2, 40]);
        let keys = (0..rng.below(150)).rev().map(|number| first + number * stride);
        keys.map(|key| {
            let length = rng.weighted(&[(10, 0), (40, 100), (1, 5_000)]);
            (key.to_be_bytes().to_vec(), rng.bytes(length))
        })
        .collect()
    }
}
