//! Tests that a bug in applying one entry is reported, and damages neither the checkpoint nor history. Also tests which
//! audit records the applier keeps.

use openraft::RaftSnapshotBuilder as _;
use openraft::vote::RaftLeaderId as _;
use stint_codec::{decode_audit, decode_job, encode_command, stamp, with_origin};
use stint_core::{JobId, JobSpec, NewJob, Status, TokenHash, WorkerId};
use stint_storage::{AUDIT_RECORDS_MAX, Identity, RECORD_BYTES_MAX, Store};
use tempfile::TempDir;

use super::*;
use crate::apply::observer::{AppliedEntry, ApplyObserver};
use crate::failure::Failure;
use crate::memory::Memory;
use crate::raft_types::{LeaderId, Payload};

const JOB: JobId = JobId::from_bytes([1; 16]);

/// Stands in for a bug that the entry with this index triggers.
#[derive(Debug)]
struct PanicsAt(u64);

impl ApplyObserver for PanicsAt {
    fn applied(&self, entry: AppliedEntry<'_>) {
        assert!(entry.index != self.0, "the job is gone");
    }

    fn installed(&self, _index: u64, _state: &State) {}
}

fn open(panics_at: u64, memory: Memory) -> (TempDir, StateMachine) {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), Identity { replica: 7, cluster: [1; 16] }).unwrap();
    let failure = Failure::new(WorkerId::new(7).unwrap());
    let observer: Arc<dyn ApplyObserver> = Arc::new(PanicsAt(panics_at));
    let applied = Applied::restore(Arc::new(store), failure, memory, Some(observer)).unwrap();
    (dir, StateMachine(Arc::new(applied)))
}

fn apply(machine: &StateMachine, index: u64, command: &Command) -> Result<(), io::Error> {
    machine.apply_batch(vec![Ok((entry(index, command), None))])
}

fn entry(index: u64, command: &Command) -> Entry {
    let origin = Origin { user: "ann".to_owned(), ..Origin::default() };
    let bytes = stamp(Timestamp::from_ms(index), &with_origin(&encode_command(command), &origin));
    let log_id = LogId::new(LeaderId::new(1, 7), index);
    Entry { log_id, payload: EntryPayload::Normal(Payload(bytes)) }
}

fn submit() -> Command {
    Command::Submit(NewJob::new(JOB, 0, JobSpec::of("noop")))
}

/// Tries to write a checkpoint, and returns the index up to which Raft may then purge the log.
async fn checkpoint(machine: &StateMachine) -> Option<u64> {
    let snapshot = Checkpointer(Arc::clone(&machine.0)).build_snapshot().await.unwrap();
    snapshot.meta.last_log_id.map(|id| id.index)
}

#[test]
fn routine_work_evicts_no_administrative_record() {
    let (_dir, machine) = open(0, Memory::default());
    apply(&machine, 1, &Command::ResetAdmin { hash: TokenHash([1; 32]) }).unwrap();
    let indexes = 2..AUDIT_RECORDS_MAX + 2_000;
    let cancels = indexes.map(|index| Ok((entry(index, &Command::Cancel { job: JOB }), None)));
    machine.apply_batch(cancels.collect()).unwrap();
    let oldest = machine.0.store.state.audit(Some(1_000), 5).unwrap();
    let operation = |it: &Audited| decode_audit(it.index, &it.body).unwrap().operation;
    assert_eq!(oldest.iter().map(operation).collect::<Vec<_>>(), ["ResetAdmin"]);
}

#[test]
fn a_panic_names_the_entry_and_the_way_out() {
    let (_dir, machine) = open(5, Memory::default());
    apply(&machine, 5, &Command::Cancel { job: JOB }).unwrap_err();
    let message = machine.0.failure.current_error().unwrap().to_string();
    let entry = format!("entry 5 (command Cancel {JOB}, user \"ann\"): the job is gone");
    assert!(message.contains(&entry), "{message}");
    assert!(message.contains("`stint repair --skip-entry 5 --config FILE`"), "{message}");
}

