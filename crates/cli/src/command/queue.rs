//! `stint queue`.

use stint_client::{Code, Error};
use stint_console::args::queue::Command;
use stint_console::exit::Exit;

use super::Caller;
use crate::print::{note, plain, shell_word};

pub(crate) async fn run(caller: &Caller, command: Command) -> anyhow::Result<Exit> {
    match command {
        Command::List { action: Some(action) } => {
            let queue = caller.client.queue(&action).await?.ok_or_else(|| Error::Refused {
                code: Code::NoSuchAction,
                message: format!("action {action:?}: no such action or queue"),
                endpoint: String::new(),
                is_repetition: false,
            })?;
            caller.printer.queues(&[queue])?;
        }
        Command::List { action: None } => {
            let queues = caller.client.list_queues().await?;
            caller.printer.queues(&queues)?;
        }
        Command::Pause { action, reason } => {
            let steps = caller.client.pause_queue(&action, &reason).await?.continuing_steps;
            if !steps.is_empty() {
                note(&format!(
                    "runs that have started will still start these steps: {}",
                    plain(&steps.join(", "))
                ));
                note(&format!(
                    "hold them with: stint maintenance start --action {} --for 1h",
                    shell_word(&action)
                ));
            }
        }
        Command::Resume { action } => {
            caller.client.resume_queue(&action).await?;
        }
    }
    Ok(Exit::Done)
}
