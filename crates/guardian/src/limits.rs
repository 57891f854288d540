//! The guardian's limits and timeouts, each with its reason.

use std::time::Duration;

/// The maximum size of a packet between a worker and a guardian. A few hold the longest command line, and the
/// guardian stays small.
pub(crate) const PACKET_BYTES_MAX: usize = 32 * 1024;

/// How long an otherwise idle guardian may take to read its launch.
pub const LAUNCH_TIMEOUT: Duration = Duration::from_secs(10);

/// The kill timer fires this long after the lease deadline, which only happens if the guardian is stopped or blocked.
/// It is half the safety margin of the shortest lease.
pub(crate) const KILL_TIMER_DELAY: Duration = Duration::from_millis(25);

/// The maximum number of leftover processes that a job's note lists by name.
pub(crate) const DESCENDANTS_LISTED_MAX: usize = 8;

/// The initial pause between searches for processes that survive the kill of their group and cgroup. It
/// doubles each time.
pub(crate) const KILL_PAUSE_MIN: Duration = Duration::from_millis(5);

/// The maximum pause between searches for surviving processes. Any that remain are stuck in the kernel.
pub(crate) const KILL_PAUSE_MAX: Duration = Duration::from_secs(1);

/// The maximum number of SIGSTOP passes before a run's processes are killed. A fork bomb fills any process
/// table in fewer doublings than this.
pub(crate) const STOP_PASSES_MAX: usize = 64;

/// The number of attempts to remove a cgroup, which may be busy briefly after its last process is reaped.
pub(crate) const CGROUP_TRIES: usize = 3;

/// The pause between attempts to remove a cgroup.
pub(crate) const CGROUP_PAUSE: Duration = Duration::from_millis(2);

/// The most memory that may stay charged to a cgroup that is kept for another run, and so the most that it can add to
/// that run's peak. It cannot be zero, because the kernel charges 256 KiB in advance for each CPU.
pub(crate) const KEPT_CGROUP_BYTES_MAX: u64 = 1 << 20;

/// The timeout of a quick request to the container engine.
pub const ENGINE_QUICK_TIMEOUT: Duration = Duration::from_secs(10);

/// The maximum number of response bytes that a guardian reads, enough for the headers and an error message.
pub const ENGINE_QUICK_BYTES_MAX: u64 = 8 * 1024;

/// The pause between attempts to remove a container.
pub(crate) const ENGINE_PAUSE: Duration = Duration::from_millis(200);

/// The deadline of background processes that may stay. No host runs for that long.
pub(crate) const RELEASED_LIFETIME: Duration = Duration::from_hours(60 * 365 * 24);

/// How long a change in the propagation of the host's mounts can go unnoticed. Reading their table costs a tenth of a shell.
pub(crate) const MOUNT_TABLE_LIFETIME: Duration = Duration::from_millis(100);
