//! The state that an in-place upgrade passes to the new executable, as JSON.
//!
//! A build must read what the previous release has written: add fields with a default, and never rename or remove
//! one. Raise [`Handover::FORMAT`](super::Handover::FORMAT) if older builds cannot ignore a change, so
//! that they refuse to take over. The guardians of adopted runs can be of any earlier release, so the format also
//! covers the orders `Renew`, `Terminate`, `Kill` and `Release`, all reports (`stint_guardian::wire`), and the run
//! records.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use stint_core::LeaseId;
use stint_guardian::Boottime;
use tokio::time::Instant;

use crate::host::proc;

/// The index of a descriptor among those of its run.
pub(crate) type FileIndex = usize;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Worker {
    pub(crate) epoch: u64,
    /// The lease length that the cluster has for this epoch.
    pub(crate) ttl_ms: u64,
    /// When the last confirmed renewal was sent.
    pub(crate) renewed_at: Time,
    pub(crate) last_lease: u64,
    pub(crate) offer_number: u64,
    pub(crate) runs: Vec<ParkedRun>,
    /// The `disconnect_timeout` of each run that has one, by lease.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) disconnect_timeouts_ms: BTreeMap<u64, u64>,
    /// The runs whose files count towards a team's share of the disk, by lease.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) team_files: BTreeMap<u64, TeamFiles>,
}

/// The files that the worker has given to a team's run, apart from its result file.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct TeamFiles {
    pub(crate) team: String,
    /// The record of its workspace.
    pub(crate) workspace: Option<PathBuf>,
    pub(crate) inputs: Vec<PathBuf>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ParkedRun {
    #[serde(rename = "mark")]
    pub(crate) id: RunId,
    /// The number of descriptors that belong to this run. They follow those of the previous run.
    pub(crate) file_count: usize,
    pub(crate) stop: Stop,
    pub(crate) work: Work,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Work {
    Sleep { end: Option<Time> },
    Process { guarded: Guarded, warm: Option<Warm>, background: Background },
    Container { guarded: Guarded, container: Container },
    Shared(Box<Shared>),
}

/// How a run treats the processes that outlive its first one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Background {
    Kill,
    Wait,
    Leave,
    /// The run is waiting for background processes. Its first process exited with this code.
    AfterCode(i32),
    /// The run is waiting for background processes. Its first process was killed by this signal.
    AfterSignal(i32),
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RunId {
    pub(crate) job: String,
    pub(crate) lease: u64,
}

/// Nanoseconds on the boot-time clock.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Time(u64);

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Stop {
    pub(crate) deadline: Option<Time>,
    pub(crate) kill_after_ms: u64,
    pub(crate) ending: Option<Ending>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Ending {
    pub(crate) reason: Reason,
    pub(crate) kill_at: Option<Time>,
    pub(crate) is_terminated: bool,
    pub(crate) is_killed: bool,
}

/// The reason why a worker stops a run.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Reason {
    Canceled,
    Deadline,
    Shutdown,
}

/// The state that runs of processes and of containers have in common.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Guarded {
    pub(crate) guardian: Guardian,
    /// The guardian of the process that has forked this run. All its forks name it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) preloaded: Option<Guardian>,
    pub(crate) pump: Pump,
    pub(crate) result: ResultFile,
    /// The input files to remove when the run ends.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) inputs: Vec<PathBuf>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Guardian {
    pub(crate) pid: i32,
    pub(crate) socket: FileIndex,
    /// The run ID of its record and cgroup: for a warm process, that of its first job.
    #[serde(rename = "mark")]
    pub(crate) run_id: RunId,
    /// Whether a preloaded process has started it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_forked: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ResultFile {
    pub(crate) path: PathBuf,
    /// If the job runs as another user, that user's ID and the symlink to the file.
    #[serde(rename = "lent")]
    pub(crate) other_user: Option<(u32, PathBuf)>,
    /// The size limit of a result in the job's record, if it is not the usual one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) inline_bytes_max: Option<usize>,
    /// Whether a later step reads the result.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_read: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) private: Option<PrivateResult>,
    /// The directory for a large result, relative to `results_dir`.
    #[serde(default, skip_serializing_if = "Path::is_empty")]
    pub(crate) kept_in: PathBuf,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) no_retry_exit_codes: Vec<i32>,
    /// The result from a warm process's reply. A running process may still send one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) inline: Option<String>,
}

