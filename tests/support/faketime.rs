//! Gives a process a wall clock that follows the offset in a file. Needs libfaketime.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use super::Cluster;

/// Paths of libfaketime on Debian and other distributions.
const FAKETIME: &[&str] = &[
    "/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1",
    "/usr/lib/aarch64-linux-gnu/faketime/libfaketimeMT.so.1",
    "/usr/lib/faketime/libfaketimeMT.so.1",
    "/usr/lib64/faketime/libfaketimeMT.so.1",
];

/// Returns the arguments of `env` that make a program use the clock in this file.
pub(crate) fn variables(clock: &Path) -> [String; 5] {
    let library = FAKETIME.iter().find(|file| Path::new(file).exists());
    let library = library.expect("libfaketime is missing (Debian: apt install libfaketime)");
    [
        format!("LD_PRELOAD={library}"),
        format!("FAKETIME_TIMESTAMP_FILE={}", clock.display()),
        "FAKETIME_NO_CACHE=1".to_owned(),
        "FAKETIME_DONT_FAKE_MONOTONIC=1".to_owned(),
        // Otherwise a wait on the monotonic clock ends at once, and the threads of jemalloc spin.
        "FAKETIME_FORCE_MONOTONIC_FIX=0".to_owned(),
    ]
}

/// Makes a cluster's replicas share one clock from their next start, and returns its file.
pub(crate) fn install(cluster: &mut Cluster) -> PathBuf {
    let clock = cluster.dir().join("clock");
    let program = cluster.dir().join("shifted");
    let variables = variables(&clock).join(" ");
    let stint = cluster.replicas[0].program.display();
    fs::write(&program, format!("#!/bin/sh\nexec env {variables} {stint} \"$@\"\n"))
        .expect("I/O error");
    fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).expect("I/O error");
    cluster.replicas.iter_mut().for_each(|replica| replica.program.clone_from(&program));
    clock
}

/// Sets a clock to this offset from the real time.
pub(crate) fn set(clock: &Path, offset_seconds: i64) {
    let new = clock.with_extension("new");
    fs::write(&new, format!("{offset_seconds:+}\n")).expect("I/O error");
    fs::rename(&new, clock).expect("I/O error");
}
