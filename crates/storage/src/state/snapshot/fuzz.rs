//! Fuzzes the snapshot receiver and the backup reader.

use std::sync::{Arc, LazyLock};

use crate::checked::seal;
use crate::testing::TestDir;
use crate::{BackupEncoder, BackupReader, Error, StateStore};

/// The store that receives all snapshots. It is shared because creating one costs a sync.
static RECEIVER: LazyLock<(TestDir, StateStore)> = LazyLock::new(|| {
    let temp = TestDir::new();
    StateStore::create(&temp.file("state.redb")).unwrap();
    let state = StateStore::open(&temp.file("state.redb"), Arc::clone(&temp.lock), None);
    (temp, state.unwrap())
});

#[test]
fn snapshot_items_are_rejected_or_accepted() {
    bolero::check!().for_each(|bytes| {
        let mut writer = RECEIVER.1.receive().unwrap();
        for (number, payload) in (0_u32..).zip(bytes.chunks(48)) {
            let frame = seal(&[], &[&number.to_le_bytes(), payload].concat());
            match writer.write_frame(&frame) {
                Ok(()) => assert_eq!(writer.frames(), number + 1),
                Err(Error::BadSnapshot { .. }) => return,
                Err(other) => panic!("{other}"),
            }
        }
        let is_ended = writer.is_ended();
        match writer.finish() {
            Ok(_received) => assert!(is_ended),
            Err(Error::BadSnapshot { .. }) => {}
            Err(other) => panic!("{other}"),
        }
    });
}

#[test]
fn a_backup_is_rejected_or_read_to_the_end() {
    bolero::check!().for_each(|bytes| {
        if let Ok(mut reader) = BackupReader::new(bytes) {
            while let Ok(Some((_kind, content))) = reader.next_block() {
                assert!(content.len() <= bytes.len());
            }
            assert!(reader.bytes() <= u64::try_from(bytes.len()).unwrap());
        }
        let (mut encoder, mut file) = BackupEncoder::new();
        file.extend(encoder.block(1, bytes).unwrap());
        file.extend(encoder.end());
        let mut reader = BackupReader::new(file.as_slice()).unwrap();
        assert_eq!(reader.next_block().unwrap(), Some((1, bytes.to_vec())), "it round-trips");
        assert_eq!(reader.next_block().unwrap(), None);
    });
}
