//! Restores the applied state from disk at startup.

use std::sync::Arc;

use stint_storage::Store;

use crate::apply::applied::Applied;
use crate::apply::observer::ApplyObserver;
use crate::blocking::blocking;
use crate::error::Error;
use crate::failure::Failure;
use crate::memory::Memory;

/// Loads the last checkpoint on a blocking thread.
pub(crate) async fn restored(
    store: Arc<Store>,
    failure: Failure,
    memory: Memory,
    observer: Option<Arc<dyn ApplyObserver>>,
) -> Result<Applied, Error> {
    let result = blocking(move || Applied::restore(store, failure, memory, observer));
    result.await.map_err(Error::failed)?.map_err(|error| {
        let source = error.get_ref().and_then(|source| source.downcast_ref());
        source.map_or_else(
            || Error::failed(&error),
            |source: &stint_storage::Error| Error::Storage(source.clone()),
        )
    })
}
