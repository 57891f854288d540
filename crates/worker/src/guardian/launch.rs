//! The specification of the process that a guardian starts, and its encoding.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::PathBuf;

use stint_core::LeaseId;
use stint_declare::Confinement;

use crate::guardian::engine::ContainerRef;
use crate::guardian::program::Program;
use crate::host::account::Account;
use crate::host::cgroup::{Cgroups, Group, Member, MissingControllers};
use crate::host::clock::Boottime;
use crate::host::proc;
use crate::run::invocation::Invocation;

/// Headroom in a run's `RLIMIT_NPROC` for threads that the worker starts, since both may run as the same
/// user.
const WORKER_THREADS_RESERVE: u64 = 64;

/// A fully resolved process specification.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Launch {
    /// The lease deadline. It stays in the past until the guardian is subscribed to a lease.
    pub(crate) until: Boottime,
    pub(crate) name: String,
    pub(crate) program: PathBuf,
    pub(crate) arguments: Vec<String>,
    pub(crate) environment: BTreeMap<String, String>,
    pub(crate) working_dir: PathBuf,
    /// The account to switch to. `None` keeps the worker's user.
    pub(crate) account: Option<Account>,
    pub(crate) limits: Limits,
    pub(crate) cgroup: Group,
    /// Whether the run gets a PID namespace.
    pub(crate) has_own_pids: bool,
    /// PIDs in the namespace continue from this one.
    pub(crate) last_pid: u32,
    /// If set, the guardian starts no process and guards this container.
    pub(crate) container: Option<ContainerRef>,
}

/// The limits that the forked child sets before it executes the job's program.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Limits {
    pub(crate) umask: Option<u64>,
    /// The nice value plus 20, from 0 (highest priority) to 39.
    pub(crate) nice: Option<u64>,
    pub(crate) address_space: Option<u64>,
    pub(crate) processes: Option<u64>,
    pub(crate) cpu_seconds: Option<u64>,
    pub(crate) open_files: Option<u64>,
}

impl Limits {
    /// Returns the limits of `confinement` that no cgroup enforces.
    fn new(confinement: &Confinement, missing_controllers: MissingControllers) -> Self {
        let Confinement { umask, nice, memory_bytes, pids, cpu_time, open_files, .. } =
            *confinement;
        Self {
            umask: umask.map(u64::from),
            nice: nice.map(|nice| u64::try_from(nice.clamp(-20, 19) + 20).unwrap_or_default()),
            address_space: memory_bytes.filter(|_| missing_controllers.memory),
            processes: pids.filter(|_| missing_controllers.pids),
            // `RLIMIT_CPU` is in whole seconds.
            cpu_seconds: cpu_time
                .map(|time| time.as_millis().div_ceil(1_000))
                .map(|seconds| u64::try_from(seconds).unwrap_or(u64::MAX).max(1)),
            open_files,
        }
    }
}

/// Counts the user's threads outside the run, which `RLIMIT_NPROC` also includes.
fn threads_beside_run(account: Option<&Account>) -> u64 {
    match account {
        Some(account) => proc::threads_of(account.uid),
        None => proc::threads_of(rustix::process::getuid().as_raw()) + WORKER_THREADS_RESERVE,
    }
}

impl Launch {
    /// Builds the launch of a run. Fails if it requires a PID namespace that guardians cannot create.
    pub(crate) fn new(
        invocation: Invocation,
        lease: LeaseId,
        cgroups: &Cgroups,
        guardian: &Program,
    ) -> Result<Self, String> {
        let Invocation { name, program, arguments, environment, working_dir, account, confinement } =
            invocation;
        let mut limits = Limits::new(&confinement, cgroups.missing_controllers(&confinement));
        limits.processes = limits
            .processes
            .map(|count| count.saturating_add(threads_beside_run(account.as_ref())));
        let cgroup = cgroups.group(lease, &confinement);
        let has_own_pids = match (confinement.private_pids, guardian.pid_namespace_error()) {
            (Some(true), Some(why)) => {
                return Err(format!("cannot start \"{name}\" with private_pids: cannot {why}"));
            }
            (wanted, missing_controllers) => {
                wanted.unwrap_or(true) && missing_controllers.is_none()
            }
        };
        Ok(Self {
            until: Boottime::now(),
            name,
            program,
            arguments,
            environment,
            working_dir,
            account,
            limits,
            cgroup,
            has_own_pids,
            last_pid: if has_own_pids { proc::last_pid() } else { 0 },
            container: None,
        })
    }

