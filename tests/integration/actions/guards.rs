//! Checks that a job cannot run programs outside `directories`, use file descriptors that its worker
//! inherited, or read the data directory.

#![cfg(all_tests)]

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;

use super::scripts::run;
use crate::integration::upgrade::installation::Installation;
use crate::support::cluster::path;
use crate::support::remote::RemoteWorker;
use crate::support::{Cluster, Options};

const DECLARED: &str = r#"
[actions]
alias.command = ["$DIR/allowed/alias"]
link.command = ["$DIR/other/link"]
searched = { command = ["true"], environment.PATH = "$DIR/allowed:/usr/bin:/bin" }
cwd = { command = ["/proc/self/cwd$DIR/allowed/ok"], working_dir = "$DIR/other" }
path = { command = ["$DIR/allowed/ok"], environment.PATH = "$DIR/other:/usr/bin" }
bash = { command = ["$DIR/allowed/ok"], environment.BASH_ENV = "$DIR/other/ok" }
nice = { command = ["$DIR/allowed/ok"], nice = -20 }
"#;

fn mode(path: &Path) -> String {
    format!("{:o}", fs::metadata(path).expect("I/O error").permissions().mode() & 0o777)
}

fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, Permissions::from_mode(mode)).expect("I/O error");
}

#[test]
fn directories_are_checked_at_every_start() {
    let temporary = tempfile::tempdir().unwrap();
    let dir = temporary.path().canonicalize().unwrap();
    for name in ["allowed", "other"] {
        fs::create_dir(dir.join(name)).unwrap();
        fs::write(dir.join(name).join("ok"), "#!/bin/sh\necho $0\n").unwrap();
        set_mode(&dir.join(name).join("ok"), 0o755);
    }
    for link in ["allowed/alias", "allowed/true", "other/link"] {
        symlink(dir.join("allowed/ok"), dir.join(link)).unwrap();
    }
    let (user, dir_text) = (rustix::process::geteuid().as_raw(), path(&dir));
    let worker = format!(
        "declared_actions = {{ users = ['{user}'], directories = ['{dir_text}/allowed'] }}"
    );
    let cluster = Cluster::start(&Options { worker: worker.leak(), ..Options::one_replica() });
    cluster.wait_for_newest_level();
    cluster.apply(&DECLARED.replace("$DIR", dir_text));
    assert_eq!(run(&cluster, "alias", "").out, [format!("{dir_text}/allowed/alias")]);
    assert_eq!(run(&cluster, "link", "").job["status"], "done");
    assert_eq!(run(&cluster, "searched", "").job["status"], "done");

    fs::remove_file(dir.join("other/link")).unwrap();
    symlink(dir.join("other/ok"), dir.join("other/link")).unwrap();
    run(&cluster, "link", "").assert_failed("is not below");
    fs::remove_file(dir.join("allowed/true")).unwrap();
    run(&cluster, "searched", "").assert_failed("bin/true is not below");
    for reason in [
        "not in /proc",
        "the action's PATH contains",
        "the action sets BASH_ENV",
        "the action sets nice = -20",
    ] {
        cluster.wait_for_log(0, reason);
    }
}

#[test]
fn a_job_gets_no_descriptor_that_its_worker_inherited() {
    let actions = "[actions.isolated]\ncommand = ['sh', '-c', '{param:script}']\n\
                   [actions.shared]\ncommand = ['sh', '-c', '{param:script}']\nprivate_pids = false";
    let mut cluster = Cluster::prepare(&Options { actions, ..Options::one_replica() });
    let installation = Installation::new();
    installation.install(r#"exec "$REAL" "$@" 3< "$0" 9< "$0""#);
    cluster.replicas[0].program = installation.program();
    cluster.spawn(0);
    cluster.wait_until_healthy();
    let inherited = fs::read_link(format!("/proc/{}/fd/9", cluster.pid(0))).unwrap();
    assert_eq!(inherited.file_name(), installation.program().file_name());
    for action in ["isolated", "isolated", "shared"] {
        assert_eq!(run(&cluster, action, "ls /proc/$$/fd; true").out, ["0", "1", "2"], "{action}");
    }
}

#[test]
fn data_directories_and_backups_are_private() {
    let mut cluster = Cluster::for_remote_workers(Options::one_replica());
    let data_dir = cluster.replicas[0].data_dir.clone();
    assert_eq!(mode(&data_dir), "700");
    // Earlier releases created it like this under the usual umask.
    set_mode(&data_dir, 0o755);
    cluster = cluster.start_replicas();
    assert_eq!(mode(&data_dir), "700");

    let remote = RemoteWorker::new(&cluster, "").start(&cluster);
    assert_eq!(mode(&remote.file("data")), "700");

    let (backup, leftover) = (cluster.dir().join("backup"), cluster.dir().join("backup.partial"));
    fs::write(&leftover, "").unwrap();
    set_mode(&leftover, 0o644);
    cluster.stint_with_retry(&["backup", path(&backup)]);
    assert_eq!(mode(&backup), "600");

    cluster.stop(0);
    set_mode(&data_dir, 0o750);
    let _cluster = cluster.start_replicas();
    assert_eq!(mode(&data_dir), "750", "access for the group is the operator's choice");
}
