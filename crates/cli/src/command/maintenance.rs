//! `stint maintenance`.

use anyhow::Context as _;
use stint_client::v0;
use stint_console::args::maintenance::{Command, Start};
use stint_console::exit::Exit;
use stint_core::{NewMaintenance, Span};
use stint_top::or_dash;
use tokio::time::{Instant, sleep};

use super::Caller;
use crate::limits::MAINTENANCE_POLL_INTERVAL;
use crate::print::table::at;
use crate::print::{self, counted, plain, table_of};

pub(crate) async fn run(caller: &Caller, command: Command) -> anyhow::Result<Exit> {
    match command {
        Command::Start(args) => return start(caller, *args).await,
        Command::List => {
            let all = caller.client.list_maintenance().await?;
            caller.printer.list("maintenance", &all, "no maintenance is in progress", table)?;
        }
        Command::End { id, dismiss: false } => caller.client.end_maintenance(&id).await?,
        Command::End { id, dismiss: true } => caller.client.dismiss_maintenance(&id).await?,
    }
    Ok(Exit::Done)
}

async fn start(caller: &Caller, args: Start) -> anyhow::Result<Exit> {
    let request = v0::StartMaintenanceRequest {
        actions: args.action,
        tags: args.tag,
        sets: args.set,
        uses: args.uses,
        all: args.all,
        duration: Span::from(args.duration).to_string(),
        reason: args.reason.unwrap_or_default(),
    };
    let started = caller.client.start_maintenance(request).await?;
    let until = at(started.until.as_ref());
    let count = counted(started.action_count, "action");
    caller.printer.done(&format!("holding {count} until {until}: {}", actions(&started)));
    caller.printer.show(&started, |it| it.id.clone())?;
    if args.wait {
        return wait(caller, started).await;
    }
    if started.running > 0 {
        caller.printer.done(&format!(
            "{} still running; see `stint maintenance list`",
            counted(started.running, "job")
        ));
    }
    Ok(Exit::Done)
}

/// Waits until none of the selected jobs is running.
async fn wait(caller: &Caller, mut current: v0::Maintenance) -> anyhow::Result<Exit> {
    let began = Instant::now();
    let mut reported = 0;
    while current.running > 0 {
        let jobs = counted(current.running, "running job");
        if caller.wait_timeout.is_some_and(|timeout| began.elapsed() >= timeout) {
            print::note(&format!("stint: timed out with {jobs}; the maintenance stays in force"));
            return Ok(Exit::TimedOut);
        }
        if std::mem::replace(&mut reported, current.running) != current.running {
            print::note(&format!("waiting for {jobs}"));
        }
        sleep(MAINTENANCE_POLL_INTERVAL).await;
        let found =
            caller.client.list_maintenance().await?.into_iter().find(|it| it.id == current.id);
        current = found.context("the maintenance ended before its running jobs did")?;
    }
    caller.printer.done("none of the selected jobs is running");
    Ok(Exit::Done)
}

fn table(all: &[v0::Maintenance]) -> String {
    let rows = all.iter().map(|one| {
        // The hold of a restore has a name that `maintenance end` accepts, and no planned end.
        let is_restore = one.id == NewMaintenance::RESTORE.to_string();
        [
            plain(if is_restore { "restore" } else { &one.id }),
            or_dash(&one.by),
            at(one.until.as_ref().filter(|_| !is_restore)),
            one.held.to_string(),
            one.running.to_string(),
            actions(one),
            plain(&one.reason),
        ]
    });
    table_of(&["id", "by", "until", "held", "running", "actions", "reason"], rows)
}

fn actions(maintenance: &v0::Maintenance) -> String {
    let names = or_dash(&maintenance.actions.join(", "));
    let listed = u64::try_from(maintenance.actions.len()).unwrap_or(u64::MAX);
    match maintenance.action_count.saturating_sub(listed) {
        0 => names,
        more => format!("{names} and {more} more"),
    }
}
