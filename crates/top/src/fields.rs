//! The fields of a job that both `stint job get` and the details view show.

use std::collections::BTreeMap;

use stint_client::Timestamp;
use stint_client::v0::{CapacityMap, Job, StringMap};

use crate::names::full_worker_name;
use crate::steps::step_reason;
use crate::text::{bytes, plain};

/// The value of a field. Each view formats times and maps in its own way.
#[derive(Debug)]
pub enum Field<'a> {
    /// Text without control characters. A view omits the field if the text is empty.
    Text(String),
    /// A time, if it is set.
    Time(Option<&'a Timestamp>),
    /// Capacity amounts, if they are set.
    Amounts(Option<&'a BTreeMap<String, i64>>),
    /// Parameters, each of which gets a row.
    Parameters(Option<&'a BTreeMap<String, String>>),
}

impl<'a> Field<'a> {
    /// Creates a field from untrusted text.
    pub fn text(text: &str) -> Self {
        Self::Text(plain(text))
    }

    /// Creates a field that is only shown if `is_shown`.
    pub fn text_if(is_shown: bool, text: &str) -> Self {
        Self::text(if is_shown { text } else { "" })
    }

    /// Creates a field from a capacity map.
    pub fn amounts(map: Option<&'a CapacityMap>) -> Self {
        Self::Amounts(map.map(|map| &map.entries))
    }

    /// Creates a field from parameters.
    pub fn parameters(map: Option<&'a StringMap>) -> Self {
        Self::Parameters(map.map(|map| &map.entries))
    }
}

/// Returns the name of the job's step, such as `load`, or `export[3]` for an item. It is empty for other jobs.
pub fn step_name(job: &Job) -> String {
    job.item.map_or_else(|| job.step.clone(), |item| format!("{}[{item}]", job.step))
}

/// Returns the job's status, followed by its percentage of progress while it is running, or by `(prefetched)`.
pub fn status_with_percent(job: &Job) -> String {
    if job.prefetched {
        return plain(&format!("{} (prefetched)", job.status));
    }
    let percent = job.progress.as_ref().and_then(|progress| progress.percent);
    let percent = percent.filter(|_| job.status == "running");
    plain(
        &percent.map_or_else(|| job.status.clone(), |percent| format!("{} {percent}%", job.status)),
    )
}

/// Formats the job's last progress report, such as `42% copying orders`.
fn progress(job: &Job) -> String {
    let Some(progress) = &job.progress else { return String::new() };
    let percent = progress.percent.map_or_default(|percent| format!("{percent}% "));
    format!("{percent}{}", progress.message).trim_end().to_owned()
}

/// Formats the CPU time, the peak memory and the I/O of the job's last attempt. Each is empty if it is unknown.
fn usage(job: &Job) -> [String; 3] {
    let Some(last) = job.attempts.last() else { return Default::default() };
    let io = last.read_bytes.zip(last.written_bytes);
    [
        last.cpu_seconds.map(|seconds| format!("{seconds:.3}s")),
        last.peak_memory_bytes.map(bytes),
        io.map(|(read, written)| format!("{} read, {} written", bytes(read), bytes(written))),
    ]
    .map(Option::unwrap_or_default)
}

/// Returns a job's fields with their labels, in the order of `stint job get`. The result is not included.
pub fn job_fields(job: &Job) -> Vec<(&'static str, Field<'_>)> {
    let children = job.children_left.zip(job.children_failed);
    let children = children.map(|(left, failed)| format!("{left} unfinished, {failed} failed"));
    let is_decided = job.approval.as_ref().is_some_and(|approval| !approval.decision.is_empty());
    let retries = format!("{} of {}", job.retries_left, job.retries_total);
    let [cpu_time, peak_memory, io] = usage(job);
    let pinned_worker = full_worker_name(&job.pinned_worker_host, &job.pinned_worker_id);
    vec![
        ("id", Field::text(&job.id)),
        ("retry of", Field::text_if(job.retry_from_id != job.id, &job.retry_from_id)),
        ("parent", Field::text(&job.parent_id)),
        ("run", Field::text(&job.run_id)),
        ("step", Field::text(&step_name(job))),
        ("action", Field::text(&job.action)),
        ("revision", Field::Text(job.revision.map_or_default(|it| it.to_string()))),
        ("status", Field::text(&job.status)),
        ("prefetched", Field::text_if(job.prefetched, "behind other jobs on its worker")),
        ("progress", Field::text(&progress(job))),
        ("ended because", Field::text(&job.end_reason)),
        ("end detail", Field::text(&job.end_detail)),
        ("error", Field::text(&job.error_line)),
        ("cause", Field::text(&job.cause)),
        ("dismissed", Field::text_if(job.dismissed, "yes")),
        ("retried by", Field::text(&job.retried_by_id)),
        ("latest try", Field::text_if(job.latest_id != job.retried_by_id, &job.latest_id)),
        ("waits because", Field::text(&job.wait_reason)),
        ("after", Field::text(&job.after.join(", "))),
        ("when", Field::text_if(job.when != "success", &job.when)),
        ("question", Field::text(job.approval.as_ref().map_or("", |approval| &approval.message))),
        ("decision", Field::text_if(is_decided, &step_reason(job))),
        ("children", Field::Text(children.unwrap_or_default())),
        ("worker", Field::Text(full_worker_name(&job.worker_host, &job.worker_id))),
        ("where", Field::text(&job.r#where)),
        ("prefer", Field::text(&job.prefer)),
        ("only on worker", Field::Text(pinned_worker)),
        ("scheduled", Field::Time(job.scheduled_at.as_ref())),
        ("updated", Field::Time(job.last_updated.as_ref())),
        ("retries left", Field::text_if(job.retries_total > 0, &retries)),
        ("capacity", Field::amounts(job.capacity_map.as_ref())),
        ("parameter", Field::parameters(job.parameters.as_ref())),
        ("deadline", Field::text(&job.deadline)),
        ("stop timeout", Field::text(&job.stop_timeout)),
        ("cpu time", Field::Text(cpu_time)),
        ("peak memory", Field::Text(peak_memory)),
        ("disk", Field::Text(io)),
        ("output lines", Field::Text(job.line_count.to_string())),
        ("schedule", Field::text(&job.cron_id)),
        ("tick", Field::Time(job.cron_tick.as_ref())),
        ("scheduled date", Field::text(&job.scheduled_date)),
        ("backfill", Field::text_if(job.backfill, "yes")),
        ("trial", Field::text_if(job.trial, "yes")),
        ("priority", Field::Text(job.priority.to_string())),
        ("unique key", Field::text(&job.unique_key)),
        ("unique until", Field::text(&job.unique_until)),
        ("submitted by", Field::text(&job.submitter)),
        ("submitted by", Field::text(&job.submitted_by_id)),
        ("traceparent", Field::text(&job.traceparent)),
        ("expires", Field::Time(job.expires_at.as_ref())),
    ]
}
