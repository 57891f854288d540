//! Finds or pulls a run's image, and reports the progress in the job's output.

use std::collections::BTreeMap;
use std::sync::Arc;

use http::{Request, StatusCode};
use serde_json::Value;
use stint_core::{Line, Stream};
use stint_declare::{Container, OutputLimits, Pull};
use tokio::time::Instant;

use super::api::{Api, Error, number, text, with_timeout};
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

/// Ensures that the engine has the image, following the pull policy.
pub(super) async fn ensure_present(
    run: &Arc<RunInputs>,
    spec: &Container,
    plan: &Plan,
    progress: &mut Progress,
) -> Result<(), String> {
    let image = &spec.image;
    let before = find(&plan.api, image).await?;
    let id = match (spec.pull, &before) {
        (Pull::Missing | Pull::Never, Some(id)) => id.clone(),
        (Pull::Never, None) => {
            return Err(format!(
                "the engine has no image {image}: load the image, or remove pull = \"never\""
            ));
        }
        (Pull::Missing, None) | (Pull::Always, _) => {
            progress.write_note(&format!("pulling {image}")).await;
            let pull_error = |why: &str| format!("cannot pull {image}: {why}{}", hint(why));
            pull(plan, image, progress).await.map_err(|error| pull_error(&error.to_string()))?;
            let id = find(&plan.api, image)
                .await?
                .ok_or_else(|| pull_error("the engine aborted the pull"))?;
            progress.write_note(&format!("pulled {image}: {id}")).await;
            id
        }
    };
    let is_new = before.as_ref() != Some(&id);
    run.blocking(move |run| run.context.images.record_use(&id, is_new)).await;
    Ok(())
}

/// Returns the image's ID, if the engine has it.
async fn find(api: &Api, image: &str) -> Result<Option<String>, String> {
    match api.get(format!("/images/{image}/json")).await {
        Ok(found) => Ok(text(&found, "/Id").map(str::to_owned)),
        Err(Error::Refused(StatusCode::NOT_FOUND, _)) => Ok(None),
        Err(Error::Refused(_, why)) => Err(format!("the image {image}: {why}")),
        Err(error) => Err(error.to_string()),
    }
}

async fn pull(plan: &Plan, image: &str, progress: &mut Progress) -> Result<(), Error> {
    // Without a tag the engine would pull all of them.
    let has_tag = image.rsplit('/').next().is_some_and(|last| last.contains(':'));
    let tag = if has_tag { "" } else { ":latest" };
    let mut request = Request::post(format!("/images/create?fromImage={image}{tag}"));
    if let Some(credentials) = &plan.credentials {
        request = request.header("x-registry-auth", credentials);
    }
    let mut response = with_timeout(plan.api.open(request, String::new())).await?;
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
    } else if mentions(&["unauthorized", "denied", "no basic auth"]) {
        "; check the name of the image, and `credentials`"
    } else if mentions(&["not found", "manifest unknown"]) {
        "; check the name and the tag of the image"
    } else {
        ""
    }
}
