//! `stint status`.

use std::collections::BTreeSet;

use stint_client::v0;
use stint_console::args::Output;
use stint_console::exit::Exit;

use super::Caller;
use crate::print;

pub(crate) async fn run(caller: &Caller, is_strict: bool) -> anyhow::Result<Exit> {
    let mut found = caller.client.attention().await?;
    let workers = found.items.iter_mut().map(|item| &mut item.worker_id).collect();
    super::ids::name_workers(caller, workers).await;
    let runs = match caller.printer.0 {
        Output::Table => failed_runs(caller, &found.items).await,
        Output::Json => BTreeSet::new(),
    };
    // Waiting for a person or for room is the normal course of work, and must not fail a health check.
    let has_problem =
        found.items.iter().any(|item| !["approval", "waiting"].contains(&&*item.kind))
            || found.unresolved.as_ref().is_some_and(|work| work.total > 0)
            || is_strict && !found.forecasts.is_empty();
    let exit = if has_problem { Exit::Failed } else { Exit::Done };
    keep_exit(caller.printer.attention(&found, &runs), exit)
}

/// Returns a verdict whose report was printed. A closed pipe, as with `head`, must not turn it into a success.
pub(super) fn keep_exit(printed: Result<(), print::Error>, exit: Exit) -> anyhow::Result<Exit> {
    match printed {
        Ok(()) | Err(print::Error::Closed) => Ok(exit),
        Err(error) => Err(error.into()),
    }
}

/// Returns the IDs of the failed jobs that are runs of workflows. They only choose a hint, so an error ends the search.
async fn failed_runs(caller: &Caller, items: &[v0::AttentionItem]) -> BTreeSet<String> {
    let mut runs = BTreeSet::new();
    for item in items {
        if matches!(item.kind.as_str(), "failing" | "failed") && !item.job_id.is_empty() {
            let Ok(job) = caller.client.get_job(&item.job_id).await else { break };
            if job.role == "run" {
                runs.insert(job.id);
            }
        }
    }
    runs
}
