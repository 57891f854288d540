//! `stint worker`.

mod invite;

use stint_client::{Error, v0};
use stint_console::args::job_options::amounts;
use stint_console::args::worker::{Call, List};
use stint_console::connect::POLL_INTERVAL;
use stint_console::exit::Exit;
use stint_top::NamedWorker;
use tokio::time::Instant;

use super::{Caller, ids};
use crate::print;

pub(crate) async fn run(caller: &Caller, command: Call) -> anyhow::Result<Exit> {
    match command {
        Call::List(List { selector, status, limit, after }) => {
            let request = v0::ListWorkersRequest {
                after: ids::worker(&after.unwrap_or_default()),
                r#where: selector.unwrap_or_default(),
                limit,
                status: status.unwrap_or_default(),
                id: String::new(),
            };
            caller.printer.workers(&caller.client.workers_where(request).await?)?;
        }
        Call::Invite(args) => return invite::run(caller, args).await,
        Call::Revoke { id } => {
            let worker = ids::named_worker(caller, &id).await?;
            caller.client.revoke_worker(&worker.id).await?;
            caller.printer.done(&format!("revoked worker {worker}"));
        }
        Call::Readmit => {
            caller.client.readmit_workers().await?;
            caller.printer.done(
                "readmitted the remote workers; those that know a current replica address reconnect \
                 within 10 s, and the others need `stint cluster readdress` on their hosts",
            );
        }
        Call::ConfirmOff { id } => {
            let worker = ids::named_worker(caller, &id).await?;
            caller.client.confirm_worker_off(&worker.id).await?;
            caller.printer.done(&format!("released the disconnected runs of worker {worker}"));
        }
        Call::Capacity { id, capacity, none } if capacity.is_empty() && !none => {
            let id = ids::named_worker(caller, &id).await?.id;
            caller.printer.show(&find(caller, &id).await?, print::table::capacity)?;
        }
        Call::Capacity { id, capacity, .. } => {
            let capacity = amounts(&capacity)?;
            let id = ids::named_worker(caller, &id).await?.id;
            caller.client.set_worker_capacity(&id, capacity).await?;
        }
        Call::Drain { id, limit, wait } => {
            let worker = ids::named_worker(caller, &id).await?;
            caller.client.drain_worker(&worker.id, &limit.unwrap_or_default()).await?;
            if wait {
                return wait_until_idle(caller, &worker).await;
            }
            if let Ok(Some(found)) = get(caller, &worker.id).await
                && !found.workspace_runs.is_empty()
            {
                print::note(&format!("worker {worker} is still {}", remaining_work(&found)));
            }
        }
        Call::Resume { id } => {
            caller.client.resume_worker(&ids::named_worker(caller, &id).await?.id).await?;
        }
    }
    Ok(Exit::Done)
}

/// Gets one worker, if it exists. The filter also matches host names.
async fn get(caller: &Caller, id: &str) -> Result<Option<v0::Worker>, Error> {
    let request = v0::ListWorkersRequest { id: id.to_owned(), ..Default::default() };
    Ok(caller
        .client
        .workers_where(request)
        .await?
        .workers
        .into_iter()
        .find(|worker| worker.id == id))
}

async fn find(caller: &Caller, id: &str) -> Result<v0::Worker, Error> {
    get(caller, id).await?.ok_or_else(|| ids::no_such_worker(id))
}

/// Waits until a worker is gone, or has no jobs and no workspace in use.
async fn wait_until_idle(caller: &Caller, worker: &NamedWorker) -> anyhow::Result<Exit> {
    let started = Instant::now();
    let mut last_reported = String::new();
    loop {
        let found = get(caller, &worker.id).await?.unwrap_or_default();
        if found.running == 0 && found.workspace_runs.is_empty() {
            return Ok(Exit::Done);
        }
        let status = remaining_work(&found);
        if found.running == 0 && found.blocks_workspace_runs {
            print::note(&format!(
                "worker {worker} runs no more jobs, but is still {status}; the remaining steps wait until it is \
                 running and resumed, and fail if it is removed"
            ));
            return Ok(Exit::TimedOut);
        }
        let waited = started.elapsed();
        if caller.wait_timeout.is_some_and(|wait_timeout| waited >= wait_timeout) {
            return Err(Error::StillWaiting { id: worker.id.clone(), status, waited }.into());
        }
        if status != last_reported {
            print::note(&format!("worker {worker} is still {status}"));
            last_reported = status;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Removes a replica. The first attempt drains its worker, and is refused for as long as that has work.
pub(super) async fn remove_replica(caller: &Caller, id: &str) -> anyhow::Result<()> {
    let started = Instant::now();
    let (mut last_reported, mut was_idle) = (String::new(), false);
    loop {
        let error = match caller.client.remove_replica(id).await {
            Err(error) if error.code() == Some(&stint_client::Code::Conflict) => error,
            outcome => return Ok(outcome?),
        };
        let found = get(caller, id).await?.unwrap_or_default();
        let status = remaining_work(&found);
        let is_idle = status.is_empty() || found.status != "running";
        // The last job may have finished since the refusal. A second refusal has another cause.
        if !found.draining || is_idle && was_idle {
            return Err(error.into());
        }
        was_idle = is_idle;
        let waited = started.elapsed();
        if caller.wait_timeout.is_some_and(|wait_timeout| waited >= wait_timeout) {
            return Err(Error::StillWaiting { id: id.to_owned(), status, waited }.into());
        }
        if !is_idle && status != last_reported {
            print::note(&format!("replica {id} is still {status}; --force does not wait"));
            last_reported = status;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Describes the work of a draining worker, as the end of "the worker is still".
fn remaining_work(worker: &v0::Worker) -> String {
    let mut parts = Vec::new();
    if worker.running > 0 {
        parts.push(format!("running {}", print::counted(worker.running, "job")));
    }
    match worker.workspace_runs.as_slice() {
        [] => {}
        [run] => parts.push(format!("holding the workspace of run {run}")),
        runs => parts.push(format!("holding the workspaces of runs {}", runs.join(", "))),
    }
    parts.join(" and ")
}