/// The access to a result in `results_dir` that other users must not read.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct PrivateResult {
    /// The user ID of the file's owner. `None` means the worker's user.
    pub(crate) owner: Option<u32>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Pump {
    /// The number of the first line that the cluster has not confirmed.
    pub(crate) next: u64,
    /// The lines that may already be in the log under the numbers from `next` on.
    pub(crate) batch: Vec<Line>,
    pub(crate) output: Output,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Output {
    pub(crate) sources: [Option<SavedStream>; 2],
    pub(crate) allowance: Allowance,
    pub(crate) waiting: Vec<Line>,
    /// The values to mask. The files that they came from may have changed since the run started.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) secrets: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SavedStream {
    pub(crate) pipe: FileIndex,
    #[serde(default, skip_serializing_if = "HeldBytes::is_empty")]
    pub(crate) held: HeldBytes,
    pub(crate) splitter: Splitter,
    pub(crate) piece_at: Option<Time>,
}

/// The end of a stream, held back because the next read may complete a secret that starts in it.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, derive_more::Debug)]
#[debug("Held")]
pub(crate) struct HeldBytes {
    pub(crate) bytes: Vec<u8>,
    /// The number of leading bytes that belong to an already masked secret.
    pub(crate) replaced: usize,
}

impl HeldBytes {
    pub(crate) fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Splitter {
    pub(crate) stream: Stream,
    pub(crate) line_bytes_max: usize,
    pub(crate) rest: Vec<u8>,
    pub(crate) pieces: u32,
}

/// A run's output limits, and how much of them is left.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Allowance {
    pub(crate) line_bytes_max: usize,
    pub(crate) lines_max: u64,
    pub(crate) bytes_max: u64,
    pub(crate) lines_left: u64,
    pub(crate) bytes_left: u64,
    /// Whether all further lines are dropped.
    pub(crate) is_exhausted: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Line(Stream, String);

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Stream {
    Out,
    Err,
    Note,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Warm {
    pub(crate) socket: FileIndex,
    pub(crate) unsent: Vec<u8>,
    #[serde(rename = "heard")]
    pub(crate) received: Vec<u8>,
    #[serde(rename = "turn")]
    pub(crate) state: WarmState,
}

/// A warm process's progress with its current job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum WarmState {
    Working,
    #[serde(rename = "answered")]
    Replied,
    /// The process closed the socket without replying, so its exit status is the job's.
    #[serde(rename = "silent")]
    ClosedWithoutReply,
    /// The process closed the socket without reading the job.
    #[serde(rename = "deaf")]
    ClosedUnread,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Container {
    /// The path of the engine's socket.
    pub(crate) engine: PathBuf,
    /// The container's path in the engine's API.
    pub(crate) path: String,
    pub(crate) attached: Attached,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Attached {
    pub(crate) socket: Option<FileIndex>,
    pub(crate) pipes: [FileIndex; 2],
    /// A pidfd of the container's first process.
    pub(crate) first: Option<FileIndex>,
    pub(crate) bytes: Vec<u8>,
    pub(crate) frame_left: usize,
    pub(crate) is_stderr: bool,
}

/// A process that runs several jobs at once.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Shared {
    pub(crate) name: String,
    pub(crate) team: Option<String>,
    pub(crate) guardian: Guardian,
    pub(crate) socket: FileIndex,
    pub(crate) unsent: Vec<u8>,
    pub(crate) received: Vec<u8>,
    /// The output of the process itself, with its secrets.
    pub(crate) log: Output,
    pub(crate) merges_stderr: bool,
    pub(crate) inputs: Vec<PathBuf>,
    pub(crate) rows: Vec<Row>,
}

/// A running job of a shared process.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) id: RunId,
    pub(crate) stop: Stop,
    pub(crate) kill_at: Option<Time>,
    pub(crate) may_repeat: bool,
    pub(crate) token: Option<RowToken>,
    pub(crate) result: ResultFile,
    pub(crate) output: FedOutput,
}

/// The token of such a job. The cluster knows it only once it is used.
#[derive(Clone, Serialize, Deserialize, derive_more::Debug)]
#[debug("RowToken")]
pub(crate) struct RowToken {
    pub(crate) text: String,
    pub(crate) submits: BTreeSet<String>,
    pub(crate) is_used: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct FedOutput {
    pub(crate) streams: [(HeldBytes, Splitter); 2],
    pub(crate) allowance: Allowance,
    pub(crate) next: u64,
}

impl ParkedRun {
    /// Returns the leases of its jobs.
    pub(crate) fn leases(&self) -> Vec<LeaseId> {
        match &self.work {
            Work::Shared(shared) => shared.rows.iter().map(|row| LeaseId(row.id.lease)).collect(),
            Work::Sleep { .. } | Work::Process { .. } | Work::Container { .. } => {
                vec![LeaseId(self.id.lease)]
            }
        }
    }
}

impl Work {
    pub(crate) fn guardian(&self) -> Option<&Guardian> {
        match self {
            Self::Sleep { .. } => None,
            Self::Shared(shared) => Some(&shared.guardian),
            Self::Process { guarded, .. } | Self::Container { guarded, .. } => {
                Some(&guarded.guardian)
            }
        }
    }
}

impl RunId {
    pub(crate) fn parse(&self) -> io::Result<proc::RunId> {
        let invalid = |_| io::Error::other(format!("invalid job ID {:?}", self.job));
        Ok(proc::RunId { lease: LeaseId(self.lease), job: self.job.parse().map_err(invalid)? })
    }
}

impl From<proc::RunId> for RunId {
    fn from(run_id: proc::RunId) -> Self {
        Self { job: run_id.job.to_string(), lease: run_id.lease.0 }
    }
}

impl From<Boottime> for Time {
    fn from(time: Boottime) -> Self {
        Self(time.nanoseconds())
    }
}

impl From<Time> for Boottime {
    fn from(time: Time) -> Self {
        Self::from_nanoseconds(time.0)
    }
}

/// Converts between the two clocks. In both directions, a past instant is clamped to now.
impl From<Instant> for Time {
    fn from(at: Instant) -> Self {
        Boottime::now().plus(at.saturating_duration_since(Instant::now())).into()
    }
}

impl From<Time> for Instant {
    fn from(at: Time) -> Self {
        Self::now() + Boottime::from(at).since(Boottime::now())
    }
}

impl From<&stint_core::Line> for Line {
    fn from(line: &stint_core::Line) -> Self {
        Self(line.stream.into(), line.text.clone())
    }
}

impl From<Line> for stint_core::Line {
    fn from(Line(stream, text): Line) -> Self {
        Self { stream: stream.into(), text }
    }
}

impl From<stint_core::Stream> for Stream {
    fn from(stream: stint_core::Stream) -> Self {
        match stream {
            stint_core::Stream::Out => Self::Out,
            stint_core::Stream::Err => Self::Err,
            stint_core::Stream::Note => Self::Note,
        }
    }
}

impl From<Stream> for stint_core::Stream {
    fn from(stream: Stream) -> Self {
        match stream {
            Stream::Out => Self::Out,
            Stream::Err => Self::Err,
            Stream::Note => Self::Note,
        }
    }
}
