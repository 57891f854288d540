//! `stint status`.

use super::Caller;
use crate::exit::Exit;
use crate::print;

pub(crate) async fn run(caller: &Caller) -> anyhow::Result<Exit> {
    let found = caller.client.attention().await?;
    match caller.printer.attention(&found) {
        // A closed pipe, as with `head`, must not turn the exit code into a success.
        Ok(()) | Err(print::Error::Closed) => {}
        Err(error) => return Err(error.into()),
    }
    Ok(if found.items.is_empty() { Exit::Done } else { Exit::Failed })
}
