//! Reads process information from `/proc`.

use std::collections::BTreeMap;
use std::{fs, io};

use rustix::process::{Pid, PidfdFlags, Signal, kill_process, pidfd_open, pidfd_send_signal};

/// A process, as `/proc/PID/stat` describes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stat {
    pub pid: Pid,
    /// The PID of its parent.
    pub parent: i32,
    /// The process group ID.
    pub group: i32,
    /// The session ID.
    pub session: i32,
    /// The start time in clock ticks since boot.
    pub started: u64,
    /// Whether the process has exited but has not been reaped.
    pub is_zombie: bool,
    /// Whether the process is stopped by a signal or a tracer.
    pub is_stopped: bool,
}

impl Stat {
    pub fn number(&self) -> i32 {
        self.pid.as_raw_nonzero().get()
    }

    /// Returns the PID and start time, which are unique within one boot.
    pub fn identity(&self) -> (i32, u64) {
        (self.number(), self.started)
    }

    /// Checks again whether this process exists and has not exited.
    pub(crate) fn is_alive(&self) -> bool {
        stat(self.pid).is_some_and(|now| now.identity() == self.identity() && !now.is_zombie)
    }
}

/// The length to which a `stat` file is read. The fields that we need come well before it.
const STAT_BYTES_MAX: usize = 1_024;

/// Lists all visible processes.
pub fn all() -> io::Result<Vec<Stat>> {
    all_except(None)
}

pub(crate) fn all_except(skipped: Option<Pid>) -> io::Result<Vec<Stat>> {
    let mut found = Vec::new();
    for entry in fs::read_dir("/proc")? {
        let name = entry?.file_name();
        let pid = name.to_str().and_then(|name| name.parse().ok()).and_then(Pid::from_raw);
        // Skip processes that exit during the scan.
        found.extend(pid.filter(|_| pid != skipped).and_then(stat));
    }
    Ok(found)
}

/// Reads one process, if it exists.
pub fn stat(pid: Pid) -> Option<Stat> {
    let file = fs::File::open(format!("/proc/{}/stat", pid.as_raw_nonzero())).ok()?;
    let mut bytes = [0; STAT_BYTES_MAX];
    let count = rustix::io::read(file, &mut bytes).ok()?;
    parse_stat(pid, &String::from_utf8_lossy(bytes.get(..count)?))
}

/// Returns a process's name, with control characters replaced.
pub fn name(pid: Pid) -> Option<String> {
    let name = fs::read(format!("/proc/{}/comm", pid.as_raw_nonzero())).ok()?;
    let name = String::from_utf8_lossy(name.trim_ascii_end()).into_owned();
    Some(name.replace(char::is_control, " "))
}

/// Returns the descendants of `ancestor`, including zombies.
pub fn descendants(processes: &[Stat], ancestor: Pid) -> Vec<Stat> {
    let mut children: BTreeMap<i32, Vec<&Stat>> = BTreeMap::new();
    for process in processes {
        children.entry(process.parent).or_default().push(process);
    }
    let mut found = Vec::new();
    let mut waiting = vec![ancestor.as_raw_nonzero().get()];
    while let Some(parent) = waiting.pop() {
        for child in children.remove(&parent).unwrap_or_default() {
            waiting.push(child.number());
            found.push(*child);
        }
    }
    found
}

/// The kernel's counter of PIDs, in the reader's namespace. While it stands still, no process or thread is created.
#[derive(Debug)]
pub struct LastPid(Option<fs::File>);

impl Default for LastPid {
    fn default() -> Self {
        Self(fs::File::open("/proc/sys/kernel/ns_last_pid").ok())
    }
}

impl LastPid {
    /// Returns the most recently allocated PID, if the kernel shows it.
    pub fn read(&self) -> Option<u32> {
        let mut bytes = [0; 16];
        let count = rustix::io::pread(self.0.as_ref()?, &mut bytes, 0).ok()?;
        str::from_utf8(bytes.get(..count)?).ok()?.trim().parse().ok()
    }
}

/// Returns a pidfd, which refers to this process even after another has got its PID.
pub(crate) fn pin(process: &Stat) -> Option<std::os::fd::OwnedFd> {
    pidfd_open(process.pid, PidfdFlags::empty()).ok().filter(|_| process.is_alive())
}

/// Signals a process and returns whether that succeeded. A process that has reused the PID is not signaled.
pub fn signal(process: &Stat, signal: Signal) -> bool {
    if pin(process).is_some_and(|pidfd| pidfd_send_signal(pidfd, signal).is_ok()) {
        return true;
    }
    // Linux before 5.3 and some sandboxes have no pidfds. The kernel allocates PIDs in a cycle, so this hits another
    // process only if the old one is reaped, and that cycle reaches its PID, between the two calls.
    process.is_alive() && kill_process(process.pid, signal).is_ok()
}

/// Parses the fields after the name, which may contain spaces and parentheses.
fn parse_stat(pid: Pid, text: &str) -> Option<Stat> {
    let (_, fields) = text.rsplit_once(')')?;
    let fields: Vec<_> = fields.split_ascii_whitespace().collect();
    Some(Stat {
        pid,
        parent: fields.get(1)?.parse().ok()?,
        group: fields.get(2)?.parse().ok()?,
        session: fields.get(3)?.parse().ok()?,
        started: fields.get(19)?.parse().ok()?,
        is_zombie: matches!(*fields.first()?, "Z" | "X"),
        is_stopped: matches!(*fields.first()?, "T" | "t"),
    })
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};
    use std::process::Command;

    use super::*;

    #[test]
    fn stat_parses_a_name_with_parentheses() {
        let pid = Pid::from_raw(7).unwrap();
        let text = "7 (a) R) Z 1 5 6 0 -1 0 0 0 0 0 0 0 0 0 20 0 1 0 4711 0 0";
        let expected = Stat {
            pid,
            parent: 1,
            group: 5,
            session: 6,
            started: 4711,
            is_zombie: true,
            is_stopped: false,
        };
        assert_eq!(parse_stat(pid, text), Some(expected));
        assert_eq!(parse_stat(pid, "7 (a"), None);
    }

    #[test]
    fn descendants_include_grandchildren() {
        let script = "sh -c 'sleep 600 & echo $!; wait'";
        let mut child = Command::new("sh")
            .args(["-c", script])
            .stdout(std::process::Stdio::piped())
            .spawn()
            .unwrap();
        let mut line = String::new();
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut line).unwrap();
        let grandchild = Pid::from_raw(line.trim().parse().unwrap()).unwrap();
        let me = rustix::process::getpid();
        let found = descendants(&all().unwrap(), me);
        let sleeper = *found.iter().find(|process| process.pid == grandchild).unwrap();
        let another = Stat { started: sleeper.started - 1, ..sleeper };
        assert!(!signal(&another, Signal::KILL), "signaled a reused PID");
        assert!(signal(&sleeper, Signal::KILL));
        child.kill().unwrap();
        child.wait().unwrap();
    }
}
