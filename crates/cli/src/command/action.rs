//! `stint action`.

use stint_console::args::action::Command;
use stint_console::exit::Exit;

use super::Caller;
use crate::print::table;

pub(crate) async fn run(caller: &Caller, command: Command) -> anyhow::Result<Exit> {
    match command {
        Command::List(filter) => {
            let mut actions = caller.client.list_actions().await?;
            actions.retain(|action| filter.matches(&action.tags, &action.set));
            caller.printer.actions(&actions)?;
            Ok(Exit::Done)
        }
        Command::Show { name } => {
            let mut action = caller.client.get_action(&name).await?;
            super::ids::name_workers(caller, action.workers.iter_mut().collect()).await;
            caller.printer.show(&action, table::action)?;
            Ok(Exit::Done)
        }
        Command::Stats(args) => {
            let stats = match &args.schedule {
                Some(schedule) => caller.client.cron_stats(&args.name, schedule).await?,
                None => caller.client.action_stats(&args.name).await?,
            };
            caller.printer.stats(&stats, args.by, args.limit)?;
            Ok(Exit::Done)
        }
        Command::Check(_) => unreachable!("handled without a cluster client"),
    }
}
