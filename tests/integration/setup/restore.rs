//! Remote workers return to a cluster that was restored from a backup.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, chown};

use serde_json::Value;

use super::site::{Site, finish};
use crate::support::wait_for;

/// The first run records its process and stays. A later run fails if that process is still there.
const ACTION: &str = r#"
[actions.once]
where = "remote"
disconnect_timeout = "1h"
shell = 'if [ -e PID ]; then ! kill -0 "$(cat PID)"; else echo $$ > PID.new; mv PID.new PID; exec sleep 600; fi'
"#;

#[cfg(all_tests)]
#[test]
fn workers_are_readmitted_after_their_runs_end() {
    let mut site = Site::on_loopback();
    let invitations = site.start_cluster(1, &[]);
    site.join_worker(2, &invitations.worker);
    let id = worker_id(&site, 2);
    wait_for_status(&site, &id, "running");
    site.admin(&["worker", "capacity", &id, "scan=7"]).succeeds();
    let shared = tempfile::tempdir().unwrap();
    fs::set_permissions(shared.path(), std::os::unix::fs::PermissionsExt::from_mode(0o777))
        .unwrap();
    let pid = shared.path().join("pid");
    site.apply(&ACTION.replace("PID", pid.to_str().unwrap()));
    site.admin(&["queue", "pause", "once"]).succeeds();
    let job = site.admin_json(&["job", "submit", "once"]).unwrap();
    let job = job["id"].as_str().unwrap();
    site.admin(&["backup", &site.path(0, "backup")]).succeeds();
    // The backup knows nothing of this run, or of the second worker.
    site.admin(&["queue", "resume", "once"]).succeeds();
    wait_for("the first run", || fs::read(&pid).map(drop));
    let joined = site.set_up(3, &["worker", "join", &invitations.worker]).succeeds();
    assert!(joined.err.contains(&format!("--data-dir {}", site.path(3, "data"))), "{joined:?}");
    let late = worker_id(&site, 3);

    restore_in_place(&mut site, &[]);
    site.admin(&["queue", "resume", "once"]).succeeds();
    wait_for("the worker to wait for a decision", || {
        let listed = site.admin(&["worker", "list"]).err;
        if listed.contains("stint worker readmit") { Ok(()) } else { Err(listed) }
    });
    wait_for_status(&site, &id, "dead");
    let status = site.admin(&["status", "--output=json"]);
    assert!(status.out.contains("is dead: after a restore"), "{status:?}");
    let readmitted = site.admin(&["worker", "readmit"]).succeeds();
    assert!(readmitted.err.contains("stint cluster readdress"), "{readmitted:?}");

    site.admin(&["maintenance", "end", "restore"]).succeeds();
    site.admin(&["job", "wait", job]).succeeds();
    let worker = wait_for_status(&site, &id, "running");
    assert_eq!(worker["labels"]["remote"], "yes", "{worker}");
    assert!(site.admin(&["worker", "capacity", &id]).succeeds().out.contains('7'));

    let invited = site.admin_json(&["worker", "invite"]).unwrap();
    let invitation = invited["invitation"].as_str().unwrap();
    let refused = site.set_up(3, &["worker", "join", invitation]);
    assert!(refused.code == Some(2) && refused.err.contains("--keep-id"), "{refused:?}");
    site.set_up(3, &["worker", "join", "--keep-id", invitation]).succeeds();
    site.serve(3);
    wait_for_status(&site, &late, "running");
}

