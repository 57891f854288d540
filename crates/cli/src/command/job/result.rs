//! `stint job result`.

use std::fs::{self, File};
use std::io::{self, IsTerminal as _, Read as _, Seek as _, Take};

use anyhow::{Context as _, ensure};
use digest_io::IoWrapper;
use serde_json::json;
use sha2::{Digest as _, Sha256};
use stint_client::{is_over, v0};
use stint_console::args::Output;
use stint_console::exit::Exit;

use super::{progress, wait};
use crate::command::{Caller, ids};
use crate::print::{self, plain};

pub(super) async fn run(caller: &Caller, id: &str, waits: bool) -> anyhow::Result<Exit> {
    let id = ids::job(caller, id).await?;
    let job = if waits { wait(caller, &id).await? } else { caller.client.latest_try(&id).await? };
    if !waits && !is_over(&job) {
        print::note(&format!("{}; use --wait to wait for the result", progress(&job)));
        return Ok(Exit::TimedOut);
    }
    let exit = Exit::of_job(&job);
    if caller.printer.0 == Output::Json {
        let v0::Job { id, status, result, result_reference: file, .. } = job;
        print::json(
            &json!({"id": id, "status": status, "result": result, "resultReference": file}),
        )?;
    } else if exit == Exit::Done {
        print_success(&job)?;
    } else {
        if !waits {
            print::note(&progress(&job));
        }
        print_failure(&job);
    }
    Ok(exit)
}

fn print_success(job: &v0::Job) -> anyhow::Result<()> {
    match (&job.result, &job.result_reference) {
        (Some(text), _) if io::stdout().is_terminal() && !text.ends_with('\n') => {
            print::line(text)?;
        }
        (Some(text), _) => print::text(text)?,
        (None, Some(file)) => {
            let not_readable =
                || format!("{}, and cannot be read here", describe_location(job, file));
            print::raw(open_verified(file).with_context(not_readable)?)?;
        }
        (None, None) => print::note(&format!("job {} has no result", job.id)),
    }
    Ok(())
}

/// Prints a failed job's result to standard error, so that scripts do not mistake a traceback for the result.
fn print_failure(job: &v0::Job) {
    if let Some(reason) = &job.result {
        print::note(reason.trim_end());
    }
    if let Some(file) = &job.result_reference {
        print::note(&describe_location(job, file));
    }
}

fn describe_location(job: &v0::Job, file: &v0::ResultReference) -> String {
    let (bytes, location) = (file.bytes, plain(&file.location));
    format!(
        "job {}: the result ({bytes} bytes) is stored in {location} on worker {}",
        job.id,
        stint_top::full_worker_name(&job.worker_host, &job.worker_id)
    )
}

/// Opens the result file if this machine has it. The path comes from a worker, so its checksum must match.
fn open_verified(reference: &v0::ResultReference) -> anyhow::Result<Take<File>> {
    let found = fs::metadata(&reference.location)?;
    ensure!(
        found.is_file() && found.len() == reference.bytes,
        "the local file has a different size"
    );
    let (mut file, mut hash) = (File::open(&reference.location)?, IoWrapper(Sha256::new()));
    io::copy(&mut (&file).take(reference.bytes), &mut hash)?;
    ensure!(
        hex::encode(hash.0.finalize()) == reference.sha256,
        "the local file has a different checksum"
    );
    file.rewind()?;
    Ok(file.take(reference.bytes))
}
