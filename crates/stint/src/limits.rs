//! Every bound of the program, with its reason.

use std::time::Duration;

/// Members that found a cluster. Raft asks a majority for each entry, so more are slower, not safer.
pub(crate) const MEMBERS_MAX: usize = 9;

/// A follower waits at least so many heartbeats before it stands for election: one lost message
/// must not depose a leader.
pub(crate) const HEARTBEATS_PER_ELECTION_MIN: u32 = 2;

/// The shortest heartbeat: below that the leader does little else.
pub(crate) const HEARTBEAT_MIN: Duration = Duration::from_millis(10);

/// The longest election timeout and request timeout: beyond it an outage looks like a hang.
pub(crate) const RAFT_TIME_MAX: Duration = Duration::from_mins(1);

/// Bytes of a snapshot that are sent in a second, at least: slower than that, the log grows faster on
/// a busy cluster than a replica that was away comes nearer to its end.
pub(crate) const SNAPSHOT_PACE_MIN: u64 = 1 << 20;

/// How often a replica looks whether its certificates have changed: they are renewed days before
/// they end, and whoever waits for it sends SIGHUP.
pub(crate) const CERTIFICATES_LOOK: Duration = Duration::from_secs(10);

/// How often it is said again that a certificate ends soon, or has ended.
pub(crate) const CERTIFICATES_TOLD: Duration = Duration::from_hours(24);

/// Origins whose pages may read answers: each request looks through them.
pub(crate) const ORIGINS_MAX: usize = 64;

/// How often the command line looks whether what it waits for has come about.
pub(crate) const LOOK_PAUSE: Duration = Duration::from_millis(500);

/// Bytes of a secret that signs webhooks: fewer can be guessed, more are another file.
pub(crate) const SECRET_BYTES_MIN: u64 = 16;
/// See [`SECRET_BYTES_MIN`].
pub(crate) const SECRET_BYTES_MAX: u64 = 4_096;

/// The least memory that a replica can be told to do with: half of it is taken before there is any job.
pub(crate) const MEMORY_MIN: u64 = 64 << 20;

/// How long a test waits for a worker that accepts its notifier: one that was just declared is being read.
pub(crate) const NOTIFIER_PATIENCE: Duration = Duration::from_secs(3);

/// How long the report of a check waits for the last output of a command that has ended.
pub(crate) const LAST_OUTPUT_WAIT: Duration = Duration::from_secs(2);

/// Bytes of a file that `apply` checks before it sends it. Beyond this that takes a fifth of the whole time.
pub(crate) const APPLY_READ_FIRST_BYTES_MAX: usize = 1024 * 1024;

/// Threads of a machine's runtime, however many processors it has: they are there for its jobs.
pub(crate) const MACHINE_THREADS: usize = 2;

/// How long a machine's tasks that nobody waits for have at the very end.
pub(crate) const MACHINE_LINGER: Duration = Duration::from_secs(1);

/// The pause before a machine asks to join once more.
pub(crate) const JOIN_PAUSE: Duration = Duration::from_secs(1);

/// How often a machine looks whether it has heard of new replicas.
pub(crate) const ADDRESSES_LOOK: Duration = Duration::from_secs(1);

/// Addresses that a machine saves: those of a whole cluster, and of the one that has replaced it.
pub(crate) const ADDRESSES_KEPT: usize = 2 * MEMBERS_MAX;

/// Workers that are named with a warning that they share: one line of a terminal.
pub(crate) const WARNED_WORKERS_SHOWN: usize = 3;

/// Lines of a result that `job get` shows: the end of a traceback fits.
pub(crate) const RESULT_LINES_SHOWN: usize = 20;

/// Characters of each of them.
pub(crate) const RESULT_LINE_CHARS_SHOWN: usize = 500;

/// Bytes of the jobs of one batch: a message takes 4 MiB, and each job up to 4 bytes beside its own.
pub(crate) const BATCH_BYTES_MAX: usize = 4_000_000;

/// Wrong jobs of a file that are told; the rest is counted. Most files have one mistake on every line.
pub(crate) const WRONG_JOBS_SHOWN: usize = 10;

/// How long the new program of an upgrade has to check the configuration and, for a worker, the connection.
pub(crate) const UPGRADE_CHECK_MAX: Duration = Duration::from_secs(30);

/// How long the new program of a worker tries to reach a replica in that check: longer than an election.
pub(crate) const UPGRADE_CONNECT_MAX: Duration = Duration::from_secs(15);

/// How long an upgrade waits for jobs that cannot be handed over: twice the default timeout of a webhook.
pub(crate) const UPGRADE_BUSY_MAX: Duration = Duration::from_mins(1);

/// The pause between two attempts at a handover, in which the worker claims jobs as usual.
pub(crate) const UPGRADE_RETRY_PAUSE: Duration = Duration::from_secs(2);

/// How long a connection to the upgrade socket may take to send its request. Others wait meanwhile.
pub(crate) const UPGRADE_REQUEST_MAX: Duration = Duration::from_secs(5);

/// How long `stint upgrade` waits for the next line of the answer: the check, and a slow start.
pub(crate) const UPGRADE_ANSWER_MAX: Duration = Duration::from_mins(5);

/// How long requests in progress have to finish in an upgrade. This and the next two limits leave the new program
/// about half of the default lease in the worst case.
pub(crate) const UPGRADE_GATEWAY_MAX: Duration = Duration::from_secs(1);

/// How long a replica has to pass on leadership and close its disk in an upgrade. After that it is as after a crash.
pub(crate) const UPGRADE_REPLICA_MAX: Duration = Duration::from_secs(2);

/// How long the last traces may take to be sent in an upgrade.
pub(crate) const UPGRADE_TRACES_MAX: Duration = Duration::from_millis(200);

/// How long the last look for a signal before `exec` takes: one turn of a runtime.
pub(crate) const UPGRADE_SIGNAL_WAIT: Duration = Duration::from_millis(1);