#[cfg(all_tests)]
#[test]
fn a_managed_cluster_restores_its_secrets() {
    let mut site = Site::on_loopback();
    site.start_cluster(1, &[]);
    let (value, key) = (site.path(0, "value"), site.path(0, "recovery.key"));
    fs::write(&value, "made-up").unwrap();
    site.admin(&["secret", "set", "db", "--file", &value]).succeeds();
    fs::write(&key, site.admin(&["secret", "rotate-key"]).succeeds().out).unwrap();
    site.apply("[actions.check]\nshell = 'test $DB = made-up'\nenvironment.DB = '{secret:db}'");
    site.admin(&["backup", &site.path(0, "backup")]).succeeds();

    restore_in_place(&mut site, &["--recovery-key-file", &key]);
    site.admin(&["job", "submit", "check", "--wait"]).succeeds();
    let invited = site.admin_json(&["cluster", "invite"]).unwrap();
    site.set_up(1, &["cluster", "join", invited["invitation"].as_str().unwrap()]).succeeds();
    site.serve(1);
    wait_for("the new replica to get the key", || fs::read(site.path(1, "data/secret-keys")));
    assert!(
        site.read(1, "data/secret-keys") == site.read(0, "data/secret-keys"),
        "the keys differ"
    );
}

#[cfg(all_tests)]
#[test]
fn a_restore_on_a_new_address_advises_readdress() {
    let mut site = Site::on_loopback();
    site.start_cluster(1, &[]);
    let (backup, authority) = (site.path(0, "backup"), site.path(0, "data/authority.json"));
    site.admin(&["backup", &backup]).succeeds();
    site.kill(0);

    let create = ["cluster", "create", "--from-backup", &backup, "--authority", &authority];
    let printed = site.set_up(1, &create).succeeds().out;
    let (id, ip) = (site.replica_id(1), site.ip(1));
    assert!(printed.contains(&format!("context readdress NAME {ip}:7400\n")), "{printed}");
    assert!(printed.contains(&format!("worker.toml {id}={ip}\n")), "{printed}");
    assert!(!printed.contains("log in again"), "{printed}");
}

#[cfg(all_tests)]
#[test]
#[ignore = "needs root"]
fn root_restores_its_own_file_for_the_service_user() {
    const SERVICE_USER: u32 = 65_534;
    let mut site = Site::on_loopback();
    site.start_cluster(1, &[]);
    let (backup, data) = (site.path(0, "backup"), site.path(1, "data"));
    site.admin(&["backup", &backup]).succeeds();
    site.kill(0);

    let create = site.setup_command(1, &["cluster", "create", "--from-backup", &backup]);
    let mut restore = site.command(1);
    restore.args(["restore", "--config", &site.path(1, "stint.toml"), &backup]);
    for command in [create, restore] {
        fs::create_dir_all(&data).unwrap();
        chown(&data, Some(SERVICE_USER), Some(SERVICE_USER)).unwrap();
        let run = finish(command).succeeds();
        let start = "runuser -u nobody -- stint serve";
        assert!(run.out.contains(start) || run.err.contains(start), "{run:?}");
        assert_eq!(fs::metadata(site.path(1, "data/state.redb")).unwrap().uid(), SERVICE_USER);
        fs::remove_dir_all(&data).unwrap();
    }
}

/// Replaces the cluster on host 0 by one that is restored from its backup, with the same authority.
pub(super) fn restore_in_place(site: &mut Site, flags: &[&str]) {
    site.kill(0);
    for name in ["data", "stint.toml", "admin.token"] {
        fs::rename(site.path(0, name), site.path(0, &format!("old-{name}"))).expect("I/O error");
    }
    let (backup, authority) = (site.path(0, "backup"), site.path(0, "old-data/authority.json"));
    let create = ["cluster", "create", "--from-backup", &backup, "--authority", &authority];
    site.set_up(0, &[&create[..], flags].concat()).succeeds();
    site.serve(0);
}

pub(super) fn worker_id(site: &Site, host: usize) -> String {
    let identity: Value =
        serde_json::from_str(&site.read(host, "data/identity.json")).expect("invalid JSON");
    identity["id"].as_str().expect("no id").to_owned()
}

pub(super) fn wait_for_status(site: &Site, id: &str, status: &str) -> Value {
    wait_for("the worker's status", || {
        let listed = site.admin_json(&["worker", "list"]).map_err(|run| run.err)?;
        let mut workers = listed["workers"].as_array().into_iter().flatten();
        let found = workers.find(|worker| worker["id"] == id && worker["status"] == status);
        found.cloned().ok_or_else(|| listed.to_string())
    })
}
