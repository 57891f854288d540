//! Clusters that form from `cluster.peers`. `random_operations` also resizes and restores them.

use std::fs;
use std::ops::Range;

use serde_json::Value;

use super::site::{Site, finish};
use crate::support::{text, wait_for};

#[cfg(all_tests)]
#[test]
fn an_empty_replica_waits_until_it_is_safe() {
    let mut site = Site::on_loopback();
    for host in 0..3 {
        site.prepare_peer(host, &[0, 1, 2]);
    }
    site.serve(0);
    site.serve(1);
    site.wait_for_log(0, "needs all peers to answer");
    site.write(2, "cluster.secret", &secret("another"));
    site.serve(2);
    site.wait_for_log(0, "secret_file shares no line");
    site.write(2, "cluster.secret", &(secret("another") + &secret("cluster")));
    site.wait_for_peers(3);
    let job = site.run_job();

    site.kill(1);
    site.wipe(0);
    site.serve(0);
    site.wait_for_log(0, "cannot admit this replica");
    site.serve(1);

    site.wait_until_ready(0);
    site.wait_for_peers(3);
    site.admin(&["job", "get", &job]).succeeds();
}

#[cfg(all_tests)]
#[test]
fn an_unlisted_replica_finishes_its_jobs() {
    let mut site = Site::on_loopback();
    for host in 0..2 {
        site.prepare_peer(host, &[0, 1]);
        site.serve(host);
    }
    site.wait_for_peers(2);
    let [runs, gate] = ["runs", "gate"].map(|name| site.path(1, name));
    let script = format!("echo run >> {runs}; until test -e {gate}; do sleep 0.1; done");
    site.apply(&format!("[actions.long]\nshell = '{script}'\nwhere = 'peer1'\n"));
    let job = site.admin(&["job", "submit", "long"]).succeeds().out;
    wait_for("the job to start", || fs::metadata(&runs));

    site.list_peers(0, &[0]);
    site.wait_for_status("a majority of the voters must have this list");
    site.list_peers(1, &[0]);
    site.wait_for_status("when its jobs have finished");
    site.write(1, "gate", "");

    site.wait_for_exit(1);
    site.admin(&["job", "wait", job.trim()]).succeeds();
    assert_eq!(site.read(1, "runs"), "run\n");
    site.wait_for_status("no more replicas may fail");
}

#[test]
fn an_existing_cluster_adopts_a_list() {
    let mut site = Site::on_loopback();
    site.start_cluster(3, &[]);
    let job = site.run_job();
    let list: Vec<_> = (0..3).map(|host| site.ip(host)).collect();
    let keys = format!("[cluster]\npeers = {list:?}\nsecret_file = 'cluster.secret'\n");
    site.prepare_peer(2, &[0, 1, 2]);
    site.edit_config(2, "recovery_key_file", "# recovery_key_file");
    site.restart(2);
    for host in 0..2 {
        site.write(host, "cluster.secret", &secret("cluster"));
        site.edit_config(host, "[cluster]\n", &keys);
        site.restart(host);
    }

    site.wipe(0);
    site.serve(0);

    site.wait_until_ready(0);
    site.wait_for_peers(3);
    site.admin(&["job", "get", &job]).succeeds();
}

#[cfg(all_tests)]
#[test]
fn a_new_admin_token_replaces_the_previous_one() {
    let mut site = Site::on_loopback();
    site.prepare_peer(0, &[0]);
    site.serve(0);
    site.wait_for_peers(1);
    site.wait_until_applied(0..1, "admin_token");

    site.write(0, "admin.token", &secret("another"));

    site.wait_for_one_token();
}

#[cfg(all_tests)]
#[test]
fn only_the_backup_job_reaches_restore_from() {
    let mut site = Site::on_loopback();
    site.prepare_peer(0, &[0]);
    site.serve(0);
    site.wait_for_peers(1);
    let dir = site.path(0, "backups");
    let backup = format!("cluster.backup = {{ schedule = '@yearly', directory = '{dir}' }}");
    let read = format!("actions.read.shell = '! cat {dir}/*.backup > /dev/null'");
    for (file, action) in [(backup, "cluster.backup"), (read, "read")] {
        site.write(0, "jobs.toml", &file);
        site.admin(&["apply", "--yes", "--prune", &site.path(0, "jobs.toml")]).succeeds();
        site.admin(&["job", "submit", action, "--follow"]).succeeds();
    }
}

