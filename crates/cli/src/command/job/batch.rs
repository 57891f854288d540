//! `stint job submit --from`: validates the whole file, then submits it in batches.

use std::path::Path;

use prost::Message as _;
use stint_client::{DetailedError, Error, v0};
use stint_console::args::Output;
use stint_console::exit::Exit;
use stint_core::limits::BATCH_MAX;

use super::file::{self, WithLine};
use super::journal::Journal;
use crate::command::{Caller, JobParser};
use crate::limits::BATCH_BYTES_MAX;
use crate::print::{self, counted};

pub(super) async fn submit(
    caller: &Caller,
    from: &Path,
    defaults: &v0::SubmitJobRequest,
    parse: JobParser,
) -> anyhow::Result<Exit> {
    let mut all = file::read(from, defaults, parse)?;
    let first_batch = all.get(..batch_len(&all)).unwrap_or_default();
    let journal = Journal::open(from, first_batch, &defaults.idempotency_key)?;
    file::add_keys(&mut all, &journal.key);
    let mut remaining = all.into_iter();
    let total = remaining.len();
    let mut jobs = Vec::with_capacity(total);
    while remaining.len() > 0 {
        let count = batch_len(remaining.as_slice());
        let (lines, batch): (Vec<_>, _) = remaining.by_ref().take(count).unzip();
        let batch = v0::SubmitJobsRequest { jobs: batch, ..Default::default() };
        match caller.client.submit_jobs_detailed(batch).await {
            Ok(submitted) => jobs.extend(submitted),
            Err(error) => {
                let is_refused = matches!(error.error, Error::Refused { is_repetition: false, .. });
                if jobs.is_empty() && is_refused && !journal.is_continued {
                    journal.close()?;
                } else {
                    let (done, total, key) = (jobs.len(), counted(total, "job"), journal.key);
                    print::note(&format!(
                        "stopped after {done} of {total}; to submit the rest, repeat the command with --idempotency-key {key}"
                    ));
                }
                return Err(with_line(error, from, &lines).into());
            }
        }
        if remaining.len() > 0 {
            print::note(&format!("{} of {total} jobs", jobs.len()));
        }
    }
    journal.close()?;
    let summary = summary(&jobs);
    // Print only now, so that a reader that exits early, such as `head`, cannot abort the submission.
    let printed = match caller.printer.0 {
        Output::Table => {
            print::text(&jobs.iter().flat_map(|job| [job.id.as_str(), "\n"]).collect::<String>())
        }
        Output::Json => print::json(&v0::SubmitJobsResponse { jobs }),
    };
    print::note(&summary);
    printed?;
    Ok(Exit::Done)
}

/// Returns how many of the leading jobs fit in one request, and at least one.
fn batch_len(jobs: &[WithLine<v0::SubmitJobRequest>]) -> usize {
    let mut bytes = 0;
    let fitting = jobs.iter().take(BATCH_MAX).take_while(|(_, job)| {
        bytes += job.encoded_len();
        bytes <= BATCH_BYTES_MAX
    });
    fitting.count().max(1)
}

/// Replaces the batch index in the cluster's error with the job's line in the file.
fn with_line(detailed: DetailedError, from: &Path, lines: &[usize]) -> Error {
    let DetailedError { mut error, detail, .. } = detailed;
    if let Error::Refused { message, .. } = &mut error
        && let Some(index) = detail.get("jobIndex")
        && let Some(line) = index.parse().ok().and_then(|index: usize| lines.get(index))
    {
        let why = message.strip_prefix(&format!("jobs[{index}]")).unwrap_or(message);
        *message =
            format!("{}:{line}: {}", file::name(from), why.trim_start_matches(['.', ':', ' ']));
    }
    error
}

fn summary(jobs: &[v0::SubmittedJob]) -> String {
    let old = jobs.iter().filter(|job| job.existing).count();
    let new = format!("{} submitted", counted(jobs.len() - old, "job"));
    if old == 0 {
        return new;
    }
    // After a lost response, the retry finds the jobs that this same command has created.
    format!(
        "{new}, {old} already submitted by an earlier run or a retried request; none is missing"
    )
}

#[cfg(test)]
mod tests {
    use stint_client::Code;

    use super::*;

    #[test]
    fn a_refused_job_is_reported_with_its_line() {
        for (index, message, expected) in [
            (Some("1"), "jobs[1].deadline: too long", "jobs.jsonl:9: deadline: too long"),
            (Some("1"), "the second job is invalid", "jobs.jsonl:9: the second job is invalid"),
            (None, "too many jobs", "too many jobs"),
        ] {
            let mut detailed = DetailedError::from(Error::Refused {
                code: Code::InvalidParameters,
                message: message.to_owned(),
                endpoint: String::new(),
                is_repetition: false,
            });
            detailed.detail.extend(index.map(|index| ("jobIndex".to_owned(), index.to_owned())));
            assert_eq!(with_line(detailed, Path::new("jobs.jsonl"), &[4, 9]).to_string(), expected);
        }
    }
}
