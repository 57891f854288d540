//! `stint check`.

mod wrapper;

use stint_client::v0;
use stint_console::args::Global;
use stint_console::args::check::Check;
use stint_console::exit::Exit;

use super::Caller;

pub(crate) async fn run(global: &Global, args: Check) -> anyhow::Result<Exit> {
    let Check { name, start, fail, exit_code, url, command } = args;
    if let (Some(name), Some((program, arguments))) = (&name, command.split_first()) {
        return wrapper::run(global, name, program, arguments).await;
    }
    let Caller { client, printer, .. } = Caller::new(global)?;
    match name {
        None => printer.checks(&client.list_checks().await?)?,
        Some(name) if url => printer.check_url(&client.create_check_url(&name).await?)?,
        Some(name) => {
            let event = start.then_some("start").or(fail.then_some("failure"));
            let report = v0::ReportCheckRequest {
                name,
                event: event.unwrap_or_default().to_owned(),
                exit_code: exit_code.map(u32::from),
                output: String::new(),
            };
            printer.reported(&client.report_check(report).await?)?;
        }
    }
    Ok(Exit::Done)
}
