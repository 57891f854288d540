//! Finds or pulls a run's image, and reports the progress in the job's output.

use std::collections::BTreeMap;
use std::sync::Arc;

use http::{Request, StatusCode};
use serde_json::Value;
use stint_core::{Line, Stream};
use stint_declare::{Container, OutputLimits, Pull};
use tokio::time::Instant;

use super::api::{Api, Error, number, text, with_timeout};
use super::login;
use super::plan::Plan;
use crate::limits::PULL_PROGRESS_INTERVAL;
use crate::output::lines_of;
use crate::output::pump::{OutputSink, append_lines};
use crate::run::RunInputs;

/// Writes notes to a job's output before its container starts.
pub(super) struct Progress {
    pub(super) sink: OutputSink,
    pub(super) line_count: u64,
}

impl Progress {
    pub(super) async fn write_note(&mut self, text: &str) {
        let lines =
            lines_of(format!("{text}\n").as_bytes(), OutputLimits::default().line_bytes_max);
        let lines =
            lines.into_iter().take(1).map(|line| Line { stream: Stream::Note, ..line }).collect();
        // A lost lease can be ignored here: the run learns of it from its orders.
        if let Ok(Some(count)) = append_lines(self.sink.clone(), self.line_count, lines).await {
            self.line_count = count;
        }
    }
}

/// An image in the engine's cache.
#[derive(Clone)]
struct CachedImage {
    id: String,
    /// Its tags and digests.
    names: Vec<String>,
}

/// Ensures that the engine has the image and that the run's team may use it, following the pull policy.
pub(super) async fn ensure_present(
    run: &Arc<RunInputs>,
    spec: &Container,
    plan: &Plan,
    progress: &mut Progress,
) -> Result<(), String> {
    let image = &spec.image;
    let before = find(&plan.api, image).await?;
    let cached = before.clone();
    let is_usable =
        run.blocking(move |run| cached.is_some_and(|cached| try_use(run, &cached))).await;
    match spec.pull {
        Pull::Missing | Pull::Never if is_usable => Ok(()),
        Pull::Never if before.is_some() => Err(format!(
            "the image {image} was not pulled for this team: remove pull = \"never\", so that the registry can \
             check the team's access"
        )),
        Pull::Never => Err(format!(
            "the engine has no image {image}: load the image, or remove pull = \"never\""
        )),
        Pull::Missing | Pull::Always => {
            progress.write_note(&format!("pulling {image}")).await;
            let previous = before.map_or_default(|cached| cached.id);
            let id = pull_and_record(run, plan, image, previous, progress).await;
            let id = id.map_err(|why| format!("cannot pull {image}: {why}{}", hint(&why)))?;
            progress.write_note(&format!("pulled {image}: {id}")).await;
            Ok(())
        }
    }
}

/// Returns whether the run may use a cached image, and if so records the use. Reads the disk.
fn try_use(run: &RunInputs, CachedImage { id, names }: &CachedImage) -> bool {
    let images = &run.context.images;
    let is_allowed =
        !images.was_pulled(id, names) || run.team().is_none_or(|team| images.is_granted(id, team));
    if is_allowed {
        images.record_use(id, false);
    }
    is_allowed
}

/// Pulls an image whose name had the ID `previous`, records who may use it, and returns its ID.
async fn pull_and_record(
    run: &Arc<RunInputs>,
    plan: &Plan,
    image: &str,
    previous: String,
    progress: &mut Progress,
) -> Result<String, String> {
    let login = login_for(run, plan, image, progress).await;
    let is_public = login.is_none();
    if !is_public {
        let (name, previous) = (image.to_owned(), previous.clone());
        let begun = run.blocking(move |run| {
            run.context.images.begin_pull(&name, &run.job.spec.action, &previous)
        });
        begun
            .await
            .map_err(|error| format!("cannot write to the worker's data directory: {error}"))?;
    }
    let pulled = match pull(&plan.api, image, login, progress).await {
        Ok(()) => Ok(find(&plan.api, image).await?.ok_or("the engine aborted the pull")?.id),
        Err(error @ Error::Refused(..)) => Err(error.to_string()),
        // The engine may still finish the pull, so its record stays.
        Err(error) => return Err(error.to_string()),
    };
    let name = image.to_owned();
    let record = move |run: &RunInputs| {
        let images = &run.context.images;
        if let Ok(id) = &pulled {
            images.record_use(id, *id != previous);
            if is_public || run.team().is_some() {
                images.grant(id, run.team().filter(|_| !is_public));
            }
        }
        images.end_pull(&name, &run.job.spec.action);
        pulled
    };
    run.blocking(record).await
}

