//! The part of `stint dev --apply` that calls the cluster.

pub(crate) mod jobs_file;
mod outcomes;

use std::convert::Infallible;
use std::path::Path;

use futures_util::future::LocalBoxFuture;
use stint_client::Client;
use stint_console::args::Output;

use crate::command::Caller;
use crate::print::Printer;

/// Keeps `path` applied and prints the outcomes of jobs. The future is boxed, so that its code is generated in this crate.
pub fn apply_and_follow<'a>(
    client: Client,
    path: &'a Path,
    page: &'a str,
) -> LocalBoxFuture<'a, anyhow::Result<Infallible>> {
    Box::pin(async move {
        let from = client.cluster_status().await?.applied_index + 1;
        let printer = Printer(Output::Table);
        let caller = Caller { client, printer, ca: None, token: None, wait_timeout: None };
        tokio::select! {
            never = Box::pin(jobs_file::keep_applied(&caller, path, page)) => Ok(never),
            failed = Box::pin(outcomes::follow(&caller.client, from)) => failed,
        }
    })
}
