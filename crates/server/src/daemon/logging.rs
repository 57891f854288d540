//! Sets up logging to standard error.

use std::io::{self, IsTerminal as _, stderr};
use std::sync::Arc;

use anyhow::Context as _;
use stint_gateway::ProcessInfo;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, fmt};

use crate::config::{Log, LogFormat};

/// The directive that quiets Openraft, which logs every election step and failed call. stint logs the
/// important ones itself. A filter that names `openraft` overrides this.
const OPENRAFT_FILTER: &str = "openraft=error";

/// The context of a fatal error that is already in the log, and must not be printed as well.
#[derive(Debug, derive_more::Display)]
pub struct AlreadyLogged;

/// Builds the log filter.
pub fn filter(log: &Log) -> anyhow::Result<EnvFilter> {
    let level = format!("{OPENRAFT_FILTER},{}", log.level);
    EnvFilter::builder().parse(level).context("log.level is not a valid filter")
}

/// Starts logging to standard error and to the in-memory buffer used for diagnostics. Call it only once.
pub(crate) fn start(log: &Log, process_info: &Arc<ProcessInfo>) -> anyhow::Result<()> {
    let process_info = Arc::clone(process_info);
    let diagnostics = fmt::layer()
        .with_ansi(false)
        .with_writer(move || DiagnosticsWriter(Arc::clone(&process_info)));
    let lines = fmt::layer().with_writer(stderr).with_ansi(stderr().is_terminal());
    let all = tracing_subscriber::registry().with(filter(log)?).with(diagnostics);
    match log.format {
        LogFormat::Text => all.with(lines).init(),
        LogFormat::Json => all.with(lines.json()).init(),
    }
    std::panic::set_hook(Box::new(|panic| {
        tracing::error!(%panic, "panic: this is a bug in stint");
    }));
    Ok(())
}

/// Writes log lines to the diagnostics buffer.
struct DiagnosticsWriter(Arc<ProcessInfo>);

impl io::Write for DiagnosticsWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.logged(&String::from_utf8_lossy(bytes));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
