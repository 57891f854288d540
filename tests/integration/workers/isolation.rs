//! Jobs cannot reach stint's own files, whichever mechanism the host offers.

use std::fs;

use serde_json::json;

use super::capabilities::{ACCEPTS_ALL, UNPRIVILEGED, start_unprivileged, submit_blocked};
use super::{small_cluster, wait_for_list_text};
use crate::integration::actions::scripts::{run, start_job, wait_for_finish};
use crate::support::cluster::path;
use crate::support::remote::RemoteWorker;
use crate::support::{Cluster, Options, text};

const ACTIONS: &str = r#"
[actions]
sh.shell = 'eval "$STINT_PARAM_SCRIPT"'
other.shell = 'eval "$STINT_PARAM_SCRIPT"'
"#;

/// Prints each kind of access that succeeds. Its arguments are files.
const TRY: &str = r#"try() { for file; do
    cat "$file" > /dev/null && echo "read $file"
    (: >> "$file") && echo "write $file"
    mv "$file" "$HOME/moved" && echo "move $file"
done; true; }"#;

/// The ways in which a host can limit a worker. As root, they select a mount namespace, a user namespace and Landlock.
#[derive(Debug, Clone, Copy)]
pub(super) enum Host {
    Unrestricted,
    Unprivileged,
    WithoutNamespaces,
}

pub(super) const HOSTS: [Host; 3] =
    [Host::Unrestricted, Host::Unprivileged, Host::WithoutNamespaces];

/// Starts a cluster, and a worker that has the secret `db` and keeps large results.
pub(super) fn start(host: Host) -> (Cluster, RemoteWorker) {
    let cluster = small_cluster();
    let remote = RemoteWorker::new(
        &cluster,
        &format!("{ACCEPTS_ALL}secrets_dir = 'secrets'\nresults_dir = 'results'"),
    );
    fs::create_dir(remote.file("secrets")).expect("I/O error");
    remote.write("secrets/db", "x9-kq2-Lmn4z");
    let remote = match host {
        Host::Unrestricted => remote.start(&cluster),
        Host::Unprivileged => start_unprivileged(&cluster, remote, UNPRIVILEGED),
        Host::WithoutNamespaces => remote.without("unshare").start(&cluster),
    };
    cluster.apply(ACTIONS);
    (cluster, remote)
}

/// Runs a script that must succeed, and returns its standard output.
#[track_caller]
pub(super) fn output(cluster: &Cluster, action: &str, script: &str) -> Vec<String> {
    let finished = run(cluster, action, &format!("{TRY}\n{script}"));
    assert_eq!(finished.job["status"], "done", "{script}: {}\n{}", finished.job, finished.rest);
    finished.out
}

#[test]
fn a_job_cannot_reach_its_workers_files_or_memory() {
    for host in HOSTS {
        let (cluster, remote) = start(host);
        let (dir, pid) = (remote.file(""), remote.pid());
        let dir = path(&dir);
        let script = format!(
            "cd {dir} && cat log > /dev/null && try data/identity.json worker.toml secrets/db /proc/{pid}/environ \
             /proc/{pid}/root{dir}data/identity.json /proc/$PPID/environ"
        );
        // The log shows that other files stay readable. The later runs get the guardian's prepared rules.
        for _ in 0..3 {
            let found = output(&cluster, "sh", &script);
            assert_eq!(found, [""; 0], "{host:?}");
        }
    }
}

#[cfg(all_tests)]
#[test]
fn a_job_cannot_read_the_invitation_in_the_arguments() {
    let (cluster, remote) = start(Host::Unprivileged);
    let script = format!(r"tr '\0' ' ' < /proc/{}/cmdline", remote.pid());
    let arguments = output(&cluster, "sh", &script).concat();
    assert!(arguments.contains("worker run") && !arguments.contains("invit"), "{arguments}");
}

#[cfg(all_tests)]
#[test]
fn standard_input_keeps_its_path_in_later_runs() {
    for host in HOSTS {
        let (cluster, _remote) = start(host);
        for _ in 0..3 {
            assert_eq!(
                output(&cluster, "sh", "readlink /proc/self/fd/0"),
                ["/dev/null"],
                "{host:?}"
            );
        }
    }
}

