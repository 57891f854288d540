//! Waits for the shutdown signal.

use tokio::sync::watch;

/// Returns once the flag is true or its sender is dropped.
pub(crate) async fn stopped(flag: &mut watch::Receiver<bool>) {
    // A dropped sender counts as a shutdown.
    let _gone = flag.wait_for(|is_stopping| *is_stopping).await.is_err();
}
