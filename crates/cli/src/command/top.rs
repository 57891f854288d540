//! `stint top`.

use std::sync::Arc;
use std::time::Duration;

use stint_console::args::{Global, Output, Top};
use stint_console::exit::Exit;
use stint_console::usage::Usage;
use stint_top::Options;

use super::{DEFAULT_TIMEOUT, client};
use crate::print;

/// Width of `--once` output, unless `COLUMNS` is set.
const DEFAULT_COLUMNS: u16 = 120;

pub(crate) async fn run(global: &Global, args: &Top) -> anyhow::Result<Exit> {
    if matches!(global.output, Output::Json) {
        let advice = "use `stint job list`, `worker list`, `queue list`, `cron list`, `cluster \
             status` or `cluster statistics` instead";
        return Err(Usage(format!("stint top does not support --output json; {advice}")).into());
    }
    let options = options(global)?;
    if args.once {
        let columns = std::env::var("COLUMNS").ok().and_then(|text| text.parse().ok());
        print::line(
            &stint_top::once(&options, columns.unwrap_or(DEFAULT_COLUMNS))
                .await
                .map_err(into_inner_error)?,
        )?;
    } else {
        stint_top::run(&options).await.map_err(into_inner_error)?;
    }
    Ok(Exit::Done)
}

fn options(global: &Global) -> Result<Options, Usage> {
    let (ca, token) = (global.ca.clone(), global.token()?);
    let has_timeout_flag = global.timeout.is_some();
    let connect = move |addresses: &[String], timeout: Duration| {
        let timeout =
            Some(timeout).filter(|timeout| has_timeout_flag || *timeout != DEFAULT_TIMEOUT);
        client(addresses, ca.as_deref(), token.as_deref(), timeout)
    };
    Ok(Options {
        addresses: global.address.clone(),
        connect: Arc::new(connect),
        timeout: global.timeout.unwrap_or(DEFAULT_TIMEOUT),
        // Per https://no-color.org, any non-empty value disables colours.
        has_colours: std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty()),
    })
}

/// Unwraps the error, so that the exit code and hint can be chosen by its concrete type.
fn into_inner_error(error: stint_top::Error) -> anyhow::Error {
    match error {
        stint_top::Error::Cluster(error) => error.into(),
        stint_top::Error::NoTerminal => Usage(error.to_string()).into(),
        stint_top::Error::Terminal(_) => error.into(),
    }
}
