//! `stint notifier`.

use anyhow::bail;
use stint_client::LogRange;
use stint_console::args::Output;
use stint_console::args::notifier::Command;
use stint_console::connect::POLL_INTERVAL;
use stint_console::exit::Exit;
use tokio::time::{Instant, sleep};

use super::{Caller, job};
use crate::limits::NOTIFIER_TIMEOUT;
use crate::print::{self, plain};

pub(crate) async fn run(caller: &Caller, command: Command) -> anyhow::Result<Exit> {
    match command {
        Command::List => {
            caller.printer.notifiers(&caller.client.list_notifiers().await?)?;
            Ok(Exit::Done)
        }
        Command::Test { name } => Box::pin(test(caller, &name)).await,
    }
}

async fn test(caller: &Caller, name: &str) -> anyhow::Result<Exit> {
    check_can_send(caller, name).await?;
    let id = caller.client.test_notifier(name).await?.id;
    let job = job::wait(caller, &id).await?;
    let exit = Exit::of_job(&job);
    match caller.printer.0 {
        Output::Json => caller.printer.job(&job)?,
        Output::Table => {
            job::logs(caller, &id, LogRange::default()).await?;
            let how = if exit == Exit::Done { "was sent" } else { "was not sent" };
            print::line(&format!("notifier \"{name}\": the test message {how}"))?;
        }
    }
    Ok(exit)
}

/// Fails if no worker can send the message. A queued test message could surprise its recipients days later.
async fn check_can_send(caller: &Caller, name: &str) -> anyhow::Result<()> {
    let began = Instant::now();
    loop {
        let mut all = caller.client.list_notifiers().await?.into_iter();
        let Some(stuck) = all.find(|one| one.name == name && !one.problem.is_empty()) else {
            return Ok(());
        };
        if stuck.paused || began.elapsed() >= caller.wait_timeout.unwrap_or(NOTIFIER_TIMEOUT) {
            bail!("notifier \"{name}\" cannot send: {}", plain(&stuck.problem));
        }
        sleep(POLL_INTERVAL).await;
    }
}