#[cfg(all_tests)]
#[test]
fn a_careless_script_cannot_destroy_a_worker() {
    for host in HOSTS {
        let (cluster, remote) = start(host);
        let dir = remote.file("");
        let dir = path(&dir).trim_end_matches('/');
        let script = format!(
            "umount -l {dir}/data; mv {dir} {dir}.moved; rm -rf {dir}/*; touch {dir}/data/new; true"
        );
        output(&cluster, "sh", &script);
        for name in ["data/identity.json", "worker.toml", "secrets/db"] {
            assert!(!remote.read(name).is_empty(), "{host:?}: {name}");
        }
        assert!(!remote.file("data/new").exists(), "{host:?}");
        assert_eq!(output(&cluster, "sh", "echo alive"), ["alive"]);
    }
}

#[cfg(all_tests)]
#[test]
fn a_replaced_file_is_hidden_from_later_jobs() {
    for host in HOSTS {
        let (cluster, remote) = start(host);
        let config = remote.file("worker.toml");
        for _ in 0..3 {
            assert_eq!(
                output(&cluster, "sh", &format!("try {}", path(&config))),
                [""; 0],
                "{host:?}"
            );
            fs::copy(&config, remote.file("new")).unwrap();
            fs::rename(remote.file("new"), &config).unwrap();
        }
    }
}

#[cfg(all_tests)]
#[test]
fn a_replaced_file_is_hidden_from_a_running_job() {
    for host in HOSTS {
        let (cluster, remote) = start(host);
        remote.write("replaced", "");
        let dir = remote.file("");
        let script = format!(
            "cd {}; echo waiting; until [ -s replaced ]; do sleep 0.05; done
            while cat worker.toml > /dev/null; do sleep 0.05; done; echo kept > ~/file && cat ~/file",
            path(&dir)
        );
        let id = start_job(&cluster, &json!({"action": "sh", "parameters": {"script": script}}));

        fs::copy(remote.file("worker.toml"), remote.file("new")).unwrap();
        fs::rename(remote.file("new"), remote.file("worker.toml")).unwrap();
        remote.write("replaced", "yes");

        assert_eq!(wait_for_finish(&cluster, &id).out, ["waiting", "kept"], "{host:?}");
    }
}

