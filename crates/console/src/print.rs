//! The only place that writes to standard output and standard error.

use std::collections::BTreeMap;
use std::io::{self, BufRead as _, IsTerminal, Read as _, Write};

use serde::Serialize;
use thiserror::Error;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

pub mod table;
mod terminal;

pub use stint_text::{counted, plain};

/// Describes what the isolation of a worker with these labels means for its jobs, unless they have a namespace.
pub fn isolation_note(labels: &BTreeMap<String, String>) -> Option<&'static str> {
    Some(match labels.get(stint_declare::ISOLATION_LABEL)?.as_str() {
        "landlock" => {
            "jobs are isolated with Landlock, because this host allows no namespace. They cannot create files directly in the \
             directories above stint's own, use sudo, or read a file in /etc that is replaced while they run"
        }
        _ => {
            "jobs are not isolated, because this host allows neither a namespace nor Landlock. Those that run as the worker's \
             user can read and change stint's files"
        }
    })
}

/// A failure to write to standard output.
#[derive(Debug, Error)]
pub enum Error {
    /// The reader closed the pipe, as `head` does. This is not a failure.
    #[error("standard output was closed")]
    Closed,
    /// Any other I/O error.
    #[error("cannot write to standard output: {0}")]
    Failed(#[source] io::Error),
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::BrokenPipe { Self::Closed } else { Self::Failed(error) }
    }
}

/// Runs `printing` until the reader closes standard output. Its next write would notice that too, but may never come.
pub async fn until_closed<T, E: From<Error>>(
    printing: impl Future<Output = Result<T, E>>,
) -> Result<T, E> {
    // A file cannot be polled, and has no reader.
    #[expect(deprecated, reason = "the replacement is unsafe, and standard output is never closed")]
    let Ok(out) = AsyncFd::with_interest(io::stdout(), Interest::ERROR) else {
        return printing.await;
    };
    tokio::select! {
        result = printing => result,
        Ok(_) = out.ready(Interest::ERROR) => Err(Error::Closed.into()),
    }
}

/// Maximum bytes sanitized at once when writing a long line to a terminal.
const CHUNK_BYTES_MAX: u64 = 1024 * 1024;

/// Writes bytes unchanged to a pipe or file, and filtered to a terminal.
pub fn write(mut out: impl Write + IsTerminal, bytes: &[u8]) -> io::Result<()> {
    crate::progress::clear();
    if out.is_terminal() {
        out.write_all(terminal::safe(&String::from_utf8_lossy(bytes)).as_bytes())?;
    } else {
        out.write_all(bytes)?;
    }
    out.flush()
}

/// Prints the text and a newline.
pub fn line(text: &str) -> Result<(), Error> {
    self::text(&format!("{text}\n"))
}

/// Prints this text without adding a line feed.
pub fn text(text: &str) -> Result<(), Error> {
    Ok(write(io::stdout().lock(), text.as_bytes())?)
}

/// Copies `source` to standard output.
pub fn raw(mut source: impl io::Read) -> Result<(), Error> {
    let mut out = io::stdout().lock();
    if !out.is_terminal() {
        io::copy(&mut source, &mut out)?;
        return Ok(out.flush()?);
    }
    let (mut source, mut chunk) = (io::BufReader::new(source), Vec::new());
    while source.by_ref().take(CHUNK_BYTES_MAX).read_until(b'\n', &mut chunk)? > 0 {
        write(io::stdout().lock(), &chunk)?;
        chunk.clear();
    }
    Ok(())
}

/// Prints JSON, indented on a terminal and on one line otherwise.
pub fn json(value: &impl Serialize) -> Result<(), Error> {
    let text = if io::stdout().is_terminal() {
        serde_json::to_string_pretty(value).map(|text| terminal::safe_json(&text))
    } else {
        serde_json::to_string(value)
    };
    line(&text.map_err(io::Error::from)?)
}

