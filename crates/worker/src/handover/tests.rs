//! Tests that the handover formats stay compatible across builds.

use std::fs::File;
use std::io::{Read as _, Write as _};

use rustix::process::Pid;
use serde_json::Value;
use stint_guardian::Boottime;
use stint_guardian::wire::{Order, ProcessExit, Report, Termination, Usage};

use super::*;
use crate::limits::PACKET_FILES_MAX;

#[test]
fn a_released_handover_is_read_without_loss() {
    let golden = include_str!("released.json");
    let worker: format::Worker = serde_json::from_str(golden).unwrap();
    assert!(worker.runs.iter().all(|run| run.id.parse().is_ok()));
    assert_eq!(serde_json::to_value(worker).unwrap(), golden.parse::<Value>().unwrap());
}

#[test]
fn packets_of_adopted_guardians_do_not_change() {
    for (order, packet) in [
        (Order::Renew(Boottime::from_nanoseconds(258)), b"R\x02\x01\0\0\0\0\0\0".as_slice()),
        (Order::Terminate, b"T"),
        (Order::Kill, b"K"),
        (Order::Release, b"F"),
    ] {
        assert_eq!(order.encode(), packet, "{order:?}");
    }
    let end = |termination, was_signaled, is_expired| {
        Report::Ended(ProcessExit { termination, was_signaled, is_expired })
    };
    for (packet, report) in [
        (b"P\x01\0\0\0".as_slice(), Report::Started(Some(Pid::INIT))),
        (b"P\0\0\0\0", Report::Started(None)),
        (b"Fwhy", Report::Failed("why".to_owned())),
        (b"E\0\x01\0\x03\0\0\0", end(Termination::Code(3), true, false)),
        (b"E\x01\0\x01\x09\0\0\0", end(Termination::Signal(9), false, true)),
        (b"Lsleep", Report::Leftovers("sleep".to_owned())),
        (b"0", Report::Empty),
        (b"G", Report::Gone),
        (b"S", Report::Reusable),
        (&[b"R".as_slice(), &[0; 32]].concat(), Report::Used(Usage::default())),
    ] {
        assert_eq!(Report::decode(packet), Some(report));
    }
}

#[test]
fn a_queue_carries_more_descriptors_than_a_packet() {
    let (reader, mut writer) = io::pipe().unwrap();
    let mut files = Files::default();
    for _ in 0..PACKET_FILES_MAX {
        files.add(&writer).unwrap();
    }
    let index = files.add(&reader).unwrap();
    let queue = HandoverQueue::new().unwrap();
    queue.put(&"first", [&files]).unwrap();
    queue.put(&"second", []).unwrap();
    let inherited = HandoverQueue::open(queue.socket().try_clone_to_owned().unwrap());
    drop((queue, files, reader));

    let (state, mut files) = inherited.take::<String>().unwrap();
    writer.write_all(b"x").unwrap();
    let mut byte = [0];
    File::from(files.take(index).unwrap()).read_exact(&mut byte).unwrap();
    assert_eq!((state.as_str(), &byte), ("first", b"x"));
    assert_eq!(inherited.take::<String>().unwrap().0, "second");
    assert!(inherited.take::<String>().is_err());
}