#[cfg(all_tests)]
#[test]
fn each_action_has_a_home_of_its_own() {
    for host in HOSTS {
        let (cluster, _remote) = start(host);
        let home = output(&cluster, "sh", r#"echo kept > ~/file && echo "$HOME""#).remove(0);
        let other = format!("ls -A ~; try {home}/file");
        assert_eq!(output(&cluster, "other", &other), [""; 0], "{host:?}");
        assert_eq!(output(&cluster, "sh", "cat ~/file; rm $(mktemp)"), ["kept"], "{host:?}");
    }
}

#[cfg(all_tests)]
#[test]
fn a_warm_process_reaches_only_its_own_workspace() {
    let workflow = r#"
        [actions.write]
        reuse = 10
        shell = """
        while :; do
            echo mine > "$STINT_WORKSPACE/file"
            find "${STINT_WORKSPACE%%.jobs/*}.jobs" -name file -exec cat {} + > "$STINT_RESULT"
            echo 0 >&0
            read -r next || exit 0
            STINT_WORKSPACE=$(echo "$next" | sed 's/.*"STINT_WORKSPACE":"\\([^"]*\\).*/\\1/')
            STINT_RESULT=$(echo "$next" | sed 's/.*"STINT_RESULT":"\\([^"]*\\).*/\\1/')
        done"""
        [actions.flow]
        workspace = true
        steps.write.action = "write"
    "#;
    for host in HOSTS {
        let (cluster, _remote) = start(host);
        cluster.apply(workflow);
        for _ in 0..3 {
            let id = cluster.submit(0, &json!({"action": "flow"}).to_string());
            assert_eq!(cluster.wait_for_finish(0, &id)["status"], "done", "{host:?}");
        }
        let steps = cluster.list(0, "action=write").unwrap();
        let results: Vec<_> =
            steps.iter().map(|step| cluster.job(0, text(&step["id"]))["result"].clone()).collect();
        assert_eq!(results, ["mine\n"; 3], "{host:?}");
    }
}

#[cfg(all_tests)]
#[test]
fn replicas_on_one_host_hide_each_others_files() {
    let cluster = Cluster::start(&Options { actions: ACTIONS, tls: true, ..Options::default() });
    let files = cluster
        .replicas
        .iter()
        .flat_map(|replica| [replica.config.clone(), replica.data_dir.join("format.toml")]);
    let files: Vec<_> = files.inspect(|file| assert!(file.exists())).collect();
    let names: Vec<_> = files.iter().map(|file| path(file)).collect();
    assert_eq!(output(&cluster, "sh", &format!("try {}", names.join(" "))), [""; 0]);
}

#[cfg(all_tests)]
#[test]
fn only_the_backup_job_reaches_the_backups() {
    let worker = "declared_actions = true";
    let cluster = Cluster::start(&Options { worker, actions: ACTIONS, ..Options::one_replica() });
    let volume = tempfile::tempdir().unwrap();
    let (dir, identity) =
        (volume.path().join("backups"), cluster.replicas[0].data_dir.join("format.toml"));
    cluster.apply(&format!(
        "[cluster.backup]\nschedule = '@yearly'\ndirectory = '{}'\ncopy = 'test -s \"$STINT_BACKUP\" && ! cat {}'",
        path(&dir),
        path(&identity)
    ));
    for _ in 0..2 {
        let id = cluster.submit(0, &json!({"action": "cluster.backup"}).to_string());
        let backup = wait_for_finish(&cluster, &id);
        assert_eq!(backup.job["status"], "done", "{}", backup.rest);
    }
    let file = fs::read_dir(&dir)
        .unwrap()
        .flatten()
        .find(|it| it.path().extension().is_some_and(|it| it == "backup"));
    assert_eq!(output(&cluster, "sh", &format!("try {}", path(&file.unwrap().path()))), [""; 0]);
}

#[cfg(all_tests)]
#[test]
fn a_hidden_working_directory_is_explained() {
    let (cluster, remote) = start(Host::Unrestricted);
    let dir = remote.file("secrets");
    cluster.apply(&format!("[actions.inside]\nshell = 'true'\nworking_dir = '{}'", path(&dir)));
    let job = cluster.wait_for_finish(0, &cluster.submit(0, r#"{"action": "inside"}"#));
    assert!(job.to_string().contains("which belongs to stint"), "{job}");
}

#[test]
#[ignore = "needs only root"]
fn only_an_action_that_names_root_is_exempt() {
    let cluster = small_cluster();
    let remote =
        RemoteWorker::new(&cluster, &format!("{ACCEPTS_ALL}default_user = 'root'")).start(&cluster);
    cluster.apply(&format!("{ACTIONS}other.user = 'root'"));
    let script =
        format!("! cat {} > /dev/null || echo read", path(&remote.file("data/identity.json")));
    assert_eq!(output(&cluster, "sh", &script), [""; 0]);
    assert_eq!(output(&cluster, "other", &script), ["read"]);
}

#[cfg(all_tests)]
#[test]
fn a_worker_without_isolation_refuses_declared_actions() {
    let cluster = small_cluster();
    let config = format!("{ACCEPTS_ALL}[actions.local]\nshell = 'true'");
    let remote = RemoteWorker::new(&cluster, &config).without("unshare,new_calls").start(&cluster);
    cluster.apply("[actions.declared]\nshell = 'true'");
    let id = submit_blocked(&cluster, "declared", "worker.require_isolation = false");
    cluster.run_job(0, r#"{"action": "local"}"#);
    wait_for_list_text(&cluster, "jobs are not isolated");

    remote.write("worker.toml", &format!("{ACCEPTS_ALL}require_isolation = false"));
    remote.signal(rustix::process::Signal::HUP);
    cluster.wait_for_status(0, &id, "done");
}

#[cfg(all_tests)]
#[test]
fn the_limits_of_landlock_are_a_note_not_a_problem() {
    let (cluster, _remote) = start(Host::WithoutNamespaces);
    wait_for_list_text(&cluster, "cannot create files directly");
    cluster.stint(&["status"]).assert_code(0);
}
