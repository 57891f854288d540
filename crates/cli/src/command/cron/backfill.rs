//! `stint cron backfill`.

use anyhow::{Context as _, bail};
use stint_client::{OneCron, v0};
use stint_console::args::cron::Backfill;
use stint_console::exit::Exit;

use crate::command::Caller;
use crate::limits::BACKFILL_POLL_INTERVAL;
use crate::print;

/// Starts, cancels or shows a backfill, and waits for it if asked to.
pub(super) async fn run(caller: &Caller, args: Backfill) -> anyhow::Result<Exit> {
    let Backfill { one, from, to, rerun, max_running, dry_run, holes, dismiss, cancel, wait } =
        args;
    let action = one.action.clone();
    let cron = super::cron_of(caller, one);
    let mut backfill = if let Some((from, to)) = from.zip(to) {
        let rerun = rerun.unwrap_or_default();
        let request = v0::StartBackfillRequest {
            from,
            to,
            rerun,
            max_running,
            dry_run,
            dismiss,
            holes,
            ..Default::default()
        };
        let plan = cron.start_backfill(request).await?;
        if dismiss {
            caller.printer.done("the holes on these days are no longer listed");
            return Ok(Exit::Done);
        }
        for warning in &plan.warnings {
            print::note(&format!("warning: {}", print::plain(warning)));
        }
        let Some(backfill) = plan.backfill else {
            caller.printer.backfill_plan(&plan, &cron.get().await?.time_zone)?;
            return Ok(Exit::Done);
        };
        backfill
    } else if cancel {
        cron.cancel_backfill().await?
    } else {
        cron.get()
            .await?
            .backfill
            .context("the schedule has no backfill; start one with --from and --to")?
    };
    let mut exit = Exit::Done;
    if wait {
        let finished = poll(caller, &cron, &mut backfill);
        exit = match caller.wait_timeout {
            Some(timeout) => {
                tokio::time::timeout(timeout, finished).await.unwrap_or(Ok(Exit::TimedOut))?
            }
            None => finished.await?,
        };
    }
    caller.printer.show(&backfill, print::backfill_progress)?;
    if cancel && backfill.status != "canceled" {
        caller.printer.done("the backfill had already ended");
    }
    if backfill.failed > 0 {
        caller.printer.done(&format!(
            "`stint job list --action {} --failed` lists the failed jobs",
            print::shell_word(&action)
        ));
    }
    if backfill.failed > 0 || backfill.skipped > 0 && backfill.rerun == "none" {
        caller.printer.done(
            "ticks that already have a job run again only with --rerun failed or --rerun all",
        );
    }
    Ok(exit)
}

/// Polls `backfill` and reports its progress, until the backfill and all of its jobs have finished.
async fn poll(
    caller: &Caller,
    cron: &OneCron,
    backfill: &mut v0::Backfill,
) -> anyhow::Result<Exit> {
    let mut reported = String::new();
    while backfill.status == "running" || !backfill.job_ids.is_empty() {
        let progress = print::backfill_progress(backfill);
        if progress != reported {
            caller.printer.done(&progress);
            reported = progress;
        }
        tokio::time::sleep(BACKFILL_POLL_INTERVAL).await;
        match cron.get().await?.backfill {
            Some(current) if current.id == backfill.id => *backfill = current,
            Some(_) | None => {
                bail!("the backfill has ended, and was replaced before its outcome could be read")
            }
        }
    }
    Ok(if backfill.status == "stopped" || backfill.failed > 0 {
        Exit::Failed
    } else if backfill.status == "canceled" || backfill.canceled > 0 {
        Exit::Canceled
    } else {
        Exit::Done
    })
}
