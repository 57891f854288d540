//! `stint watch`.

use stint_client::WatchRange;
use stint_console::args::Watch;
use stint_console::exit::Exit;
use stint_console::print::until_closed;

use super::Caller;
use super::ids::NameCache;

/// Prints events until the process is interrupted or its output is closed.
pub(crate) async fn run(caller: &Caller, args: Watch) -> anyhow::Result<Exit> {
    until_closed(Box::pin(print_events(caller, args))).await
}

async fn print_events(caller: &Caller, Watch { from, kinds }: Watch) -> anyhow::Result<Exit> {
    let mut watch = caller.client.watch(WatchRange { from, kinds }).with_all_crons();
    let mut names = NameCache::default();
    loop {
        let mut event = watch.next().await?;
        if let Some(job) = &mut event.job {
            names.replace(caller, &mut job.worker_id, &job.worker_host).await;
        }
        if let Some(worker) = &event.worker {
            names.replace(caller, &mut event.name, stint_top::worker_host(worker)).await;
        }
        if let Some(tick) = &mut event.tick {
            names.replace(caller, &mut tick.worker_id, "").await;
        }
        caller.printer.event(&event)?;
    }
}
