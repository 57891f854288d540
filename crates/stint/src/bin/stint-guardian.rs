//! The standalone guardian, which a worker starts for each run.
//!
//! `stint` itself acts as the guardian if this program is missing. This one is kept small because every
//! running job has one, so it uses nothing from the `stint` crate, not even its allocator.

fn main() -> std::process::ExitCode {
    stint_guardian::main()
}
