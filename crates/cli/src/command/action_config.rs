//! `stint action-config`.

use stint_console::args::action_config::Command;
use stint_console::args::job_options::parameters;
use stint_console::exit::Exit;

use super::Caller;
use crate::print::table;

pub(crate) async fn run(caller: &Caller, command: Command) -> anyhow::Result<Exit> {
    match command {
        Command::List => {
            let configs = caller.client.list_action_configs().await?;
            caller.printer.list(
                "actionConfigs",
                &configs,
                "no action configs",
                table::action_configs,
            )?;
        }
        Command::Get(one) => {
            let config = caller.client.get_action_config(&one.action).await?;
            caller.printer.show(&config, table::action_config)?;
        }
        Command::Put(args) => {
            let parameters = parameters(args.params)?;
            let config = caller.client.put_action_config(&args.action, parameters).await?;
            caller.printer.show(&config, table::action_config)?;
        }
        Command::Delete(one) => caller.client.delete_action_config(&one.action).await?,
    }
    Ok(Exit::Done)
}
