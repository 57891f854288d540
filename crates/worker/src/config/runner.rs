//! The hook with which simulations and benchmarks replace processes.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io::{self, PipeWriter, Write as _};
use std::pin::Pin;

use stint_core::{Attempt, Job};

/// A simulated process, which resolves to its exit code. Dropping it kills it.
pub(crate) type Running = Pin<Box<dyn Future<Output = i32> + Send>>;

/// A factory of simulated runs.
pub trait Runner: Debug + Send + Sync {
    /// Starts a run.
    fn run(&self, job: &Job, attempt: &Attempt, output: RunOutput) -> Running;

    /// Receives the stored secrets of a run that is about to start, if its action names any.
    fn receive_secrets(&self, _job: &Job, _attempt: &Attempt, _values: BTreeMap<String, String>) {}

    /// Returns whether the machine is overloaded, so that all runs wait for a CPU.
    fn is_overloaded(&self) -> bool {
        false
    }
}

/// The standard output of a simulated run.
#[derive(Debug)]
pub struct RunOutput(pub(crate) PipeWriter);

impl RunOutput {
    /// Writes a line. It must fit into the pipe, because the reader cannot run while this blocks.
    pub fn line(&mut self, text: &str) -> io::Result<()> {
        writeln!(self.0, "{text}")
    }
}