    /// Builds the launch for the guardian of a container.
    pub(crate) fn of_container(container: ContainerRef, cgroups: &Cgroups) -> Self {
        Self {
            until: Boottime::now(),
            name: String::new(),
            program: PathBuf::new(),
            arguments: Vec::new(),
            environment: BTreeMap::new(),
            working_dir: PathBuf::new(),
            account: None,
            limits: Limits::default(),
            cgroup: cgroups.for_guardian(),
            has_own_pids: false,
            last_pid: 0,
            container: Some(container),
        }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let Self {
            until,
            name,
            program,
            arguments,
            environment,
            working_dir,
            account,
            limits,
            cgroup,
            has_own_pids,
            last_pid,
            container,
        } = self;
        let mut to = Writer(Vec::new());
        to.number(until.nanoseconds());
        to.text(name);
        to.path(program);
        to.list(arguments, |to, argument| to.text(argument));
        to.list(environment, |to, (name, value)| {
            to.text(name);
            to.text(value);
        });
        to.path(working_dir);
        to.list(account, |to, Account { uid, gid, groups, label }| {
            to.number(u64::from(*uid));
            to.number(u64::from(*gid));
            to.list(groups, |to, group| to.number(u64::from(*group)));
            to.text(label);
        });
        let Limits { umask, nice, address_space, processes, cpu_seconds, open_files } = limits;
        for limit in [umask, nice, address_space, processes, cpu_seconds, open_files] {
            to.list(limit, |to, limit| to.number(*limit));
        }
        to.list(&cgroup.guardian_dirs, |to, guardian_dir| to.path(guardian_dir));
        to.list(&cgroup.members, |to, member| {
            to.path(&member.dir);
            to.number(u64::from(member.is_unified));
        });
        to.list(&cgroup.settings, |to, (file, value)| {
            to.path(file);
            to.text(value);
        });
        to.number(u64::from(*has_own_pids));
        to.number(u64::from(*last_pid));
        to.list(container, |to, ContainerRef { socket, name }| {
            to.path(socket);
            to.text(name);
        });
        to.0
    }

    /// Returns `None` unless `bytes` came from [`Launch::encode`].
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let from = &mut Reader(bytes);
        let launch = Self {
            until: Boottime::from_nanoseconds(from.number()?),
            name: from.text()?,
            program: from.path()?,
            arguments: from.list(Reader::text)?,
            environment: from.list(|from| Some((from.text()?, from.text()?)))?,
            working_dir: from.path()?,
            account: from
                .list::<_, Vec<_>>(|from| {
                    Some(Account {
                        uid: from.small()?,
                        gid: from.small()?,
                        groups: from.list(Reader::small)?,
                        label: from.text()?,
                    })
                })?
                .pop(),
            limits: Limits {
                umask: from.list::<_, Vec<_>>(Reader::number)?.pop(),
                nice: from.list::<_, Vec<_>>(Reader::number)?.pop(),
                address_space: from.list::<_, Vec<_>>(Reader::number)?.pop(),
                processes: from.list::<_, Vec<_>>(Reader::number)?.pop(),
                cpu_seconds: from.list::<_, Vec<_>>(Reader::number)?.pop(),
                open_files: from.list::<_, Vec<_>>(Reader::number)?.pop(),
            },
            cgroup: Group {
                guardian_dirs: from.list(Reader::path)?,
                members: from.list(|from| {
                    Some(Member { dir: from.path()?, is_unified: from.number()? == 1 })
                })?,
                settings: from.list(|from| Some((from.path()?, from.text()?)))?,
            },
            has_own_pids: from.number()? == 1,
            last_pid: from.small()?,
            container: from
                .list::<_, Vec<_>>(|from| {
                    Some(ContainerRef { socket: from.path()?, name: from.text()? })
                })?
                .pop(),
        };
        from.0.is_empty().then_some(launch)
    }
}