/// Formats a table with a header row.
pub fn table_of<const N: usize>(
    head: &[&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> String {
    table::of_rows(head, &mut rows.into_iter().map(Vec::from))
}

/// Prints a message to standard error.
pub fn note(text: &str) {
    // There is nowhere to report a failure to write to standard error.
    drop(write(io::stderr().lock(), format!("{text}\n").as_bytes()));
}

/// Prints an error, with a hint if there is one.
pub fn error(error: &anyhow::Error) {
    note(&format!("stint: {error:#}"));
    if let Some(advice) = advice(error) {
        note(&format!("  {advice}"));
    }
}

/// Returns whether no replica answered, for a reason other than a TLS mismatch, which has its own advice.
pub fn may_be_wrong_address(error: &stint_client::Error) -> bool {
    let stint_client::Error::Unreachable { failures, .. } = error else { return false };
    // A failure has only its text, which quotes rustls's error.
    let mentions = |text: &str| failures.iter().any(|failure| failure.reason.contains(text));
    !(error.needs_tls() || mentions("invalid peer certificate") || mentions("InvalidContentType"))
}

fn advice(error: &anyhow::Error) -> Option<&'static str> {
    use stint_client::{Code, Error};
    match error.downcast_ref::<Error>()? {
        error @ Error::Unreachable { .. } if error.needs_tls() => Some(
            "log in first: `stint login HOST:PORT --fingerprint FINGERPRINT`. An administrator gets the \
             fingerprint from `stint cluster authority`; on a replica's host, use --ca DATA_DIR/ca.pem instead",
        ),
        error @ Error::Unreachable { .. } => may_be_wrong_address(error).then_some(
            "is the cluster running at this address? Set the replicas with --address or \
             STINT_ADDRESS, save them with `stint login`, or start a local cluster with `stint dev`\n  \
             behind a load balancer, a majority may be down: run `stint health` on a replica",
        ),
        Error::StillWaiting { .. } => {
            Some("raise --timeout to wait longer, or see why it is waiting with `stint job get`")
        }
        Error::Refused { code: Code::NoSuchAction, .. } => {
            Some("see `stint action list`, or declare it in a jobs file with `stint apply`")
        }
        Error::Refused { code: Code::NoSuchCheck, .. } => {
            Some("`stint check` lists the checks; declare one as [checks.NAME] with `stint apply`")
        }
        Error::Refused { code: Code::NoSuchNotifier, .. } => Some("see `stint notifier list`"),
        Error::Refused { code: Code::NoSuchJob, .. } => Some("see `stint job list`"),
        Error::Refused { code: Code::NoSuchWorker, .. } => Some("see `stint worker list`"),
        Error::Refused { code: Code::Compacted, .. } => Some(
            "run `stint watch` without --from to start now; `stint job list` shows the current \
             state",
        ),
        Error::Refused { code: Code::NoSuchCron, .. } => Some("see `stint cron list`"),
        Error::Refused { code: Code::NoSuchActionConfig, .. } => {
            Some("see `stint action-config list`")
        }
        Error::Refused { code: Code::NotAuthenticated, .. } => Some(
            "pass a token with STINT_TOKEN or --token-file; an administrator can create one \
             with `stint token create`",
        ),
        Error::Refused { code: Code::NoSuchToken, .. } => Some("see `stint token list`"),
        Error::Refused { code: Code::NoSuchMember, .. } => Some("use an id from the first column of `stint cluster status`"),
        Error::Refused { .. }
        | Error::Interrupted { .. }
        | Error::OutcomeUnknown { .. }
        | Error::BadEndpoint { .. }
        | Error::BadCertificate { .. }
        | Error::BadToken => None,
    }
}

/// Formats a log timestamp as RFC 3339.
pub fn rfc3339(at: stint_core::Timestamp) -> String {
    let (seconds, ms) = (at.as_ms() / 1_000, at.as_ms() % 1_000);
    let seconds = i64::try_from(seconds).unwrap_or(i64::MAX);
    let nanos = i32::try_from(ms * 1_000_000).unwrap_or(0);
    stint_client::Timestamp { seconds, nanos }.to_string()
}

/// Quotes a name for use in a shell command. A notifier's action name contains a space.
pub fn shell_word(text: &str) -> String {
    stint_import::quoted(&plain(text))
}
