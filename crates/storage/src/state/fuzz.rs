//! Fuzzes the decoding of history records.

use super::record::Record;

#[test]
fn a_record_is_rejected_or_round_trips() {
    bolero::check!().for_each(|bytes| {
        let Some(record) = Record::decode([7; 16], bytes) else { return };
        assert_eq!(Record::decode([7; 16], &record.encode()).as_ref(), Some(&record));
        let _keys = record.keys();
    });
}