/// Returns the action's own login, or else the host's if the run may use that.
async fn login_for(
    run: &RunInputs,
    plan: &Plan,
    image: &str,
    progress: &mut Progress,
) -> Option<String> {
    if plan.credentials.is_some() || !run.context.containers.lends_credentials(run.team(), image) {
        return plan.credentials.clone();
    }
    match Box::pin(login::from_host(image)).await {
        Ok(login) => login,
        // The image may be public.
        Err(why) => {
            progress.write_note(&format!("pulling without the host's credentials: {why}")).await;
            None
        }
    }
}

async fn find(api: &Api, image: &str) -> Result<Option<CachedImage>, String> {
    match api.get(format!("/images/{image}/json")).await {
        Ok(found) => {
            let lists =
                ["RepoTags", "RepoDigests"].iter().filter_map(|key| found.get(key)?.as_array());
            let names = lists.flatten().filter_map(Value::as_str).map(str::to_owned).collect();
            Ok(text(&found, "/Id").map(|id| CachedImage { id: id.to_owned(), names }))
        }
        Err(Error::Refused(StatusCode::NOT_FOUND, _)) => Ok(None),
        Err(Error::Refused(_, why)) => Err(format!("the image {image}: {why}")),
        Err(error) => Err(error.to_string()),
    }
}

async fn pull(
    api: &Api,
    image: &str,
    login: Option<String>,
    progress: &mut Progress,
) -> Result<(), Error> {
    // Without a tag the engine would pull all of them.
    let has_tag = image.rsplit('/').next().is_some_and(|last| last.contains(':'));
    let tag = if has_tag { "" } else { ":latest" };
    let mut request = Request::post(format!("/images/create?fromImage={image}{tag}"));
    if let Some(login) = login {
        request = request.header("x-registry-auth", login);
    }
    let mut response = with_timeout(api.open(request, String::new())).await?;
    let (mut bytes, mut layers, mut report_at) = (Vec::new(), Layers::default(), Instant::now());
    while with_timeout(response.read(&mut bytes)).await? {
        let complete_bytes = bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
        for line in bytes.drain(..complete_bytes).as_slice().split(|byte| *byte == b'\n') {
            let json: Value = serde_json::from_slice(line).unwrap_or_default();
            if let Some(why) = text(&json, "/errorDetail/message").or(text(&json, "/error")) {
                return Err(Error::Refused(StatusCode::OK, why.to_owned()));
            }
            layers.update(&json);
        }
        if !layers.0.is_empty() && report_at <= Instant::now() {
            progress.write_note(&format!("pulling {image}: {}", layers.summary())).await;
            report_at = Instant::now() + PULL_PROGRESS_INTERVAL;
        }
    }
    Ok(())
}

/// The downloaded bytes of each layer, and whether it is complete.
#[derive(Default)]
struct Layers(BTreeMap<String, (u64, bool)>);

impl Layers {
    fn update(&mut self, json: &Value) {
        let is_done = match text(json, "/status") {
            Some("Pulling fs layer" | "Downloading") => false,
            Some("Download complete" | "Already exists") => true,
            Some(_) | None => return,
        };
        let layer = self.0.entry(text(json, "/id").unwrap_or_default().to_owned()).or_default();
        *layer = (number(json, "/progressDetail/current").unwrap_or(layer.0), is_done);
    }

    fn summary(&self) -> String {
        let done = self.0.values().filter(|(_, is_done)| *is_done).count();
        let bytes = self.0.values().fold(0_u64, |sum, (bytes, _)| sum.saturating_add(*bytes));
        format!("{done} of {} layers downloaded, {} MiB", self.0.len(), bytes >> 20)
    }
}

/// Returns a hint for a common error of engines and registries.
fn hint(why: &str) -> &'static str {
    let mentions = |words: &[&str]| words.iter().any(|word| why.contains(word));
    if mentions(&["no space left"]) {
        "; free up space on the engine's disk, or shorten worker.containers.keep_images"
    } else if mentions(&["x509:"]) {
        "; the engine verifies the registry, so add its certificate to the engine's certs.d directory"
    } else if mentions(&["unauthorized", "denied", "no basic auth"]) {
        "; check the name of the image, and `credentials` or the worker's host_credentials and team_images"
    } else if mentions(&["not found", "manifest unknown"]) {
        "; check the name and the tag of the image"
    } else {
        ""
    }
}
