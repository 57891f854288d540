//! The async runtime of the short-lived subcommands.

use std::pin::Pin;

use anyhow::Context as _;
use tokio::runtime::Builder;

/// Runs a future to completion on a new single-threaded runtime.
pub fn block_on<T>(future: impl Future<Output = T>) -> anyhow::Result<T> {
    let mut output = None;
    let future: Pin<Box<dyn Future<Output = T> + '_>> = Box::pin(future);
    drive(Box::pin(async { output = Some(future.await) }))?;
    Ok(output.expect("the future has completed"))
}

/// Takes a trait object, so that tokio's schedulers are compiled once and not for every caller.
fn drive(future: Pin<Box<dyn Future<Output = ()> + '_>>) -> anyhow::Result<()> {
    let runtime = Builder::new_current_thread().enable_all().build();
    runtime.context("cannot start the async runtime")?.block_on(future);
    Ok(())
}
