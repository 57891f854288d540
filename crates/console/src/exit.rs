//! Exit codes, which scripts can rely on instead of parsing messages.

use std::process::ExitCode;

use stint_client::{Code, Error, v0};

use crate::usage::{ConfigError, Usage};

/// The outcome of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    /// The command succeeded, or the awaited job is `done`.
    Done,
    /// The command failed, or the awaited job ended with `error`.
    Failed,
    /// The command line or the configuration is invalid.
    Usage,
    /// `stint apply --dry-run` would change something.
    WouldChange,
    /// The awaited job was canceled or deleted.
    Canceled,
    /// The awaited job lost its worker and may not run again.
    WorkerLost,
    /// The awaited job did not finish in time.
    TimedOut,
    /// No replica responded, or the outcome of the call is unknown.
    Unreachable,
    /// There is no such job, worker, action, cron, action config, check, notifier, invitation or token.
    NotFound,
    /// The exit code of the command that `stint check` ran.
    Passthrough(u8),
}

/// The exit codes as listed in `--help`.
pub const HELP: &str = "\
Exit codes:
  0  success; the awaited job is done
  1  failure; the awaited job ended with an error; `status` found a problem; a retry left work undone
  2  invalid command line or configuration; `apply --dry-run` found changes
  3  the awaited job was canceled or deleted
  4  the awaited job lost its worker and may not run again
  5  the awaited job did not finish within --timeout
  6  no replica responded in time, or the outcome is unknown
  7  no such job, worker, action, cron, action config, check, notifier, invitation or token";

impl Exit {
    /// Returns the exit code for a finished job.
    pub fn of_job(job: &v0::Job) -> Self {
        match job.status.as_str() {
            "done" => Self::Done,
            "cancel" | "deleted" => Self::Canceled,
            "worker_dead" | "worker_shutdown" => Self::WorkerLost,
            _ => Self::Failed,
        }
    }

    /// Returns the exit code for a job whose children have all finished.
    pub fn of_children(parent: &v0::Job) -> Self {
        if parent.children_failed.is_none_or(|failed| failed == 0) {
            Self::Done
        } else {
            Self::Failed
        }
    }

    /// Returns the exit code for an error.
    pub fn of_error(error: &anyhow::Error) -> Self {
        if error.is::<ConfigError>() || error.is::<stint_tls::Error>() || error.is::<Usage>() {
            return Self::Usage;
        }
        match error.downcast_ref::<Error>() {
            Some(error) => Self::of_client_error(error),
            None => Self::Failed,
        }
    }

    fn of_client_error(error: &Error) -> Self {
        match error {
            Error::Refused { code, .. } => match code {
                Code::NoSuchJob
                | Code::NoSuchWorker
                | Code::NoSuchAction
                | Code::NoSuchToken
                | Code::NoSuchMember
                | Code::NoSuchCron
                | Code::NoSuchActionConfig
                | Code::NoSuchCheck
                | Code::NoSuchNotifier
                | Code::NotFound => Self::NotFound,
                Code::Other(code) if code == "NO_SUCH_REVISION" => Self::NotFound,
                Code::Other(code) if code == "NO_SUCH_INVITATION" => Self::NotFound,
                Code::Other(code)
                    if ["NO_SUCH_SECRET", "NO_SUCH_MAINTENANCE"].contains(&code.as_str()) =>
                {
                    Self::NotFound
                }
                Code::InvalidParameters => Self::Usage,
                Code::NotAuthenticated
                | Code::NotAuthorized
                | Code::Conflict
                | Code::Compacted
                | Code::TooLarge
                | Code::TooManyRequests
                | Code::InternalError
                | Code::NoLeader
                | Code::Other(_) => Self::Failed,
            },
            Error::Unreachable { .. }
            | Error::Interrupted { .. }
            | Error::OutcomeUnknown { .. } => Self::Unreachable,
            Error::StillWaiting { .. } => Self::TimedOut,
            Error::BadEndpoint { .. } | Error::BadCertificate { .. } | Error::BadToken => {
                Self::Usage
            }
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(match exit {
            Exit::Done => 0,
            Exit::Failed => 1,
            Exit::Usage | Exit::WouldChange => 2,
            Exit::Canceled => 3,
            Exit::WorkerLost => 4,
            Exit::TimedOut => 5,
            Exit::Unreachable => 6,
            Exit::NotFound => 7,
            Exit::Passthrough(code) => code,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn job_status_maps_to_an_exit_code() {
        for (status, expected) in [
            ("done", Exit::Done),
            ("error", Exit::Failed),
            ("cancel", Exit::Canceled),
            ("deleted", Exit::Canceled),
            ("worker_dead", Exit::WorkerLost),
            ("worker_shutdown", Exit::WorkerLost),
        ] {
            let job = v0::Job { status: status.into(), ..Default::default() };
            assert_eq!(Exit::of_job(&job), expected, "{status}");
        }
    }

    #[test]
    fn each_kind_of_error_has_its_exit_code() {
        let refused = |code: &str| Error::Refused {
            code: Code::from(code),
            message: String::new(),
            endpoint: String::new(),
            is_repetition: false,
        };
        let text = String::new;
        for (error, expected) in [
            (refused("NO_SUCH_JOB"), Exit::NotFound),
            (refused("NO_SUCH_WORKER"), Exit::NotFound),
            (refused("NO_SUCH_ACTION"), Exit::NotFound),
            (refused("NO_SUCH_TOKEN"), Exit::NotFound),
            (refused("NO_SUCH_INVITATION"), Exit::NotFound),
            (refused("NOT_AUTHENTICATED"), Exit::Failed),
            (Error::BadToken, Exit::Usage),
            (refused("NO_SUCH_CRON"), Exit::NotFound),
            (refused("NO_SUCH_ACTION_CONFIG"), Exit::NotFound),
            (refused("INVALID_PARAMETERS"), Exit::Usage),
            (refused("CONFLICT"), Exit::Failed),
            (refused("SOMETHING_NEW"), Exit::Failed),
            (
                Error::Unreachable { waited: Duration::ZERO, failures: Vec::new() },
                Exit::Unreachable,
            ),
            (Error::OutcomeUnknown { endpoint: text(), reason: text() }, Exit::Unreachable),
            (
                Error::StillWaiting { id: text(), status: text(), waited: Duration::ZERO },
                Exit::TimedOut,
            ),
            (Error::BadEndpoint { endpoint: text(), reason: text() }, Exit::Usage),
        ] {
            let shown = format!("{error:?}");
            let error = anyhow::Error::new(error).context("some context");
            assert_eq!(Exit::of_error(&error), expected, "{shown}");
        }
        assert_eq!(Exit::of_error(&Usage(text()).into()), Exit::Usage);
        assert_eq!(Exit::of_error(&anyhow::anyhow!("a full disk")), Exit::Failed);
    }

    #[test]
    fn the_help_names_every_exit_code() {
        for code in 0..=7 {
            assert!(HELP.contains(&format!("\n  {code}  ")), "{code}");
        }
    }
}
