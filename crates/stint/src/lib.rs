//! The `stint` program: a replica (`serve`), a remote worker (`worker run`) and the command line client.
//!
//! This crate only selects the allocator and records the commit. Continue with `stint_host::main`.
#![deny(missing_docs)]

#[cfg(all(feature = "failpoints", not(debug_assertions)))]
compile_error!("the failpoints feature is only for tests and must not be in a release build");

use std::process::ExitCode;

use tikv_jemallocator::Jemalloc;

/// jemalloc returns freed pages to the system, so a long-running replica's memory follows current use instead
/// of its peak. A debug build needs it too: with glibc's allocator, a replica that was once low on memory keeps refusing
/// jobs. `allocator.c` sets the decay time and the number of arenas.
#[global_allocator]
static ALLOCATOR: Jemalloc = Jemalloc;

/// Runs the program with this process's arguments.
pub fn main() -> ExitCode {
    // A worker starts this program for every run, so handle that before parsing arguments.
    if let Some(code) = stint_guardian::role() {
        return code;
    }
    stint_host::main(env!("STINT_ORIGIN"))
}