#[cfg(all_tests)]
#[test]
fn an_outdated_file_revives_no_admin_token() {
    let mut site = Site::on_loopback();
    for host in 0..2 {
        site.prepare_peer(host, &[0, 1]);
        site.serve(host);
    }
    site.wait_for_peers(2);
    for next in ["second", "third"] {
        site.wait_until_applied(0..2, "admin_token");
        (0..2).for_each(|host| site.write(host, "admin.token", &secret(next)));
        site.wait_for_one_token();
    }
    let warning = format!("admin_token_file on {}:7500 has the revoked token", site.ip(1));

    site.write(1, "admin.token", &secret("admin"));
    site.wait_for_status(&warning);
    site.write(1, "admin.token", &secret("third"));
    site.wait_for_status_without("revoked token");
    site.write(1, "admin.token", &secret("second"));
    site.restart(1);
    site.wait_for_status(&warning);

    site.wait_for_one_token();
}

#[cfg(all_tests)]
#[test]
fn a_token_that_was_revoked_by_hand_stays_revoked() {
    let mut site = Site::on_loopback();
    site.prepare_peer(0, &[0]);
    site.serve(0);
    site.wait_for_peers(1);
    site.wait_until_applied(0..1, "admin_token");
    let create = ["token", "create", "--user=ann", "--role=admin"];
    let created = site.admin_json(&create).expect("no token");
    site.write(0, "admin.token", text(&created["secret"]));
    site.wait_for_one_token();
    let other = site.admin_json(&create).expect("no token");
    site.write(0, "other.token", text(&other["secret"]));
    let as_other = |site: &Site, args: &[&str]| {
        let mut command = site.command(0);
        command.args([
            "--address",
            &format!("{}:7400", site.ip(0)),
            "--ca",
            &site.path(0, "first-ca.pem"),
        ]);
        command.args(["--token-file", &site.path(0, "other.token")]).args(args);
        finish(command)
    };

    as_other(&site, &["token", "revoke", text(&created["token"]["id"])]).succeeds();
    site.kill(0);
    fs::remove_file(site.path(0, "data/credentials.json")).expect("I/O error");
    site.serve(0);

    wait_for("the warning", || {
        let run = as_other(&site, &["cluster", "status"]);
        run.out.contains("has the revoked token").then_some(()).ok_or(run)
    });
    assert_ne!(site.admin(&["token", "list"]).code, Some(0));
}

#[cfg(all_tests)]
#[test]
fn an_outdated_file_revives_no_recovery_key() {
    let mut site = Site::on_loopback();
    site.prepare_peer(0, &[0]);
    site.serve(0);
    site.wait_for_peers(1);
    site.wait_until_applied(0..1, "recovery_key");
    for next in ["second", "third"] {
        let before = site.read(0, "data/credentials.json");
        site.write(0, "recovery.key", &secret(next));
        wait_for("the new key", || {
            (site.read(0, "data/credentials.json") != before).then_some(()).ok_or("unchanged")
        });
    }

    site.write(0, "recovery.key", &secret("second"));

    site.wait_for_status(&format!("recovery_key_file on {}:7500 cannot unlock", site.ip(0)));
}

#[cfg(all_tests)]
#[test]
fn an_outdated_file_revives_no_cluster_secret() {
    let mut site = Site::on_loopback();
    site.prepare_peer(0, &[0]);
    site.serve(0);
    site.wait_for_peers(1);
    site.rotate_shared_secret("cluster.secret", &secret("another"));

    site.write(0, "cluster.secret", &(secret("another") + &secret("cluster")));
    site.list_peers(0, &[0, 1]);
    site.wait_for_status(&format!("cluster.secret_file on {}:7500 has a secret", site.ip(0)));
    site.wait_for_status("it has not joined");
    site.prepare_peer(1, &[0, 1]);
    site.serve(1);

    site.wait_for_log(1, "shares no line");
}

#[cfg(all_tests)]
#[test]
fn join_if_needed_refuses_another_cluster() {
    let mut site = Site::on_loopback();
    let set_up = |site: &Site, host, args: &[&str]| -> Value {
        let args = [&["cluster"], args, &["--if-needed", "--output=json"]].concat();
        serde_json::from_str(&site.set_up(host, &args).succeeds().out).expect("invalid JSON")
    };
    let [first, second] = [0, 2].map(|host| set_up(&site, host, &["create"]));
    site.serve(0);
    for is_changed in [true, false] {
        let joined = set_up(&site, 1, &["join", text(&first["replicaInvitations"][0])]);
        assert_eq!(joined["clusterID"], first["clusterID"]);
        assert_eq!(joined["changed"], is_changed);
    }

    let foreign = text(&second["replicaInvitations"][0]);
    let refused = site.set_up(1, &["cluster", "join", "--if-needed", foreign]).assert_code(2);

    assert!(refused.err.contains(text(&second["clusterID"])), "{refused:?}");
}