struct Writer(Vec<u8>);

impl Writer {
    fn number(&mut self, number: u64) {
        self.0.extend(number.to_le_bytes());
    }

    fn bytes(&mut self, bytes: &[u8]) {
        self.number(u64::try_from(bytes.len()).unwrap_or(u64::MAX));
        self.0.extend(bytes);
    }

    fn text(&mut self, text: &str) {
        self.bytes(text.as_bytes());
    }

    fn path(&mut self, path: &std::path::Path) {
        self.bytes(path.as_os_str().as_bytes());
    }

    /// Writes a sequence. An option is a sequence of zero or one items.
    fn list<T>(&mut self, items: impl IntoIterator<Item = T>, mut put: impl FnMut(&mut Self, T)) {
        for item in items {
            self.0.push(1);
            put(self, item);
        }
        self.0.push(0);
    }
}

struct Reader<'a>(&'a [u8]);

impl Reader<'_> {
    fn take(&mut self, count: usize) -> Option<&[u8]> {
        let (taken, rest) = self.0.split_at_checked(count)?;
        self.0 = rest;
        Some(taken)
    }

    fn number(&mut self) -> Option<u64> {
        Some(u64::from_le_bytes(self.take(8)?.try_into().ok()?))
    }

    fn small(&mut self) -> Option<u32> {
        self.number()?.try_into().ok()
    }

    fn bytes(&mut self) -> Option<Vec<u8>> {
        let count = usize::try_from(self.number()?).ok()?;
        self.take(count).map(<[u8]>::to_vec)
    }

    fn text(&mut self) -> Option<String> {
        String::from_utf8(self.bytes()?).ok()
    }

    fn path(&mut self) -> Option<PathBuf> {
        self.bytes().map(|bytes| PathBuf::from(OsString::from_vec(bytes)))
    }

    fn list<T, L: FromIterator<T>>(
        &mut self,
        mut take: impl FnMut(&mut Self) -> Option<T>,
    ) -> Option<L> {
        let mut items = Vec::new();
        while self.take(1)? == [1] {
            items.push(take(self)?);
        }
        Some(items.into_iter().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_launch_round_trips() {
        let plain = Launch {
            until: Boottime::now(),
            name: "sh".to_owned(),
            program: "/bin/sh".into(),
            arguments: vec!["-c".to_owned(), String::new(), "é\n".to_owned()],
            environment: BTreeMap::from([("PATH".to_owned(), "/bin".to_owned())]),
            working_dir: OsString::from_vec(vec![b'/', 0xff]).into(),
            account: None,
            limits: Limits::default(),
            cgroup: Group::default(),
            has_own_pids: false,
            last_pid: 4711,
            container: None,
        };
        let full = Launch {
            account: Some(Account {
                uid: 1,
                gid: 2,
                groups: vec![2, 3],
                label: "user \"x\"".to_owned(),
            }),
            limits: Limits { umask: Some(0o27), nice: Some(39), ..Limits::default() },
            cgroup: Group {
                guardian_dirs: vec!["/g".into()],
                members: vec![
                    Member { dir: "/a".into(), is_unified: true },
                    Member { dir: "/b".into(), is_unified: false },
                ],
                settings: vec![("/a/pids.max".into(), "5".to_owned())],
            },
            has_own_pids: true,
            container: Some(ContainerRef { socket: "/s".into(), name: "n".to_owned() }),
            ..plain.clone()
        };
        for launch in [plain, full] {
            let bytes = launch.encode();
            assert_eq!(Launch::decode(&bytes), Some(launch));
            for length in 0..bytes.len() {
                assert_eq!(Launch::decode(&bytes[..length]), None, "truncated to {length} bytes");
            }
        }
    }
}
