//! Fuzzes output pieces that have a valid checksum.

use crate::checked::seal;

use super::piece::{self, Assembly, KEY_BYTES};

/// The input bytes before each piece's value: its key without the job ID, and a length byte.
const PIECE_HEAD_BYTES: usize = KEY_BYTES - 16 + 1;

#[test]
fn pieces_are_rejected_or_assembled_in_order() {
    bolero::check!().for_each(|bytes| {
        let mut assembly = Assembly::default();
        let mut rest: &[u8] = bytes;
        while let Some((head, after)) = rest.split_first_chunk::<PIECE_HEAD_BYTES>() {
            let [place @ .., length] = head;
            let (body, after) = after.split_at(after.len().min(usize::from(*length)));
            rest = after;
            let key = [&[7; 16], place.as_slice()].concat();
            let Some(piece) = piece::parse(&key, &seal(&key, body)) else { continue };
            assert!(body.ends_with(&piece.bytes));
            match assembly.add(&piece) {
                Ok(Some(batch)) => assert!(batch.bytes.len() <= bytes.len()),
                Ok(None) => {}
                Err(_incomplete) => assembly = Assembly::default(),
            }
        }
    });
}
