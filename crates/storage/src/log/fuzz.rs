//! Fuzz targets for log segments. Checksums would stop random bytes early, so each layer gets its own input.

use super::contents::Contents;
use super::record::Record;
use super::sector::{self, Sector};

#[test]
fn a_changed_sector_never_gives_another_payload() {
    bolero::check!().for_each(|bytes| {
        let _any_bytes = Sector::of(1, 0, bytes);
        let Some(([high, low, mask], payload)) = bytes.split_first_chunk() else { return };
        let written = sector::of_commit(1, 0, payload);
        let Some(written) = written.get(..sector::BYTES) else { return };
        let mut changed = written.to_vec();
        changed[usize::from(u16::from_be_bytes([*high, *low])) % sector::BYTES] ^= mask;
        let is_written = matches!(Sector::of(1, 0, &changed), Sector::Written { .. });
        assert_eq!(is_written, *mask == 0);
    });
}

#[test]
fn the_records_of_a_segment_are_followed_or_refused() {
    bolero::check!().for_each(|bytes| {
        // Well-formed records in any order, with indexes that are often adjacent or extreme.
        let mut records = Vec::new();
        for pair in bytes.as_chunks::<2>().0 {
            let index = [0, 1, 2, 3, 4, 5, u64::MAX - 1, u64::MAX][usize::from(pair[1] % 8)];
            let record = match pair[0] % 6 {
                0 => Record::Begin { bytes: 512, span: Some((u64::from(pair[1] / 64), index)) },
                1 => Record::Entry(index, pair),
                2 => Record::Truncate(index),
                3 => Record::Purge(index, pair),
                4 => Record::Put("key", pair),
                _ => Record::Seal,
            };
            record.put(&mut records);
        }
        for records in [bytes, &records] {
            let mut contents = Contents::default();
            if contents.apply_records(1, 0, records).is_ok() {
                // The next segment starts with the same bounds and values.
                let mut next = Contents::default();
                next.apply_records(2, 0, &contents.head(512)).expect("a head is read back");
                assert_eq!(next.values, contents.values);
                assert_eq!(next.bounds.purged, contents.bounds.purged);
                let _next_index = contents.bounds.next();
            }
        }
    });
}
