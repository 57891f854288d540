//! Workers that join with the worker secret, their readiness, and the other keys that the Helm chart uses.

#![cfg(all_tests)]

use std::net::{TcpListener, TcpStream};
use std::{fs, io, thread};

use super::site::{Site, finish};
use crate::support::program::CommandOutput;
use crate::support::{tls, wait_for};

const SECRET: &str = "the-worker-secret-0123456789abcdefgh";
const OTHER: &str = "another-secret-0123456789abcdefghijk";

impl Site {
    fn put_file(&self, host: usize, name: &str, text: &str) -> String {
        fs::create_dir_all(self.path(host, "")).expect("I/O error");
        fs::write(self.path(host, name), text).expect("I/O error");
        self.path(host, name)
    }

    fn start_with_worker_secret(&mut self, flags: &[&str]) {
        self.put_file(0, "worker.secret", SECRET);
        self.start_cluster(
            1,
            &[&["--set=cluster.worker_secret_file=worker.secret"], flags].concat(),
        );
    }

    /// Configures a worker on host 1, and returns the path of its file.
    fn configure_worker(&self, secret: &str, keys: &str) -> String {
        self.put_file(1, "worker.secret", secret);
        let text = format!(
            "[machine]\ndata_dir = 'data'\naddresses = ['{}:7400']\nhealth_address = '{}:7400'\n{keys}\n\
             [worker]\ndeclared_actions = true\nlabels.remote = ''\n",
            self.ip(0),
            self.ip(1)
        );
        self.put_file(1, "worker.toml", &text)
    }

    fn run_on_worker(&self, args: &[&str]) -> CommandOutput {
        let mut command = self.command(1);
        command.args(args);
        finish(command)
    }

    fn wait_for_worker_health(&self, code: i32, text: &str) {
        wait_for("the worker's health", || {
            let run = self.run_on_worker(&["health", &format!("{}:7400", self.ip(1))]);
            if run.code == Some(code) && run.err.contains(text) { Ok(()) } else { Err(run) }
        });
    }

    fn remote_worker_ids(&self) -> Vec<String> {
        let list = self.admin_json(&["worker", "list"]).expect("no list");
        let remote =
            list["workers"].as_array().into_iter().flatten().filter(|it| it["kind"] == "machine");
        remote.map(|it| it["id"].as_str().expect("no id").to_owned()).collect()
    }
}

#[test]
fn a_worker_is_ready_only_while_it_has_a_cluster() {
    let mut site = Site::on_loopback();
    site.configure_worker(SECRET, "secret_file = 'worker.secret'");
    site.serve(1);
    site.wait_for_worker_health(1, "has not joined");
    site.start_with_worker_secret(&[]);
    site.wait_for_worker_health(0, "");

    site.kill(0);
    site.wait_for_worker_health(1, "has no lease");
    // The rebuilt cluster has another id and another authority.
    fs::remove_dir_all(site.path(0, "")).unwrap();
    site.start_with_worker_secret(&[]);
    site.wait_for_worker_health(0, "");
    site.run_job();
}

#[test]
fn an_ephemeral_worker_returns_without_the_secret() {
    let mut site = Site::on_loopback();
    site.start_with_worker_secret(&[]);
    let config = site.configure_worker(SECRET, "ephemeral = true");
    let secret = site.path(1, "worker.secret");
    site.run_on_worker(&["worker", "join", "--config", &config, "--secret-file", &secret])
        .succeeds();
    fs::remove_file(secret).unwrap();
    assert!(!site.read(1, "data/identity.json").contains(SECRET));
    site.serve(1);
    site.wait_for_worker_health(0, "");
    let ids = site.remote_worker_ids();

    site.service(1).unwrap().stdin.take();
    site.wait_for_exit(1);
    wait_for("the worker to be forgotten", || site.remote_worker_ids().pop().map_or(Ok(()), Err));

    // The ticket admits no other identity.
    let identity = site.read(1, "data/identity.json");
    site.put_file(1, "data/identity.json", &identity.replace(&ids[0], "0000000000a1"));
    let run = site.run_on_worker(&["worker", "run", "--config", &config]);
    assert!(run.code == Some(2) && run.err.contains("worker_secret_file"), "{run:?}");

    site.put_file(1, "data/identity.json", &identity);
    site.serve(1);
    site.run_job();
    assert_eq!(site.remote_worker_ids(), ids);
}

