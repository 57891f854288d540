//! The specification of the process that a guardian starts, and its encoding.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::PathBuf;

use crate::cgroup::{Group, Member};
use crate::clock::Boottime;
use crate::engine::ContainerRef;

/// A fully resolved process specification.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Launch {
    /// The lease deadline. It stays in the past until the guardian is subscribed to a lease.
    pub until: Boottime,
    pub name: String,
    pub program: PathBuf,
    pub arguments: Vec<String>,
    pub environment: BTreeMap<String, String>,
    pub working_dir: PathBuf,
    /// The account to switch to. `None` keeps the worker's user.
    pub account: Option<Account>,
    pub limits: Limits,
    pub cgroup: Group,
    /// Whether the guardian may keep the cgroup for a later launch that describes the same one.
    pub may_keep_cgroup: bool,
    /// Whether the run gets a PID namespace.
    pub has_pid_namespace: bool,
    /// `None` if the run may reach stint's own files.
    pub isolation: Option<Isolation>,
    /// Whether the worker may release the processes that outlive the first one.
    pub leaves_background: bool,
    /// The host's most recent PID. PIDs in the run's namespace are allocated after it.
    pub last_pid: u32,
    /// If set, the guardian starts no process and guards this container.
    pub container: Option<ContainerRef>,
}

/// The paths that a run must not reach. All are canonical.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Isolation {
    pub mechanism: Mechanism,
    /// Files and directories, none of which is inside another.
    pub hidden: Vec<PathBuf>,
    /// The run's own directories inside the hidden ones.
    pub revealed: Vec<PathBuf>,
    /// The directories inside the hidden ones that the run may only read.
    pub readable: Vec<PathBuf>,
    /// The root of the [tree](crate::tree) that has the directories of jobs. It is hidden, or inside a hidden directory.
    pub tree: PathBuf,
    /// The symlinks that a mount namespace shows in hidden directories, with their targets.
    pub links: BTreeMap<PathBuf, PathBuf>,
    /// The source name of its covers, by which the worker recognizes the namespace when more paths must be hidden.
    pub label: String,
    /// A number that changes when one of the paths is replaced, so that the guardian prepares them again.
    pub version: u64,
}

/// A way to hide paths from a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mechanism {
    /// A mount namespace, which needs `CAP_SYS_ADMIN`.
    Mounts,
    /// A mount namespace inside a user namespace.
    UserNamespace,
    Landlock,
}

impl Mechanism {
    const ALL: [Self; 3] = [Self::Mounts, Self::UserNamespace, Self::Landlock];

    pub fn name(self) -> &'static str {
        match self {
            Self::Mounts => "a mount namespace",
            Self::UserNamespace => "a user namespace",
            Self::Landlock => "Landlock",
        }
    }
}

/// The user and groups that a process switches to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Account {
    pub uid: u32,
    pub gid: u32,
    /// The IDs of all of the user's groups.
    pub groups: Vec<u32>,
    /// The user and group as configured, for messages.
    pub label: String,
}

/// The limits that the forked child sets before it executes the job's program.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Limits {
    pub umask: Option<u64>,
    /// The nice value plus 20, which makes it unsigned: from 0 (highest priority) to 39.
    pub nice: Option<u64>,
    pub address_space: Option<u64>,
    pub processes: Option<u64>,
    pub cpu_seconds: Option<u64>,
    pub open_files: Option<u64>,
}

