//! Has the state machine and the codec of 0.4.0 write a checkpoint.

use std::ffi::OsStr;
use std::process::Command as Process;

use stint_codec::{decode_header, encode_command, stamp};
use stint_core::{Command, State, Timestamp};

/// Returns the state that `writer` stores after these entries. It takes them in hex, and prints each part of a checkpoint.
pub(super) fn state_after(writer: &OsStr, log: &[(Timestamp, Command)]) -> State {
    let entries = log.iter().map(|(at, command)| hex::encode(stamp(*at, &encode_command(command))));
    let output = Process::new(writer).args(entries).output().expect("the writer runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8(output.stdout).unwrap();
    let mut parts = text.lines().map(|line| hex::decode(line).unwrap());
    let mut restored = decode_header(&parts.next().expect("a header")).unwrap().0;
    for chunk in parts {
        restored.add(&chunk).unwrap();
    }
    restored.finish().unwrap()
}
