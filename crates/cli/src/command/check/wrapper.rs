//! `stint check NAME -- COMMAND`: runs a command and reports its start and end.
//!
//! The command matters more than the reports, so a problem with the cluster or the token never delays its
//! start or changes its exit code.

use std::cell::RefCell;
use std::ffi::{OsStr, OsString};
use std::hash::{BuildHasher as _, RandomState};
use std::io::{self, ErrorKind, IsTerminal as _};
use std::os::unix::process::ExitStatusExt as _;
use std::pin::pin;
use std::process::Stdio;

use futures_util::FutureExt as _;
use futures_util::future::join;
use rustix::process::{Pid, Signal, kill_process};
use stint_client::v0::ReportCheckRequest;
use stint_console::args::Global;
use stint_console::exit::Exit;
use stint_console::shutdown::Signals;
use stint_core::limits::REPORT_OUTPUT_BYTES_MAX;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, stderr, stdout};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::command::Caller;
use crate::limits::LAST_OUTPUT_WAIT;
use crate::print;

/// Shell exit codes: not executable, not found, and the offset added to a signal number.
const CANNOT_RUN: u8 = 126;
const NOT_FOUND: u8 = 127;
const SIGNALED: i32 = 128;

pub(super) async fn run(
    global: &Global,
    name: &str,
    program: &OsStr,
    arguments: &[OsString],
) -> anyhow::Result<Exit> {
    // Handling SIGHUP would undo `nohup` for the command.
    let mut signals = Signals::without_sighup()?;
    let run = RandomState::new().hash_one(std::process::id());
    let reporter = Reporter { caller: Caller::new(global), name, run };
    let mut command = Command::new(program);
    command.args(arguments).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = match command.spawn() {
        Ok(child) => child,
        Err(error) => {
            let code = if error.kind() == ErrorKind::NotFound { NOT_FOUND } else { CANNOT_RUN };
            let why = format!("stint: {}: {error}", program.display());
            print::note(&why);
            reporter.end(code, why).await;
            return Ok(Exit::Passthrough(code));
        }
    };
    let end = RefCell::new(Vec::new());
    let (out, err) = (child.stdout.take(), child.stderr.take());
    let output = join(forward(out, stdout(), &end), forward(err, stderr(), &end)).shared();
    let mut ended = pin!(async {
        let (code, ()) = join(wait(&mut child, &mut signals), reporter.start()).await;
        let code = code?;
        // Background processes may keep the pipes open indefinitely, and the report must not wait for them.
        let _is_complete = timeout(LAST_OUTPUT_WAIT, output.clone()).await;
        reporter.end(code, String::from_utf8_lossy(&end.take()).into_owned()).await;
        tokio::select! {
            _ = output.clone() => {}
            _ = signals.next() => {}
        }
        Ok(Exit::Passthrough(code))
    });
    tokio::select! {
        exit = &mut ended => exit,
        _ = output.clone() => ended.await,
    }
}

/// Waits for the child's exit code, forwarding signals to it.
async fn wait(child: &mut Child, signals: &mut Signals) -> io::Result<u8> {
    let status = loop {
        let signal = tokio::select! {
            status = child.wait() => break status?,
            signal = signals.next() => signal,
        };
        let signal = match signal {
            // The terminal already sends Ctrl-C to the child.
            "SIGINT" if io::stdin().is_terminal() => continue,
            "SIGINT" => Signal::INT,
            _ => Signal::TERM,
        };
        if let Some(pid) = child.id().and_then(|id| Pid::from_raw(id.cast_signed()))
            && let Err(error) = kill_process(pid, signal)
        {
            print::note(&format!("stint: cannot forward the signal: {error}"));
        }
    };
    let code = status.code().or(status.signal().map(|signal| SIGNALED + signal));
    Ok(code.and_then(|code| u8::try_from(code).ok()).unwrap_or(u8::MAX))
}

/// Copies output through and keeps its tail. A write error closes the pipe, so that the command notices.
async fn forward(
    from: Option<impl AsyncRead + Unpin>,
    mut to: impl AsyncWrite + Unpin,
    end: &RefCell<Vec<u8>>,
) {
    let Some(mut from) = from else { return };
    let mut chunk = Vec::with_capacity(8 * REPORT_OUTPUT_BYTES_MAX);
    while let Ok(1..) = from.read_buf(&mut chunk).await {
        keep_tail(&mut end.borrow_mut(), &chunk);
        if let Err(error) = to.write_all(&chunk).await.and(to.flush().await) {
            if error.kind() != ErrorKind::BrokenPipe {
                print::note(&format!("stint: cannot write the command's output: {error}"));
            }
            return;
        }
        chunk.clear();
    }
}

fn keep_tail(end: &mut Vec<u8>, chunk: &[u8]) {
    end.extend_from_slice(chunk);
    end.drain(..end.len().saturating_sub(REPORT_OUTPUT_BYTES_MAX));
}

/// Sends reports. A failure only prints a warning.
struct Reporter<'a> {
    caller: anyhow::Result<Caller>,
    name: &'a str,
    /// A random id that distinguishes this run from overlapping ones.
    run: u64,
}

impl Reporter<'_> {
    async fn start(&self) {
        let event = "start".to_owned();
        self.send("start", ReportCheckRequest { event, ..Default::default() }).await;
    }

    /// Reports the exit code. Output is only sent for failures.
    async fn end(&self, code: u8, output: String) {
        let output = if code == 0 { String::new() } else { output };
        let exit_code = Some(code.into());
        self.send("end", ReportCheckRequest { exit_code, output, ..Default::default() }).await;
    }

    async fn send(&self, what: &str, report: ReportCheckRequest) {
        let report = ReportCheckRequest { name: self.name.to_owned(), ..report };
        let why = match &self.caller {
            Ok(caller) => caller
                .client
                .report_check_run(report, self.run)
                .await
                .err()
                .map(|why| why.to_string()),
            Err(error) => Some(format!("{error:#}")),
        };
        if let Some(why) = why {
            print::note(&format!("stint: the {what} of \"{}\" was not reported: {why}", self.name));
        }
    }
}
