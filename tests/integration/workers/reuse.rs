//! Consecutive runs under one guardian, which keeps their cgroups and mounts. These tests need root.

#![cfg(all_tests)]

use std::fs;
use std::path::{Path, PathBuf};

use rustix::process::Signal;
use serde_json::json;

use super::small_cluster;
use crate::integration::actions::scripts::{FinishedJob, wait_for_finish};
use crate::integration::stats::usage;
use crate::support::remote::RemoteWorker;
use crate::support::{Cluster, guardians, wait_for};

/// Prints the guardian's identity and the run's cgroup directories, and then runs the job's script.
const SHELL: &str = r#"shell = '''
read -r stat < /proc/$PPID/stat; set -- $stat; echo $1 ${22}
while IFS=: read -r _ kind path; do
  [ -z "$kind" ] && [ -d /sys/fs/cgroup/unified ] && kind=unified
  case $path in */stint-*/[0-9]*) dirs="$dirs /sys/fs/cgroup/$kind$path"; esac
done < /proc/self/cgroup
echo $dirs
each() { for dir in $dirs; do for name; do [ ! -e $dir/$name ] || echo $dir/$name; done; done; }
eval "$STINT_PARAM_SCRIPT"
'''"#;

/// A worker that runs one job at a time, in a mount namespace that no other test changes.
struct Host {
    worker: RemoteWorker,
    cluster: Cluster,
}

impl Host {
    fn start(lease_ttl: &str) -> Self {
        let cluster = small_cluster();
        let config = format!(
            "[worker]\nruns_max = 1\ndeclared_actions = true\nlease_ttl = '{lease_ttl}'\n\
             [actions.plain]\n{SHELL}\n[actions.open]\nprivate_pids = false\n{SHELL}\n\
             [actions.root]\nuser = 'root'\n{SHELL}\n[actions.host]\nuser = 'root'\nprivate_pids = false\n{SHELL}\n\
             [actions.limited]\nmemory = '16MiB'\npids = 20\nnice = 5\n{SHELL}"
        );
        let mut worker = RemoteWorker::new(&cluster, &config);
        // The shell takes the first argument, `worker`, for the name of its script.
        let program = std::mem::replace(&mut worker.program, "/bin/sh".into());
        // Even a private copy of a mount disappears when another test deletes its mount point.
        let without_others = r#"findmnt -rno TARGET | grep -E "^/(tmp|run/(netns|docker)|var/lib/docker)/" |
            while read -r point; do case $PWD/ in "$point"/*) ;; *) umount --lazy "$point"; esac; done
            exec "$0" worker "$@""#;
        worker.write(
            "worker",
            &format!(
                "exec unshare --mount sh -c '{without_others}' '{}' \"$@\"",
                program.display()
            ),
        );
        Self { worker: worker.start(&cluster), cluster }
    }

    /// Queues these actions and scripts after one more job, because nothing is kept from a guardian's first run.
    fn submit<const N: usize>(&self, jobs: [(&str, &str); N]) -> (String, [String; N]) {
        let submit = |(action, script): (&str, &str)| {
            let job = json!({"action": action, "onWorkerLoss": "abandon", "parameters": {"script": script}});
            self.cluster.submit(0, &job.to_string())
        };
        (submit((jobs[0].0, ":")), jobs.map(submit))
    }

    /// Runs jobs in order, the last under the same guardian as the first. On a slow machine, the idle guardian can
    /// expire between them, and the jobs are repeated.
    fn run<const N: usize>(&self, jobs: [(&str, &str); N]) -> [FinishedJob; N] {
        wait_for("one guardian to run the jobs", || {
            let (first, ids) = self.submit(jobs);
            let done = ids.map(|id| wait_for_finish(&self.cluster, &id));
            let first = wait_for_finish(&self.cluster, &first);
            if first.out[0] == done[N - 1].out[0] { Ok(done) } else { Err(format!("{done:?}")) }
        })
    }

    /// Starts a job in a kept cgroup, with a process that only its guardian or its cgroup can find.
    fn start_daemon(&self, action: &str) -> Vec<PathBuf> {
        let file = self.worker.file("daemon");
        let script = format!(
            "[ ${{dirs##*/}} != $STINT_LEASE ] || {{ echo > {0}; exit; }}; \
             (env -i setsid sh -c \"echo $dirs > {0}; exec sleep 600\" &); sleep 600",
            file.display()
        );
        wait_for("a job in a kept cgroup", || {
            self.worker.write("daemon", "");
            self.submit([(action, ":"), (action, &script)]);
            self.worker.wait_for_text("daemon", "\n");
            let dirs = paths(&self.worker.read("daemon"));
            if dirs.is_empty() { Err("the guardian has expired") } else { Ok(dirs) }
        })
    }

    fn signal_guardians(&self, signal: Signal) {
        guardians::signal(&guardians::guardians(self.worker.pid()), signal);
    }
}

fn paths(line: &str) -> Vec<PathBuf> {
    line.split_whitespace().map(PathBuf::from).collect()
}

fn has_processes(dir: &Path) -> bool {
    fs::read(dir.join("cgroup.procs")).is_ok_and(|pids| !pids.is_empty())
}

fn wait_until_none(what: &str, dirs: &[PathBuf], is_left: fn(&Path) -> bool) {
    assert!(!dirs.is_empty(), "the job had no cgroup");
    wait_for(what, || dirs.iter().find(|dir| is_left(dir)).map_or(Ok(()), Err));
}

#[test]
#[ignore = "needs only root"]
fn a_kept_cgroup_carries_nothing_over() {
    let host = Host::start("1m");
    an_unchanged_cgroup_is_kept(&host);
    a_removed_cgroup_is_created_again(&host);
    usage_starts_at_zero(&host);
    limits_are_those_of_the_action(&host);
    a_memory_kill_is_reported_once(&host);
    other_teams_get_other_cgroups(&host);
    no_process_or_descriptor_is_inherited(&host);
}

fn an_unchanged_cgroup_is_kept(host: &Host) {
    let inode = ("plain", "exec stat -c %i ${dirs##* }");
    let mut inodes = host.run([inode; 4]).map(|job| job.out[2].clone()).to_vec();
    // The kernel does not always release a process and its memory in time for the next run.
    inodes.dedup();
    assert!(inodes.len() < 4, "{inodes:?}");
}

fn a_removed_cgroup_is_created_again(host: &Host) {
    let file = host.worker.file("dirs").display().to_string();
    let (save, remove) = (format!("echo $dirs > {file}"), format!("rmdir $(cat {file})"));
    let [first, _, next] = host.run([("plain", &save), ("open", &remove), ("plain", ":")]);
    assert_eq!(next.out, first.out);
}

fn usage_starts_at_zero(host: &Host) {
    let file = host.worker.file("cache");
    let cache = format!("head -c 20M /dev/zero > {}", file.display());
    let compute = "perl -e '$x = 1 x 20e6; 1 until (times)[0] > 0.1'";
    let [computed, first, cached, second] =
        host.run([compute, ":", &cache, ":"].map(|it| ("plain", it)));
    assert!(usage(&computed.job).0 > 0.1, "{computed:?}");
    for (heavy, light) in [(computed, first), (cached, second)] {
        let (seconds, bytes) = usage(&light.job);
        assert!(usage(&heavy.job).1 > 16 << 20, "{heavy:?}");
        assert!(seconds < 0.1 && bytes < 8 << 20, "{light:?}");
    }
}

fn limits_are_those_of_the_action(host: &Host) {
    let files = "$(each cpu.shares cpu.weight pids.max memory.limit_in_bytes memory.max)";
    let show = &format!("cat {files}");
    let change = &format!(
        "for file in {files}; do case ${{file##*/}} in memory*) echo 64M;; *) echo 77; esac > $file; done; {show}"
    );
    let [plain, limited] = ["plain", "limited"].map(|action| {
        let [before, changed, after] = host.run([(action, show), (action, change), (action, show)]);
        assert_ne!(changed.out[2..], before.out[2..]);
        assert_eq!(after.out[2..], before.out[2..]);
        after
    });
    assert!(limited.out.contains(&"20".to_owned()), "{limited:?}");
    let [_, other] = host.run([("limited", ":"), ("plain", show)]);
    assert_eq!(other.out[2..], plain.out[2..]);
}

fn a_memory_kill_is_reported_once(host: &Host) {
    let hungry = "dd if=/dev/zero of=/dev/null bs=64M count=1";
    let [killed, failed] = host.run([("limited", hungry), ("limited", "exit 1")]);
    assert!(killed.rest.contains("out of memory"), "{killed:?}");
    assert!(!failed.rest.contains("out of memory"), "{failed:?}");
}

fn other_teams_get_other_cgroups(host: &Host) {
    host.cluster.apply("set = 'teams'\nteams.web.users = ['nobody']\nteams.etl.users = ['daemon']");
    for (team, user) in [("web", "nobody"), ("etl", "daemon")] {
        host.cluster.apply(&format!(
            "set = '{team}'\nteam = '{team}'\n[actions.{team}]\nuser = '{user}'\n{SHELL}"
        ));
    }
    super::wait_until_offered(&host.cluster, "etl", 1);
    let [web, etl] = host.run([("web", ":"), ("etl", ":")]);
    assert_ne!(web.out[1], etl.out[1]);
}

fn no_process_or_descriptor_is_inherited(host: &Host) {
    let list = "set -- /proc/[0-9]*; echo $#; exec ls /proc/self/fd";
    let [_, next] = host.run([("plain", "(setsid sleep 0.2 &)"), ("plain", list)]);
    // The processes are the guardian and the shell. The last descriptor is that of the listing.
    assert_eq!(next.out[2..], ["2", "0", "1", "2", "3"]);
    wait_until_none("the idle guardian to remove its cgroup", &paths(&next.out[1]), Path::exists);
}

#[test]
#[ignore = "needs only root"]
fn kept_mounts_are_always_those_of_the_host() {
    let host = Host::start("1m");
    let dir = host.worker.file("mounted").display().to_string();
    fs::create_dir(&dir).unwrap();
    let mount = format!("mount -t tmpfs none {dir} && touch {dir}/file");
    let list = format!("ls {dir}; grep shared: /proc/self/mountinfo");

    let [first, second] = host.run([("plain", "stat -c %z /proc; sleep 0.02"); 2]);
    assert_eq!(first.out[2], second.out[2], "/proc was mounted again");
    for change in [&mount, "mount --make-shared /"] {
        let [changed, next] = host.run([("root", &format!("{change}; {list}")), ("root", &list)]);
        assert_eq!((changed.out.len(), next.out.len()), (3, 2), "{changed:?} {next:?}");
    }
    // A job without a namespace changes the worker's own mounts.
    let [_, _, next] = host.run([("plain", ":"), ("host", &mount), ("plain", &list)]);
    assert_eq!(next.out[2..], ["file"]);
    let unmount = format!("while umount {dir}; do :; done");
    let [_, _, next] = host.run([("plain", ":"), ("host", &unmount), ("plain", &list)]);
    assert_eq!(next.out.len(), 2, "{next:?}");
}

#[test]
#[ignore = "needs only root"]
fn a_run_in_a_kept_cgroup_is_fenced() {
    let host = Host::start("5s");
    let dirs = host.start_daemon("open");
    host.signal_guardians(Signal::KILL);
    wait_until_none("the worker to kill the run", &dirs, Path::exists);

    let dirs = host.start_daemon("plain");
    host.worker.signal(Signal::STOP);
    host.signal_guardians(Signal::STOP);
    assert!(has_processes(&dirs[0]));
    wait_until_none("the kernel to kill the run", &dirs, has_processes);
    host.worker.signal(Signal::CONT);
    wait_until_none("the worker to remove the cgroup", &dirs, Path::exists);
}

/// The run's record is not synced, so a cut of the disk's power can leave it empty.
#[test]
#[ignore = "needs only root"]
fn a_restart_ends_the_run_in_a_kept_cgroup_even_without_its_record() {
    let mut host = Host::start("5s");
    for loses_record in [false, true] {
        let dirs = host.start_daemon("open");
        host.worker.signal(Signal::STOP);
        host.signal_guardians(Signal::KILL);
        host.worker.kill();
        if loses_record {
            for record in fs::read_dir(host.worker.file("data/runs")).unwrap() {
                fs::write(record.unwrap().path(), "").unwrap();
            }
        }
        assert!(has_processes(&dirs[0]));

        host.worker.spawn(&host.cluster);
        host.run([("open", ":")]);

        assert!(!dirs.iter().any(|dir| dir.exists()), "{loses_record}: {dirs:?}");
    }
}

#[test]
#[ignore = "needs only root"]
fn a_worker_removes_only_the_cgroups_of_dead_workers() {
    let mut host = Host::start("1m");
    let [job] = host.run([("plain", ":")]);
    let of_worker: Vec<_> =
        paths(&job.out[1]).iter().map(|it| it.parent().unwrap().to_owned()).collect();
    let of_guardians: Vec<_> = of_worker.iter().map(|dir| dir.join("guardians")).collect();
    let start_another = |cluster| drop(RemoteWorker::new(cluster, "").start(cluster));
    // A released version has no lock, and may be idle.
    let of_release = of_worker[0].with_extension("released");
    fs::create_dir(&of_release).unwrap();
    wait_until_none("the worker to be idle", &of_guardians, has_processes);

    start_another(&host.cluster);
    fs::remove_dir(of_release).expect("a released version's cgroup was removed");
    assert!(of_guardians.iter().all(|dir| dir.exists()), "an idle worker's cgroup was removed");

    let of_run = host.start_daemon("open");
    host.worker.signal(Signal::STOP);
    host.signal_guardians(Signal::KILL);
    host.worker.kill();
    start_another(&host.cluster);
    assert!(of_run.iter().all(|dir| has_processes(dir)), "another worker's run was disturbed");

    let pids = fs::read_to_string(of_run[0].join("cgroup.procs")).unwrap();
    guardians::signal(
        &pids.lines().map(|pid| pid.parse().unwrap()).collect::<Vec<_>>(),
        Signal::KILL,
    );
    wait_until_none("the run to end", &of_run, has_processes);
    start_another(&host.cluster);
    wait_until_none("the cgroups to be removed", &of_worker, Path::exists);
}