impl Launch {
    pub fn encode(&self) -> Vec<u8> {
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
            may_keep_cgroup,
            has_pid_namespace,
            isolation,
            leaves_background,
            last_pid,
            container,
        } = self;
        let mut writer = Writer(Vec::new());
        writer.number(until.nanoseconds());
        writer.text(name);
        writer.path(program);
        writer.list(arguments, |writer, argument| writer.text(argument));
        writer.list(environment, |writer, (name, value)| {
            writer.text(name);
            writer.text(value);
        });
        writer.path(working_dir);
        writer.list(account, |writer, Account { uid, gid, groups, label }| {
            writer.number(u64::from(*uid));
            writer.number(u64::from(*gid));
            writer.list(groups, |writer, group| writer.number(u64::from(*group)));
            writer.text(label);
        });
        let Limits { umask, nice, address_space, processes, cpu_seconds, open_files } = limits;
        for limit in [umask, nice, address_space, processes, cpu_seconds, open_files] {
            writer.list(limit, |writer, limit| writer.number(*limit));
        }
        writer.list(&cgroup.guardian_dirs, |writer, guardian_dir| writer.path(guardian_dir));
        writer.list(&cgroup.members, |writer, member| {
            writer.path(&member.dir);
            writer.number(u64::from(member.is_unified));
        });
        writer.list(&cgroup.settings, |writer, (file, value)| {
            writer.path(file);
            writer.text(value);
        });
        writer.number(u64::from(*may_keep_cgroup));
        writer.number(u64::from(*has_pid_namespace));
        writer.list(isolation, |writer, isolation| {
            let Isolation { mechanism, hidden, revealed, readable, tree, links, label, version } =
                isolation;
            writer.text(mechanism.name());
            for paths in [hidden, revealed, readable] {
                writer.list(paths, |writer, path| writer.path(path));
            }
            writer.path(tree);
            writer.list(links, |writer, (link, target)| {
                writer.path(link);
                writer.path(target);
            });
            writer.text(label);
            writer.number(*version);
        });
        writer.number(u64::from(*leaves_background));
        writer.number(u64::from(*last_pid));
        writer.list(container, |writer, ContainerRef { socket, name }| {
            writer.path(socket);
            writer.text(name);
        });
        writer.0
    }

    /// Returns `None` unless `bytes` came from [`Launch::encode`].
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let reader = &mut Reader(bytes);
        let launch = Self {
            until: Boottime::from_nanoseconds(reader.number()?),
            name: reader.text()?,
            program: reader.path()?,
            arguments: reader.list(Reader::text)?,
            environment: reader.list(|reader| Some((reader.text()?, reader.text()?)))?,
            working_dir: reader.path()?,
            account: reader.option(|reader| {
                Some(Account {
                    uid: reader.number_u32()?,
                    gid: reader.number_u32()?,
                    groups: reader.list(Reader::number_u32)?,
                    label: reader.text()?,
                })
            })?,
            limits: Limits {
                umask: reader.option(Reader::number)?,
                nice: reader.option(Reader::number)?,
                address_space: reader.option(Reader::number)?,
                processes: reader.option(Reader::number)?,
                cpu_seconds: reader.option(Reader::number)?,
                open_files: reader.option(Reader::number)?,
            },
            cgroup: Group {
                guardian_dirs: reader.list(Reader::path)?,
                members: reader.list(|reader| {
                    Some(Member { dir: reader.path()?, is_unified: reader.number()? == 1 })
                })?,
                settings: reader.list(|reader| Some((reader.path()?, reader.text()?)))?,
            },
            may_keep_cgroup: reader.number()? == 1,
            has_pid_namespace: reader.number()? == 1,
            isolation: reader.option(|reader| {
                let name = reader.text()?;
                Some(Isolation {
                    mechanism: Mechanism::ALL.into_iter().find(|it| it.name() == name)?,
                    hidden: reader.list(Reader::path)?,
                    revealed: reader.list(Reader::path)?,
                    readable: reader.list(Reader::path)?,
                    tree: reader.path()?,
                    links: reader.list(|reader| Some((reader.path()?, reader.path()?)))?,
                    label: reader.text()?,
                    version: reader.number()?,
                })
            })?,
            leaves_background: reader.number()? == 1,
            last_pid: reader.number_u32()?,
            container: reader.option(|reader| {
                Some(ContainerRef { socket: reader.path()?, name: reader.text()? })
            })?,
        };
        reader.0.is_empty().then_some(launch)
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
    fn list<T>(
        &mut self,
        items: impl IntoIterator<Item = T>,
        mut write_item: impl FnMut(&mut Self, T),
    ) {
        for item in items {
            self.0.push(1);
            write_item(self, item);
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

    fn number_u32(&mut self) -> Option<u32> {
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

    #[expect(clippy::option_option, reason = "the outer option reports invalid input")]
    fn option<T>(&mut self, read_item: impl FnMut(&mut Self) -> Option<T>) -> Option<Option<T>> {
        Some(self.list::<T, Vec<T>>(read_item)?.pop())
    }

    fn list<T, L: FromIterator<T>>(
        &mut self,
        mut read_item: impl FnMut(&mut Self) -> Option<T>,
    ) -> Option<L> {
        let mut items = Vec::new();
        while self.take(1)? == [1] {
            items.push(read_item(self)?);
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
            may_keep_cgroup: false,
            has_pid_namespace: false,
            isolation: None,
            leaves_background: false,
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
            may_keep_cgroup: true,
            has_pid_namespace: true,
            isolation: Some(Isolation {
                mechanism: Mechanism::Landlock,
                hidden: vec!["/data".into(), "/token".into()],
                revealed: vec!["/data/home".into()],
                readable: vec!["/data/results".into()],
                tree: "/data/places".into(),
                links: BTreeMap::from([("/data/.ssh".into(), "/data/home/.ssh".into())]),
                label: "stint".to_owned(),
                version: 7,
            }),
            leaves_background: true,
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
