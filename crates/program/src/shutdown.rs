//! Shutdown triggers: signals and the end of standard input.

use std::io;

use anyhow::Context as _;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::oneshot;

/// A stream of termination signals.
pub struct Signals {
    terminate: Signal,
    interrupt: Signal,
    /// `None` if SIGHUP does not mean termination.
    sighup: Option<Signal>,
}

impl Signals {
    /// Installs handlers for SIGTERM, SIGINT and SIGHUP, replacing their default action.
    pub fn listen() -> anyhow::Result<Self> {
        Ok(Self { sighup: Some(listen(SignalKind::hangup())?), ..Self::without_sighup()? })
    }

    /// Installs handlers for SIGTERM and SIGINT only.
    pub fn without_sighup() -> anyhow::Result<Self> {
        let terminate = listen(SignalKind::terminate())?;
        let interrupt = listen(SignalKind::interrupt())?;
        Ok(Self { terminate, interrupt, sighup: None })
    }

    /// Waits for the next signal and returns its name.
    pub async fn next(&mut self) -> &'static str {
        let next_sighup = async {
            match &mut self.sighup {
                Some(sighup) => drop(sighup.recv().await),
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            _ = self.terminate.recv() => "SIGTERM",
            _ = self.interrupt.recv() => "SIGINT",
            () = next_sighup => "SIGHUP",
        }
    }
}

fn listen(kind: SignalKind) -> anyhow::Result<Signal> {
    signal(kind).context("cannot install signal handlers")
}

/// Everything that can ask a replica or worker to stop.
pub struct StopRequests {
    signals: Signals,
    /// Completes when standard input closes. `None` if that is not watched or has already happened.
    stdin: Option<oneshot::Receiver<()>>,
    /// Whether a signal has been received.
    is_signaled: bool,
}

impl StopRequests {
    /// Starts listening for signals, and for the end of standard input if `with_stdin` is set.
    pub fn listen(with_stdin: bool) -> anyhow::Result<Self> {
        let stdin = if with_stdin { Some(end_of_stdin()?) } else { None };
        Ok(Self { signals: Signals::without_sighup()?, stdin, is_signaled: false })
    }

    /// Waits for the next request to stop and describes it.
    pub async fn next(&mut self) -> &'static str {
        let stdin_ended = async {
            match &mut self.stdin {
                // The sender signals by being dropped.
                Some(stdin) => stdin.await.unwrap_or_default(),
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            signal = self.signals.next() => {
                self.is_signaled = true;
                signal
            }
            () = stdin_ended => {
                self.stdin = None;
                "the end of standard input"
            }
        }
    }

    /// Waits for a second signal, which forces an immediate exit. The end of standard input does not count as
    /// the first, because a parent often closes it along with sending a signal.
    pub async fn second_signal(&mut self) -> &'static str {
        let signal = self.signals.next().await;
        if std::mem::replace(&mut self.is_signaled, true) {
            return signal;
        }
        self.signals.next().await
    }
}

/// Watches for the end of standard input, which means that the parent has exited. Any input is discarded.
fn end_of_stdin() -> anyhow::Result<oneshot::Receiver<()>> {
    let (alive, end) = oneshot::channel();
    // Use a dedicated thread, because the blocking read cannot be canceled. It ends with the process.
    std::thread::Builder::new()
        .name("stdin".to_owned())
        .spawn(move || {
            io::copy(&mut io::stdin().lock(), &mut io::sink()).ok();
            drop(alive);
        })
        .context("cannot watch standard input")?;
    Ok(end)
}
