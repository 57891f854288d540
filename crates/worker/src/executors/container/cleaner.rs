//! Garbage collection of unused images that this worker has pulled, and of its containers that the engine
//! failed to remove in time. Other images and containers are never touched.

use std::sync::Arc;

use http::{Request, StatusCode};
use stint_core::LeaseId;

use super::api::{Api, Error, text};
use super::plan::owner;
use crate::run::RunInputs;
use crate::run::result::ResultFile;

/// Starts a collection in the background, unless one ran recently.
pub(super) fn start(run: &Arc<RunInputs>, api: &Api) {
    let (owned, api) = (Arc::clone(run), api.clone());
    run.context.images.collect_if_due(async move {
        if let Err(error) = containers(&owned, &api).await.and(images(&owned, &api).await) {
            tracing::warn!(%error, "cannot remove old containers and images");
        }
    });
}

async fn containers(run: &Arc<RunInputs>, api: &Api) -> Result<(), Error> {
    // {"label":["stint.owner=..."]}
    let filters = format!("%7B%22label%22:%5B%22stint.owner%3D{}%22%5D%7D", owner(run));
    let found = api.get(format!("/containers/json?all=1&filters={filters}")).await?;
    for container in found.as_array().into_iter().flatten() {
        let lease = text(container, "/Labels/stint.lease").and_then(|lease| lease.parse().ok());
        let Some((id, lease)) = text(container, "/Id").zip(lease.map(LeaseId)) else { continue };
        // The result file exists from before a container is created until its run has finished.
        if !run.blocking(move |run| ResultFile::exists(&run.context.records.dir, lease)).await {
            remove(api, format!("/containers/{id}?force=1&v=1")).await?;
        }
    }
    Ok(())
}

async fn images(run: &Arc<RunInputs>, api: &Api) -> Result<(), Error> {
    let old = run.blocking(|run| run.context.images.unused_for(run.context.containers.keep_images));
    for id in old.await.unwrap_or_default() {
        // Without `force`, the engine keeps an image that is in use or has a second tag.
        if remove(api, format!("/images/{id}")).await? {
            tracing::info!(id, "removed an unused image");
            run.blocking(move |run| run.context.images.forget(&id)).await;
        }
    }
    Ok(())
}

/// Deletes a container or image, and returns whether it is gone.
async fn remove(api: &Api, path: String) -> Result<bool, Error> {
    match api.call(Request::delete(path), String::new()).await {
        Ok(_) => Ok(true),
        Err(Error::Refused(status, _)) => Ok(status == StatusCode::NOT_FOUND),
        Err(error) => Err(error),
    }
}
