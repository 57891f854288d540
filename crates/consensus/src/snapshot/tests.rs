//! Tests of interrupted snapshot transfers between two stores.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use stint_proto::peer::v1 as pb;
use stint_storage::{CheckpointHeader, Identity, Record, StateStore, Store};
use tempfile::TempDir;
use tonic::Status;

use super::incoming::Incoming;
use super::outgoing::{Outgoing, RateLimiter, Sending, frames};

const RECORDS: u8 = 60;
const RECORD_BYTES: usize = 700 * 1024;
const INDEX: u64 = 9;
const PEER: u64 = 2;

fn store(dir: &Path, replica: u64) -> StateStore {
    let identity = Identity { replica, cluster: [7; 16] };
    Store::open(dir, identity).expect("a store").state
}

/// Creates a store with a checkpoint, and a history larger than the retransmission window.
fn filled(dir: &Path) -> StateStore {
    let state = store(dir, 1);
    for number in 0..RECORDS {
        let record = Record {
            id: [number; 16],
            scheduled_at: 1,
            action: "scan".to_owned(),
            worker: None,
            ended_at: 2,
            output: None,
            listed: true,
            body: vec![number; RECORD_BYTES],
        };
        state.put_records(&[record]).expect("storage works");
    }
    state.write_checkpoint(INDEX, b"header", std::iter::once(vec![3; 100])).expect("storage works");
    state
}

/// Returns the interrupted transfer once its sender task has ended.
async fn take_interrupted(outgoing: &Outgoing) -> Sending {
    outgoing.take(PEER, INDEX).await.expect("the interrupted transfer is kept")
}

fn header() -> pb::SnapshotHeader {
    pb::SnapshotHeader::default()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_resumed_transfer_resends_only_the_lost_frames() {
    let (sender_dir, receiver_dir) =
        (TempDir::new().expect("a directory"), TempDir::new().expect("a directory"));
    let (sender, receiver) = (filled(sender_dir.path()), store(receiver_dir.path(), PEER));
    let (outgoing, incoming) = (Arc::new(Outgoing::new(u64::MAX)), Incoming::new());
    let mut sending = Sending::begin(&sender, 77).expect("storage works").expect("a snapshot");
    let transfer = sending.transfer;
    let (mut from, mut sent, mut cuts) = (0, 0, 0);
    let snapshot = loop {
        let mut frames = frames(sending, PEER, from, header(), Arc::clone(&outgoing)).boxed();
        let first = frames.next().await.and_then(|frame| frame.header).expect("a header");
        assert_eq!((first.transfer, first.from_frame), (transfer, from));
        // Send 25 frames, and lose the last three.
        let left: Vec<_> = (&mut frames).take(25).collect().await;
        let is_last = left.len() < 25;
        sent += left.len();
        let arrived = left.len() - if is_last { 0 } else { 3 };
        let cut = (!is_last).then(|| Err(Status::unavailable("the cable is pulled")));
        let arrived = left.into_iter().take(arrived).map(Ok).chain(cut);
        let outcome =
            incoming.receive(&receiver, transfer, from, stream::iter(arrived), |_| Ok(())).await;
        drop(frames);
        if is_last {
            break outcome.expect("a complete snapshot");
        }
        assert!(outcome.is_err(), "the transfer was interrupted");
        cuts += 1;
        sending = take_interrupted(&outgoing).await;
        from = incoming.next_frame(transfer).await.expect("a resume position");
        assert_eq!(from, cuts * 22);
        assert!(sending.has(from), "frame {from} is not kept");
    };
    let frames = usize::from(RECORDS) * RECORD_BYTES / (256 * 1024);
    let again = usize::try_from(cuts).unwrap_or(0) * 3;
    assert!(sent - again >= frames && sent - again < frames + 5, "{sent} frames, {again} again");
    assert!(cuts >= 5, "only {cuts} cuts");
    receiver.install(snapshot).expect("storage works");
    assert_eq!(receiver.count().expect("storage works"), u64::from(RECORDS));
    outgoing.forget(PEER);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_different_transfer_cannot_resume() {
    let (sender_dir, receiver_dir) =
        (TempDir::new().expect("a directory"), TempDir::new().expect("a directory"));
    let (sender, receiver) = (filled(sender_dir.path()), store(receiver_dir.path(), PEER));
    let (outgoing, incoming) = (Arc::new(Outgoing::new(u64::MAX)), Incoming::new());
    let sending = Sending::begin(&sender, 77).expect("storage works").expect("a snapshot");
    let transfer = sending.transfer;
    let mut transfer_stream = frames(sending, PEER, 0, header(), Arc::clone(&outgoing)).boxed();
    let some: Vec<_> = (&mut transfer_stream).skip(1).take(8).map(Ok).collect().await;
    drop(transfer_stream);
    let cut = incoming.receive(&receiver, transfer, 0, stream::iter(some), |_| Ok(())).await;
    assert!(cut.is_err(), "the transfer is incomplete");
    assert_eq!(
        incoming.next_frame(transfer + 1).await.expect("a resume position"),
        0,
        "an unknown transfer restarts"
    );
    assert_eq!(incoming.next_frame(transfer).await.expect("a resume position"), 8);
    let sending = take_interrupted(&outgoing).await;
    assert!(sending.has(8) && !sending.has(1_000), "only frames already read can be resent");
    outgoing.keep(PEER, sending);
    assert!(outgoing.take(PEER, INDEX + 1).await.is_none(), "there is a newer checkpoint");
    let wrong = incoming.receive(&receiver, transfer, 7, stream::iter([]), |_| Ok(())).await;
    assert!(wrong.is_err(), "resuming at a received frame fails");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rejected_header_aborts_the_transfer() {
    let (sender_dir, receiver_dir) =
        (TempDir::new().expect("a directory"), TempDir::new().expect("a directory"));
    let (sender, receiver) = (filled(sender_dir.path()), store(receiver_dir.path(), PEER));
    let (outgoing, incoming) = (Arc::new(Outgoing::new(u64::MAX)), Incoming::new());
    let sending = Sending::begin(&sender, 77).expect("storage works").expect("a snapshot");
    let transfer_stream = frames(sending, PEER, 0, header(), Arc::clone(&outgoing)).boxed();
    let read = std::cell::Cell::new(0);
    let transfer_stream = transfer_stream.skip(1).inspect(|_| read.set(read.get() + 1)).map(Ok);
    let validate = |head: &CheckpointHeader| {
        assert_eq!((head.index, head.header.as_slice()), (INDEX, &b"header"[..]));
        Err(Status::failed_precondition("too new"))
    };
    let refused = incoming.receive(&receiver, 77, 0, transfer_stream, validate).await.err();
    assert_eq!(refused.expect("a refusal").message(), "too new");
    assert_eq!(read.get(), 1, "only the header frame is read");
    assert_eq!(
        incoming.next_frame(77).await.expect("a resume position"),
        0,
        "the transfer is discarded"
    );
}

#[test]
fn the_rate_limiter_delays_frames() {
    let mut limiter = RateLimiter::new(1_000_000);
    assert_eq!(limiter.pause(500_000), Duration::ZERO);
    let pause = limiter.pause(500_000);
    assert!(pause > Duration::from_millis(400) && pause <= Duration::from_millis(500), "{pause:?}");
    let pause = limiter.pause(1);
    assert!(pause > Duration::from_millis(900) && pause <= Duration::from_secs(1), "{pause:?}");
}