#[test]
fn the_failed_index_is_kept_until_the_next_start() {
    let (_dir, machine) = open(5, Memory::default());
    let store = &machine.0.store;
    let failed = || crate::apply::failed_entry::read(&store.log).unwrap();
    apply(&machine, 5, &submit()).unwrap_err();
    assert_eq!(failed(), Some(5));
    Applied::restore(Arc::clone(store), machine.0.failure.clone(), Memory::default(), None)
        .unwrap();
    assert_eq!(failed(), None);
}

#[tokio::test]
async fn a_half_applied_entry_is_not_checkpointed() {
    let (_dir, machine) = open(2, Memory::default());
    apply(&machine, 1, &Command::Tick).unwrap();
    apply(&machine, 2, &submit()).unwrap_err();
    assert_eq!(checkpoint(&machine).await, None);
}

#[tokio::test]
async fn an_invalid_checkpoint_keeps_the_previous_one() {
    let (_dir, machine) = open(0, Memory::default());
    apply(&machine, 1, &submit()).unwrap();
    assert_eq!(checkpoint(&machine).await, Some(1));
    apply(&machine, 2, &Command::Tick).unwrap();
    let valid = machine.0.read().state.parts();
    // No version can decode a checkpoint of this level.
    let to = stint_core::Level::new(u32::MAX);
    machine.0.write().state.apply(Timestamp::ZERO, Command::RaiseLevel { to });
    assert_eq!(checkpoint(&machine).await, Some(1));
    let warning = machine.0.checkpoint_warning.lock().clone().unwrap();
    assert!(warning.contains("at entry 2 was invalid"), "{warning}");
    assert!(machine.0.failure.current_error().is_none());

    machine.0.write().state = State::from_parts(valid).unwrap();
    assert_eq!(checkpoint(&machine).await, Some(2));
    assert_eq!(*machine.0.checkpoint_warning.lock(), None);
}

#[tokio::test]
async fn a_checkpoint_is_written_when_memory_is_short() {
    let (_dir, machine) = open(0, Memory::new(1_000, || 1_000));
    apply(&machine, 1, &submit()).unwrap();
    assert_eq!(checkpoint(&machine).await, Some(1));
}

#[tokio::test]
async fn queued_output_is_written_before_a_checkpoint() {
    let (_dir, machine) = open(0, Memory::default());
    apply(&machine, 1, &submit()).unwrap();
    let job = Arc::clone(machine.0.read().state.job(JOB).unwrap());
    let line = stint_core::Line { stream: stint_core::Stream::Out, text: "a".to_owned() };
    machine.0.queue_output(&job, 0, &vec![line].into(), Timestamp::ZERO).unwrap();
    let output = &machine.0.store.output;
    let bytes = || output.measure().map(|()| output.bytes()).unwrap();
    assert_eq!(bytes(), 0, "the applier wrote to the disk");
    assert_eq!(checkpoint(&machine).await, Some(1));
    assert!(bytes() > 0);
}

#[test]
fn a_replayed_removal_erases_output_without_a_record() {
    let (_dir, mut machine) = open(0, Memory::default());
    Arc::get_mut(&mut machine.0).unwrap().last_index_at_start = Some(1);
    let output = &machine.0.store.output;
    output.append(7, &JOB.to_bytes(), 0, 1, b"line").unwrap();
    let removal = Event::Compacted([JOB].into());
    machine.0.persist(&[removal], Timestamp::ZERO, &mut machine.0.history_buffer()).unwrap();
    output.sync().unwrap();
    assert_eq!(output.read(7, &JOB.to_bytes(), 0, 1).unwrap(), []);
}

#[test]
fn an_oversized_history_record_is_truncated() {
    let (_dir, machine) = open(0, Memory::default());
    apply(&machine, 1, &submit()).unwrap();
    let mut job = stint_core::Job::clone(machine.0.read().state.job(JOB).unwrap());
    job.status = Status::Done;
    job.spec.parameters = Some([("a".to_owned(), "x".repeat(RECORD_BYTES_MAX))].into());
    machine
        .0
        .persist(&[Event::Ended(Arc::new(job))], Timestamp::ZERO, &mut machine.0.history_buffer())
        .unwrap();
    drop(machine.0.flushed().unwrap());
    let stored = decode_job(&machine.0.store.state.get(&JOB.to_bytes()).unwrap().unwrap()).unwrap();
    assert_eq!(stored.status, Status::Done);
    assert!(stored.spec.parameters.unwrap().contains_key("stint_truncated"));
}
