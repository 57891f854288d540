//! Garbage collection of unused images that this worker has pulled, and of its containers that the engine
//! failed to remove in time. Other images and containers are never touched.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use std::{fs, io};

use http::{Request, StatusCode};
use stint_core::LeaseId;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::api::{Api, Error, text};
use super::plan::owner;
use crate::limits::CLEANUP_INTERVAL;
use crate::run::Run;
use crate::run::result::ResultFile;

/// The garbage collector of one worker.
#[derive(Debug)]
pub(crate) struct Cleaner {
    /// A directory with one file per pulled image, named after the image ID and rewritten on each use.
    dir: PathBuf,
    /// The start time and the task of the last collection.
    last: Mutex<Option<(Instant, JoinSet<()>)>>,
}

impl Cleaner {
    pub(crate) fn new(data_dir: &Path) -> Self {
        Self { dir: data_dir.join("images"), last: Mutex::default() }
    }

    /// Records the use of an image in a file. `is_new` means that it was just pulled.
    pub(super) fn record_use(&self, id: &str, is_new: bool) {
        let name = id.trim_start_matches("sha256:");
        let file = self.dir.join(name);
        if is_id(name)
            && (is_new || file.exists())
            && let Err(error) = fs::create_dir_all(&self.dir).and_then(|()| fs::write(file, id))
        {
            tracing::warn!(id, %error, "cannot record the use of an image");
        }
    }

    /// Starts a collection in the background, unless one ran recently.
    pub(super) fn begin(&self, run: &Arc<Run>, api: &Api) {
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        if last.as_ref().is_some_and(|(at, _)| at.elapsed() < CLEANUP_INTERVAL) {
            return;
        }
        let (run, api) = (Arc::clone(run), api.clone());
        last.insert((Instant::now(), JoinSet::new())).1.spawn(async move {
            if let Err(error) = containers(&run, &api).await.and(images(&run, &api).await) {
                tracing::warn!(%error, "cannot remove old containers and images");
            }
        });
    }

    fn unused_for(&self, span: Duration) -> io::Result<Vec<String>> {
        let is_old = |entry: &fs::DirEntry| {
            let used = entry.metadata().and_then(|found| found.modified());
            used.is_ok_and(|used| used.elapsed().is_ok_and(|since| since > span))
        };
        let old = fs::read_dir(&self.dir)?.flatten().filter(is_old);
        Ok(old
            .filter_map(|entry| entry.file_name().into_string().ok())
            .filter(|id| is_id(id))
            .collect())
    }
}

async fn containers(run: &Arc<Run>, api: &Api) -> Result<(), Error> {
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

async fn images(run: &Arc<Run>, api: &Api) -> Result<(), Error> {
    let old =
        run.blocking(|run| run.context.cleaner.unused_for(run.context.containers.keep_images));
    for id in old.await.unwrap_or_default() {
        // Without `force`, the engine keeps an image that is in use or has a second tag.
        if remove(api, format!("/images/{id}")).await? {
            tracing::info!(id, "removed an unused image");
            run.blocking(move |run| fs::remove_file(run.context.cleaner.dir.join(id)).ok()).await;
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

/// Checks for a full image ID. Engines also accept a prefix, which could match any image.
fn is_id(name: &str) -> bool {
    name.len() == 64 && name.bytes().all(|byte| byte.is_ascii_hexdigit())
}