/// Returns a line for a secret's file.
pub(crate) fn secret(name: &str) -> String {
    format!("{name:x<32}\n")
}

impl Site {
    /// Gives a host the secrets, an empty directory for backups, and a configuration with these peers.
    pub(crate) fn prepare_peer(&self, host: usize, peers: &[usize]) {
        fs::create_dir_all(self.path(host, "backups")).expect("I/O error");
        for (name, kind) in [("cluster", "secret"), ("admin", "token"), ("recovery", "key")] {
            self.write(host, &format!("{name}.{kind}"), &secret(name));
        }
        self.list_peers(host, peers);
    }

    pub(crate) fn list_peers(&self, host: usize, peers: &[usize]) {
        let list: Vec<_> = peers.iter().map(|peer| self.ip(*peer)).collect();
        let ip = self.ip(host);
        let config = format!(
            "[replica]\ndata_dir = 'data'\nclient_address = '{ip}:7400'\npeer_address = '{ip}:7500'\n\
             [cluster]\npeers = {list:?}\nsecret_file = 'cluster.secret'\nadmin_token_file = 'admin.token'\n\
             restore_from = 'backups'\nrecovery_key_file = 'recovery.key'\n\
             [worker]\ndeclared_actions = true\nlabels.peer{host} = ''\n"
        );
        self.write(host, "stint.toml", &config);
    }

    /// Replaces a file at once, because a replica may be reading it.
    pub(crate) fn write(&self, host: usize, name: &str, text: &str) {
        fs::write(self.path(host, "writing"), text).expect("I/O error");
        fs::rename(self.path(host, "writing"), self.path(host, name)).expect("I/O error");
    }

    /// Kills a host's replica if it runs, and deletes its data and its log.
    pub(crate) fn wipe(&mut self, host: usize) {
        if self.service(host).is_some() {
            self.kill(host);
        }
        self.write(host, "log", "");
        let data = self.path(host, "data");
        wait_for("the data to be deleted", || {
            if fs::exists(&data)? { fs::remove_dir_all(&data) } else { Ok(()) }
        });
    }

    pub(crate) fn wait_for_log(&self, host: usize, words: &str) {
        wait_for(words, || {
            let log = self.read(host, "log");
            log.contains(words).then_some(()).ok_or(log)
        });
    }

    /// Waits until these hosts have recorded a credential from their files.
    fn wait_until_applied(&self, hosts: Range<usize>, key: &str) {
        for host in hosts {
            wait_for(key, || {
                let saved = fs::read_to_string(self.path(host, "data/credentials.json"))
                    .unwrap_or_default();
                saved.contains(&format!("\"{key}\":[")).then_some(()).ok_or(saved)
            });
        }
    }

    /// Replaces the only shared secret of host 0, once the cluster has recorded the first one.
    pub(super) fn rotate_shared_secret(&self, file: &str, next: &str) {
        let wait_for_reports = |count| {
            wait_for("the secret to be recorded", || {
                let log = self.read(0, "log");
                (log.matches("recorded the lines").count() >= count).then_some(()).ok_or(log)
            });
        };
        wait_for_reports(1);
        self.write(0, file, next);
        wait_for_reports(2);
    }

    /// Waits until the token in the file of host 0 is the only one.
    fn wait_for_one_token(&self) {
        wait_for("only the new token to work", || {
            let listed = self.admin_json(&["token", "list"]).map_err(|run| run.err)?;
            (listed["tokens"].as_array().map(Vec::len) == Some(1))
                .then_some(())
                .ok_or(listed.to_string())
        });
    }

    fn wait_for_status_without(&self, words: &str) {
        wait_for("the warning to end", || {
            let status =
                self.admin_json(&["cluster", "status"]).map_err(|run| run.err)?.to_string();
            if status.contains(words) { Err(status) } else { Ok(()) }
        });
    }

    pub(super) fn wait_for_status(&self, words: &str) {
        wait_for(words, || {
            let run = self.admin(&["cluster", "status"]);
            run.out.contains(words).then_some(()).ok_or(run)
        });
    }

    pub(super) fn wait_for_peers(&self, count: usize) {
        wait_for("the authority", || {
            fs::copy(self.path(0, "data/ca.pem"), self.path(0, "first-ca.pem"))
        });
        self.wait_for_voters(count);
        for host in 0..count {
            self.wait_until_ready(host);
        }
    }
}
