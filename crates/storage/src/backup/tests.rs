//! Tests that a backup round-trips, and that any corruption is rejected.

use super::{BackupEncoder, BackupReader, FORMAT, MAGIC};
use crate::Error;
use crate::limits::BLOCK_BYTES_MAX;
use crate::testing::Rng;

type Blocks = Vec<(u8, Vec<u8>)>;

fn file(blocks: &Blocks) -> Vec<u8> {
    let (mut encoder, mut bytes) = BackupEncoder::new();
    for (kind, content) in blocks {
        bytes.extend(encoder.block(*kind, content).unwrap());
    }
    bytes.extend(encoder.end());
    bytes
}

fn read(bytes: &[u8]) -> Result<Blocks, Error> {
    let mut reader = BackupReader::new(bytes)?;
    let mut blocks = Vec::new();
    while let Some(block) = reader.next_block()? {
        blocks.push(block);
    }
    Ok(blocks)
}

fn some() -> Blocks {
    let mut rng = Rng::xorshift(5);
    (1..=5).map(|kind| (kind, rng.bytes(usize::from(kind) * 40))).collect()
}

#[test]
fn blocks_round_trip() {
    for blocks in [Vec::new(), some(), vec![(255, Vec::new())]] {
        assert_eq!(read(&file(&blocks)).unwrap(), blocks);
    }
}

#[test]
fn truncation_at_any_byte_is_rejected() {
    let intact = file(&some());
    for len in 0..intact.len() {
        let refused = read(&intact[..len]);
        assert!(matches!(refused, Err(Error::BadBackup { .. })), "{len}: {refused:?}");
    }
    let mut longer = intact;
    longer.push(0);
    assert!(read(&longer).unwrap_err().to_string().contains("after the end"));
}

#[test]
fn a_flipped_bit_is_detected_and_located() {
    let intact = file(&some());
    for offset in 0..intact.len() {
        let mut bytes = intact.clone();
        bytes[offset] ^= 1 << (offset % 8);
        let refused = read(&bytes);
        let is_refused = matches!(refused, Err(Error::BadBackup { .. }));
        assert!(is_refused, "{offset}: {refused:?}");
    }
    // The third block starts after the file header and two blocks.
    let third = 16 + 2 * 13 + 40 + 80;
    let mut bytes = intact;
    bytes[third + 20] ^= 4;
    let message = read(&bytes).unwrap_err().to_string();
    assert!(message.contains(&format!("block 2, at byte {third}")), "{message}");
}

#[test]
fn reordered_or_missing_blocks_are_rejected() {
    let (mut encoder, head) = BackupEncoder::new();
    let one = encoder.block(1, b"one").unwrap();
    let two = encoder.block(1, b"two").unwrap();
    let end = encoder.end();
    for order in [[&two, &one].as_slice(), &[&one], &[&one, &one, &two], &[&two]] {
        let mut bytes = head.clone();
        for block in order {
            bytes.extend_from_slice(block);
        }
        bytes.extend_from_slice(&end);
        let refused = read(&bytes);
        assert!(matches!(refused, Err(Error::BadBackup { .. })), "{order:?}: {refused:?}");
    }
}

#[test]
fn a_newer_format_is_not_reported_as_corruption() {
    let mut bytes = MAGIC.to_vec();
    bytes.extend_from_slice(&(FORMAT + 1).to_le_bytes());
    bytes.extend_from_slice(&crc32fast::hash(&bytes).to_le_bytes());
    let refused = read(&bytes);
    assert!(matches!(refused, Err(Error::NewerBackup { found: 2, known: 1 })), "{refused:?}");
}

#[test]
fn an_oversized_block_is_rejected() {
    let (mut encoder, _) = BackupEncoder::new();
    let refused = encoder.block(1, &vec![0; BLOCK_BYTES_MAX + 1]);
    assert!(matches!(refused, Err(Error::TooLarge { .. })), "{refused:?}");
}
