//! `stint cluster drill`, and the parts that `stint dev --drill` shares with it.

use std::fs::{self, File};
use std::path::Path;

use anyhow::{Context as _, anyhow, bail};
use stint_console::args::{Global, cluster};
use stint_console::exit::Exit;
use stint_console::shutdown::Signals;
use stint_drill::{Drill, Error, Options, Report, Target, Verdict};

use super::Caller;
use crate::print::{self, Printer};

pub(crate) async fn run(
    global: &Global,
    caller: &Caller,
    args: cluster::Drill,
) -> anyhow::Result<Exit> {
    let cluster::Drill {
        length,
        report: page,
        selector,
        concurrency,
        job_time,
        settle,
        max_outage,
        max_errors,
        listen,
        advertise,
    } = args;
    check_writable(page.as_deref())?;
    let target = Target {
        client: caller.client.clone(),
        addresses: global.address.clone(),
        ca: caller.ca.clone(),
        token: caller.token.clone(),
    };
    let options = Options {
        length,
        job_time,
        settle,
        max_outage,
        max_errors,
        announces_faults: false,
        selector,
        shares_processes: concurrency,
        listen,
        advertise,
        note: print::note,
    };
    let drill = Drill::new(target, options).await.map_err(with_exit_code)?;
    let mut signals = Signals::listen()?;
    let faults = async {
        let length = stint_text::in_two_units(length);
        print::note(&format!(
            "the drill is running for {length}: cause a fault now; Ctrl-C ends it early"
        ));
        std::future::pending::<()>().await;
    };
    let report = drill.run(faults, async || _ = signals.next().await).await;
    let cleaned = tokio::select! {
        cleaned = drill.clean_up() => cleaned.map_err(anyhow::Error::from),
        signal = signals.next() => Err(anyhow!("interrupted by {signal}")),
    };
    if let Err(error) = &cleaned {
        let action = drill.action();
        print::note(&format!(
            "cannot remove the canaries: {error}\nto remove them, run:\n  \
             echo 'set = \"{action}\"' | stint apply --prune -\n  stint job delete --action {action}"
        ));
    }
    let exit = show(&report.map_err(with_exit_code)?, caller.printer, page.as_deref())?;
    Ok(if cleaned.is_ok() { exit } else { Exit::Failed })
}

/// Fails before the drill instead of after it. An existing report stays until the new one is ready.
pub fn check_writable(page: Option<&Path>) -> anyhow::Result<()> {
    let Some(page) = page else { return Ok(()) };
    let checked = match File::create_new(page) {
        Ok(_) => fs::remove_file(page),
        Err(_) if page.exists() => File::options().append(true).open(page).map(drop),
        Err(error) => Err(error),
    };
    checked.with_context(|| format!("cannot write {}", page.display()))
}

/// Prints the report, writes it to `page`, and returns the exit code for its verdict.
pub fn show(report: &Report, printer: Printer, page: Option<&Path>) -> anyhow::Result<Exit> {
    let shown = printer.show(report, |report| report.text(print::table_of, print::table_of));
    if let Some(page) = page {
        fs::write(page, report.html())
            .with_context(|| format!("cannot write {}", page.display()))?;
    }
    // As an error, a closed pipe would exit with 0 whatever the verdict.
    if let Err(error) = shown
        && !matches!(error, print::Error::Closed)
    {
        bail!(error);
    }
    Ok(if report.verdict == Verdict::Passed { Exit::Done } else { Exit::Failed })
}

/// Unwraps the errors that have their own exit code and advice.
fn with_exit_code(error: Error) -> anyhow::Error {
    match error {
        Error::Client(error) => error.into(),
        Error::Tls(error) => error.into(),
        Error::Listen(_) | Error::NotReady(_) => error.into(),
    }
}
