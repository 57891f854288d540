//! A real data directory. It gets history, audit records, checkpoints and backups, and enforces its limits on them.

use stint_codec::{
    AuditRecord, decode_audit, decode_header, decode_job, decode_lines, encode_audit, encode_batch,
    encode_chunks, encode_header, encode_job, expand_lines,
};
use stint_core::{Event, Job, State, WorkerId};
use stint_storage::{
    Audited, BATCH_BYTES_MAX, BackupEncoder, BackupReader, CheckpointHeader, Identity, Record,
    Store,
};
use tempfile::TempDir;

/// The most records, and the most bytes of them, that wait for one transaction.
const BUFFER_MAX: (usize, usize) = (4_096, 4 << 20);

/// The kind of the blocks that hold a snapshot. Storage does not interpret it.
const SNAPSHOT_BLOCK: u8 = 2;

pub(crate) struct Disk {
    store: Store,
    records: Vec<Record>,
    audited: Vec<Audited>,
    buffered_bytes: usize,
    _directory: TempDir,
}

impl Disk {
    pub(crate) fn new() -> Self {
        let directory = tempfile::tempdir().expect("cannot create a directory");
        let store = Store::open(directory.path(), Identity { replica: 1, cluster: [1; 16] });
        Self {
            store: store.expect("cannot open a store"),
            records: Vec::new(),
            audited: Vec::new(),
            buffered_bytes: 0,
            _directory: directory,
        }
    }

    /// Stores the data that a replica derives from an entry.
    pub(crate) fn add(&mut self, audit: &AuditRecord, events: &[Event]) {
        let body = encode_audit(audit);
        let decoded = decode_audit(audit.index, &body).expect("an audit record cannot be decoded");
        assert_eq!(decoded.refusal.is_some(), audit.refusal.is_some(), "{decoded:?}");
        self.audited.push(Audited { index: audit.index, body });
        for event in events {
            if let Event::Ended(job) = event {
                self.add_job(job);
            } else if let Event::LinesAppended { lines, .. } = event {
                let batch = encode_batch(lines);
                assert!(
                    batch.len() <= BATCH_BYTES_MAX,
                    "a batch of output has {} bytes",
                    batch.len()
                );
                assert!(
                    decode_lines(&batch) == Ok(expand_lines(lines.clone())),
                    "output is decoded differently"
                );
            }
        }
    }

    fn add_job(&mut self, job: &Job) {
        let body = encode_job(job);
        assert!(decode_job(&body).as_ref() == Ok(job), "job {} is decoded differently", job.id);
        self.buffered_bytes += body.len();
        self.records.push(Record {
            id: job.id.to_bytes(),
            scheduled_at: job.scheduled_at.as_ms(),
            action: job.spec.action.to_string(),
            worker: job.extra().worker.map(WorkerId::get),
            ended_at: job.last_updated.as_ms(),
            output: None,
            listed: true,
            body,
        });
        if self.records.len() >= BUFFER_MAX.0 || self.buffered_bytes >= BUFFER_MAX.1 {
            self.flush();
        }
    }

    fn flush(&mut self) {
        self.store
            .state
            .put_batch(&self.records, &self.audited)
            .expect("history cannot be written");
        (self.records, self.audited, self.buffered_bytes) = (Vec::new(), Vec::new(), 0);
    }

    pub(crate) fn write_checkpoint(&mut self, state: &State) {
        self.flush();
        let (CheckpointHeader { index, header }, chunks) = encode(state);
        let written = self.store.state.write_checkpoint(index, &header, chunks);
        written.expect("the checkpoint cannot be written");
    }

    /// Writes a backup, and installs it in place of the checkpoint and history. Returns its size.
    pub(crate) fn back_up_and_restore(&mut self, state: &State) -> usize {
        self.flush();
        let (store, (header, chunks)) = (&self.store.state, encode(state));
        let records = store.count().expect("history cannot be counted");
        let mut snapshot = store.snapshot_with(header, chunks).expect("the backup cannot start");
        let (mut encoder, mut file) = BackupEncoder::new();
        while let Some(frame) = snapshot.next_frame().expect("the backup cannot be read") {
            file.extend(
                encoder.block(SNAPSHOT_BLOCK, &frame).expect("the backup cannot be written"),
            );
        }
        file.extend(encoder.end());
        drop(snapshot);
        let restore = || {
            let (mut reader, mut writer) = (BackupReader::new(file.as_slice())?, store.receive()?);
            while let Some((_, frame)) = reader.next_block()? {
                writer.write_frame(&frame)?;
            }
            store.install(writer.finish()?)?;
            store.count()
        };
        assert_eq!(restore().expect("the backup cannot be restored"), records, "restored records");
        // Not the size of the file, which also depends on the wording of audit records.
        1_000 * usize::try_from(records).expect("a small number")
    }

    /// Loads the stored checkpoint, and shows its header and chunks to `see`.
    pub(crate) fn load(&self, mut see: impl FnMut(&[u8])) -> State {
        let stored = self.store.state.checkpoint().expect("the checkpoint cannot be read");
        let header = stored.expect("there is no checkpoint").header;
        see(&header);
        let (mut restored, ..) = decode_header(&header).expect("the header cannot be decoded");
        let read = self.store.state.read_checkpoint(|chunk| {
            see(&chunk);
            restored.add(&chunk).expect("a chunk cannot be decoded");
            Ok::<_, stint_storage::Error>(())
        });
        read.expect("the checkpoint cannot be read");
        restored.finish().expect("the checkpoint cannot be loaded")
    }
}

#[expect(clippy::default_trait_access, reason = "the membership's type is in another crate")]
fn encode(state: &State) -> (CheckpointHeader, impl Iterator<Item = Vec<u8>> + Send + use<>) {
    let parts = state.parts();
    let header = encode_header(&parts, None, Default::default());
    (CheckpointHeader { index: state.sequence(), header }, encode_chunks(parts))
}
