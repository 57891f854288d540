//! `stint audit`.

use stint_client::v0::ListAuditRequest;
use stint_console::args::audit::Audit;
use stint_console::exit::Exit;

use super::Caller;
use crate::print::table;

pub(crate) async fn run(caller: &Caller, args: Audit) -> anyhow::Result<Exit> {
    let Audit { user, since, start, limit } = args;
    let wanted = ListAuditRequest { start, limit: Some(limit), user, since, after: String::new() };
    let records = caller.client.list_audit(wanted).await?;
    caller.printer.list("records", &records, "no changes", table::audit)?;
    Ok(Exit::Done)
}
