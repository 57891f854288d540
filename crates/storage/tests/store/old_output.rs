//! Writes a period's database as releases below feature level 8 did. The product only reads that format.

use std::fs;
use std::path::Path;

const PIECE_BYTES: usize = 2_048;

/// The contents of one database, which are written by [`OldPeriod::write`].
#[derive(Default)]
pub(crate) struct OldPeriod {
    /// The keys and values, each with whether the last sync covers it.
    pieces: Vec<(Vec<u8>, Vec<u8>, bool)>,
    chunks: Vec<u8>,
    /// Whether the further batches follow the last sync, as they do after a kill.
    pub(crate) is_killed: bool,
}

impl OldPeriod {
    /// Adds a batch in pieces, as the first release did.
    pub(crate) fn add(&mut self, job: &[u8; 16], first_line: u64, lines: u32, bytes: &[u8]) {
        let count = u16::try_from(bytes.len().div_ceil(PIECE_BYTES).max(1)).expect("a batch");
        let mut parts = bytes.chunks(PIECE_BYTES);
        for number in 0..count {
            let body = [&count.to_le_bytes(), parts.next().unwrap_or_default()].concat();
            self.add_piece(key(job, first_line, number), lines, &body);
        }
    }

    /// Adds a batch to the chunk file, as feature level 7 did.
    pub(crate) fn add_chunk(&mut self, job: &[u8; 16], first_line: u64, lines: u32, bytes: &[u8]) {
        let offset = u64::try_from(self.chunks.len()).expect("a length").to_le_bytes();
        let len = u32::try_from(bytes.len()).expect("a batch").to_le_bytes();
        let body = [&[0, 0], &offset[..], &len, &crc(bytes, &[]).to_le_bytes()].concat();
        self.chunks.extend_from_slice(bytes);
        self.add_piece(key(job, first_line, 0), lines, &body);
    }

    fn add_piece(&mut self, key: Vec<u8>, lines: u32, body: &[u8]) {
        let sync = 2 + u64::from(self.is_killed);
        let value = seal(&key, &[&sync.to_le_bytes()[..], &lines.to_le_bytes(), body].concat());
        self.pieces.push((key, value, !self.is_killed));
    }

    /// Writes the database and its manifest into a data directory.
    pub(crate) fn write(&self, data_dir: &Path, period: u32) {
        let dir = data_dir.join(format!("output/{period}"));
        let db = sled::Config::new().path(&dir).flush_every_ms(None).open().expect("a database");
        let (mut count, mut sum) = (0_u64, 0);
        for (key, value, is_synced) in &self.pieces {
            db.insert(key, value.as_slice()).expect("a write");
            count += u64::from(*is_synced);
            sum ^= if *is_synced { digest(key, value) } else { 0 };
        }
        db.insert("synced", &2_u64.to_le_bytes()).expect("a write");
        db.flush().expect("a flush");
        drop(db);
        if !self.chunks.is_empty() {
            fs::write(dir.join("chunks"), &self.chunks).expect("a write");
        }
        let mut body = [2, count, sum].map(u64::to_le_bytes).concat();
        body.push(u8::from(!self.is_killed));
        fs::write(data_dir.join(format!("periods/{period}.synced")), seal(b"period", &body))
            .expect("a write");
    }
}

pub(crate) fn digest(key: &[u8], value: &[u8]) -> u64 {
    u64::from(crc(key, value)) << 32 | u64::from(crc(value, key))
}

fn key(job: &[u8; 16], first_line: u64, number: u16) -> Vec<u8> {
    [&job[..], &first_line.to_be_bytes(), &number.to_be_bytes()].concat()
}

fn seal(context: &[u8], body: &[u8]) -> Vec<u8> {
    [&crc(context, body).to_le_bytes(), body].concat()
}

fn crc(first: &[u8], second: &[u8]) -> u32 {
    crc32fast::hash(&[first, second].concat())
}