#[test]
fn only_a_listed_secret_admits_a_worker() {
    let mut site = Site::on_loopback();
    site.start_with_worker_secret(&[]);
    for (secret, expected) in [("short", "at least 32"), (OTHER, "does not know this secret")] {
        let config = site.configure_worker(secret, "secret_file = 'worker.secret'");
        let run = site.run_on_worker(&["worker", "run", "--config", &config]);
        assert!(run.code == Some(2) && run.err.contains(expected), "{run:?}");
    }

    site.put_file(0, "worker.secret", &format!("{SECRET}\n{OTHER}\n"));
    site.serve(1);
    site.wait_for_worker_health(0, "");

    site.admin(&["worker", "revoke", &site.remote_worker_ids()[0]]).succeeds();
    site.wait_for_exit(1);
    let run = site.run_on_worker(&["worker", "run", "--config", &site.path(1, "worker.toml")]);
    assert!(run.code == Some(2) && run.err.contains("revoked"), "{run:?}");
}

#[test]
fn an_outdated_file_revives_no_worker_secret() {
    let mut site = Site::on_loopback();
    site.start_with_worker_secret(&[]);
    site.rotate_shared_secret("worker.secret", OTHER);

    site.write(0, "worker.secret", SECRET);

    let config = site.configure_worker(SECRET, "secret_file = 'worker.secret'");
    let run = site.run_on_worker(&["worker", "run", "--config", &config]);
    assert!(run.code == Some(2) && run.err.contains("was replaced"), "{run:?}");
    site.wait_for_status(&format!("worker_secret_file on {}:7500 has a secret", site.ip(0)));
}

#[test]
fn each_secret_gives_only_its_own_rights() {
    let mut site = Site::on_loopback();
    site.put_file(0, "metrics.token", OTHER);
    site.start_with_worker_secret(&["--set=cluster.metrics_token_file=metrics.token"]);
    let address = format!("{}:7400", site.ip(0));
    let ca = site.path(0, "data/ca.pem");
    for (token, path, status) in [
        (OTHER, "metrics", 200),
        (OTHER, "api/v0/jobs", 401),
        (SECRET, "metrics", 401),
        (SECRET, "api/v0/jobs", 401),
    ] {
        let bearer = format!("Bearer {token}");
        let response =
            tls::request(&address, ca.as_ref(), "GET", &format!("/{path}"), Some(&bearer), None);
        assert_eq!(response.unwrap().status, status, "{token} {path}");
    }
    let token = site.path(0, "admin.token");
    for (file, code) in [("metrics.token", 2), ("worker.secret", 0)] {
        let file = site.path(0, file);
        let run = site.run_on_worker(&[
            "login",
            &address,
            "--token-file",
            &token,
            "--secret-file",
            &file,
        ]);
        assert_eq!(run.code, Some(code), "{run:?}");
    }

    site.put_file(0, "metrics.token", SECRET);
    let run = site.run_on_worker(&["config", "check", "--config", &site.path(0, "stint.toml")]);
    assert!(run.code == Some(2) && run.err.contains("the same secret"), "{run:?}");
}

#[test]
fn a_login_by_an_unlisted_name_says_how_to_add_it() {
    let mut site = Site::on_loopback();
    site.start_with_worker_secret(&[]);
    let balancer = TcpListener::bind((site.ip(1), 0)).unwrap();
    let (address, replica) = (balancer.local_addr().unwrap().to_string(), (site.ip(0), 7400));
    // One connection fetches the authority, and the other verifies the replica.
    thread::spawn(move || {
        for client in balancer.incoming().take(2) {
            let ends = [client.unwrap(), TcpStream::connect(&replica).unwrap()];
            for (from, to) in [(0, 1), (1, 0)] {
                let [mut from, mut to] = [from, to].map(|end| ends[end].try_clone().unwrap());
                thread::spawn(move || io::copy(&mut from, &mut to));
            }
        }
    });
    let [token, secret] = ["admin.token", "worker.secret"].map(|file| site.path(0, file));
    let run =
        site.run_on_worker(&["login", &address, "--token-file", &token, "--secret-file", &secret]);
    assert!(run.err.contains("tls.names") && !run.err.contains("clock"), "{run:?}");
}

#[test]
fn a_worker_can_be_limited_to_backups() {
    let mut site = Site::on_loopback();
    site.start_cluster(1, &["--set=worker.declared_actions=backup"]);
    site.apply(&format!(
        "[actions.other]\nshell = 'true'\n[cluster.backup]\nschedule = '@yearly'\ndirectory = '{}'\n",
        site.path(0, "backups")
    ));
    let other = site.admin(&["job", "submit", "other"]).succeeds().out;
    site.admin(&["job", "submit", "cluster.backup", "--wait"]).succeeds();
    assert_eq!(site.admin_json(&["job", "get", other.trim()]).unwrap()["status"], "waiting");
}
