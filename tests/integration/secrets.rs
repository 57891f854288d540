//! Secrets that the cluster stores: their delivery to runs, and their absence from every file.

mod keys;
mod teams;
mod triggers;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use crate::integration::actions::scripts::wait_for_finish;
use crate::integration::notifications::servers::Receiver;
use crate::support::cluster::path;
use crate::support::program::stint_with_stdin;
use crate::support::remote::RemoteWorker;
use crate::support::{Cluster, Options, http, wait_for};

const VALUE: &str = "made-up-password-7f3a9c";

/// An action that prints its secret twice. Upper case shows the value, because it is not masked.
const SHOW: &str = r#"
[actions.show]
shell = 'echo "$DB"; echo "$DB" | tr a-z A-Z'
environment.DB = "{secret:db}"
"#;

fn options() -> Options {
    Options { worker: "declared_actions = true\nsecrets_dir = 'own'", ..Options::one_replica() }
}

fn start(options: &Options) -> Cluster {
    let cluster = Cluster::start(options);
    cluster.wait_for_newest_level();
    cluster
}

fn set(cluster: &Cluster, team: &str, name: &str, value: &str) {
    let body = json!({"team": team, "name": name, "value": value}).to_string();
    cluster.post_until(cluster.running_replica(), "/api/v0/secrets", &body, 200);
}

fn submit(cluster: &Cluster, action: &str) -> String {
    cluster.submit(0, &json!({"action": action}).to_string())
}

#[track_caller]
fn assert_shows(cluster: &Cluster, job: &str, value: &str) {
    let done = wait_for_finish(cluster, job);
    assert_eq!(done.out, ["***", &value.to_uppercase()], "{done:?}");
}

/// Submits a job, and waits until the cluster says that it lacks a secret.
fn submit_blocked(cluster: &Cluster, action: &str) -> String {
    wait_for("the worker to refuse the action", || {
        let listed = cluster.get(0, "/api/v0/workers")?.json();
        let mut workers = listed["workers"].as_array().into_iter().flatten();
        let is_offered =
            workers.any(|worker| worker["declaredActions"].to_string().contains(action));
        if is_offered { Err(listed.to_string()) } else { Ok(()) }
    });
    let id = submit(cluster, action);
    wait_for("the job to wait for its secret", || {
        let job = cluster.job(0, &id);
        assert_eq!(job["status"], "waiting", "{job}");
        if job["waitReason"].to_string().contains("stint secret set db") {
            Ok(())
        } else {
            Err(job)
        }
    });
    id
}

/// Returns the files below `dir` that contain `needle`.
fn files_with(dir: &Path, needle: &str) -> Vec<PathBuf> {
    let mut grep = Command::new("grep");
    let found = grep.env("LC_ALL", "C").args(["-rlaF", "-e", needle]).arg(dir).output();
    let found = found.expect("no grep");
    assert!(matches!(found.status.code(), Some(0 | 1)), "{found:?}");
    String::from_utf8_lossy(&found.stdout).lines().map(PathBuf::from).collect()
}

#[test]
fn no_file_contains_a_stored_secret() {
    let options = Options { tls: true, ..Options::default() };
    let mut cluster = Cluster::for_remote_workers(options).start_replicas();
    cluster.wait_for_newest_level();
    let config = "[worker]\ndeclared_actions = true\n[webhook]\nallow = ['127.0.0.1']";
    let mut remote = RemoteWorker::new(&cluster, config);
    remote.env_vars.push(("STINT_LOG", "info,stint=trace".to_owned()));
    let (mut remote, receiver) = (remote.start(&cluster), Receiver::start(0));
    for name in ["db", "webhook.main"] {
        set(&cluster, "", name, VALUE);
    }
    set(&cluster, "", "url", &format!("{}/{VALUE}", receiver.url));
    cluster.apply(&format!(
        "{SHOW}notify.success = 'ops'\n[notifiers.ops]\n\
         webhook = {{ url = '{{secret:url}}', headers.Authorization = '{{secret:db}}' }}"
    ));
    assert_shows(&cluster, &submit(&cluster, "show"), VALUE);
    assert_eq!(receiver.requests(1)[0].headers["authorization"], VALUE);
    let webhook = |secret: &str| {
        let parameters = json!({"url": receiver.url, "secret": secret});
        let body = json!({"action": "webhook", "parameters": parameters});
        wait_for_finish(&cluster, &cluster.submit(0, &body.to_string()))
    };
    assert_eq!(webhook("main").job["status"], "done");
    assert!(receiver.requests(2)[1].headers.contains_key("stint-signature"));
    webhook("db").assert_failed("stores none named \"webhook.db\"");

    let recovery = cluster.stint_ok(&["secret", "rotate-key"]).out;
    assert_shows(&cluster, &submit(&cluster, "show"), VALUE);
    let key = keys::wait_for_one_key(&cluster, 0);
    let backup = cluster.dir().join("backup");
    cluster.stint_ok(&["backup", path(&backup)]);
    remote.stop();
    (0..3).for_each(|i| assert_eq!(cluster.stop(i), Some(0)));

    let control = files_with(cluster.dir(), &VALUE.to_uppercase());
    assert!(
        control.contains(&backup) && control.len() > 3,
        "the search misses output: {control:?}"
    );
    for dir in [cluster.dir(), &remote.file("")] {
        for needle in [VALUE, recovery.trim()] {
            assert_eq!(files_with(dir, needle), Vec::<PathBuf>::new());
        }
        let with_key = files_with(dir, &key);
        assert!(with_key.iter().all(|file| file.ends_with("secret-keys")), "{with_key:?}");
    }
}

#[cfg(all_tests)]
#[test]
fn a_workers_own_file_wins() {
    let cluster = start(&options());
    cluster.apply(SHOW);
    let waiting = submit_blocked(&cluster, "show");
    let args = ["--address", &cluster.addresses(), "secret", "set", "db"];
    let stored = stint_with_stdin(&args, &format!("{VALUE}\r\n")).assert_code(0);
    assert!(stored.err.contains("no recovery key"), "{stored:?}");
    assert_shows(&cluster, &waiting, VALUE);

    let own = cluster.dir().join("own");
    fs::create_dir(&own).unwrap();
    fs::write(own.join("db"), "from-the-file").unwrap();
    assert_shows(&cluster, &submit(&cluster, "show"), "from-the-file");

    fs::remove_file(own.join("db")).unwrap();
    cluster.stint_ok(&["secret", "delete", "db"]);
    submit_blocked(&cluster, "show");
}

#[cfg(all_tests)]
#[test]
fn a_missing_secret_is_named_before_other_refusals() {
    let worker = "declared_actions = { directories = ['/nonexistent'] }";
    let cluster = start(&Options { worker, requires_token: true, ..Options::one_replica() });
    let _remote = RemoteWorker::new(&cluster, "[worker]\ndeclared_actions = true").start(&cluster);
    cluster.apply(&format!("{SHOW}[[actions.show.schedules]]\nschedule = '0 0 1 1 *'"));
    submit_blocked(&cluster, "show");
    let status = cluster.status(0)["clusterWarnings"].to_string();
    assert_eq!(status.matches("`stint secret set db`").count(), 2, "job and schedule: {status}");
}

#[cfg(all_tests)]
#[test]
fn a_worker_outside_the_team_is_not_blamed() {
    let cluster = start(&options());
    cluster.apply("set = 'admin'\nteams.data.workers = 'pool'");
    let schedule = "[[actions.show.schedules]]\nschedule = '0 0 1 1 *'";
    cluster.apply(&format!("set = 'etl'\nteam = 'data'\n{SHOW}{schedule}"));
    let status = cluster.stint(&["cluster", "status"]).out;
    assert!(status.contains("Start a worker that the team \"data\" admits"), "{status}");
}

#[cfg(all_tests)]
#[test]
fn a_warm_process_is_replaced_when_its_secret_changes() {
    let cluster = start(&options());
    set(&cluster, "", "db", VALUE);
    cluster.apply(
        r#"[actions.warm]
        shell = 'while echo "$DB"; do echo "$DB" | tr a-z A-Z; echo 0 >&0; read -r next; done'
        environment.DB = "{secret:db}"
        reuse = 5"#,
    );
    assert_shows(&cluster, &submit(&cluster, "warm"), VALUE);
    set(&cluster, "", "db", "the-next-value");
    assert_shows(&cluster, &submit(&cluster, "warm"), "the-next-value");
}

#[cfg(all_tests)]
#[test]
fn a_team_gets_only_its_own_secrets() {
    let cluster = Cluster::for_remote_workers(Options::one_replica()).start_replicas();
    cluster.wait_for_newest_level();
    let mut remote = RemoteWorker::with_args(&cluster.invite_workers(&["--label", "pool=shared"]));
    remote.args.push("--config=worker.toml".to_owned());
    remote.write("worker.toml", "[worker]\ndeclared_actions = true\nsecrets_dir = '.'");
    remote.write("db", "the-hosts-own");
    let _remote = remote.start(&cluster);
    cluster.apply("set = 'admin'\n[teams]\ndata.workers = 'pool'\nweb.workers = 'pool'");
    cluster.apply(&format!("set = 'etl'\nteam = 'data'\n{SHOW}"));
    set(&cluster, "", "db", "of-the-cluster");
    set(&cluster, "web", "db", "of-another-team");
    let waiting = submit_blocked(&cluster, "show");
    set(&cluster, "data", "db", VALUE);
    assert_shows(&cluster, &waiting, VALUE);

    let token = cluster.stint_ok(&["token", "create", "--user=ann", "--role=admin", "--team=data"]);
    let (addresses, token) = (cluster.addresses(), token.out.trim());
    let as_ann = |args: &[&str]| {
        stint_with_stdin(
            &[&["--address", &addresses, "--token", token, "secret"], args].concat(),
            "new-value",
        )
    };
    let listed = as_ann(&["list", "--output=json"]).assert_code(0).out;
    let listed: Value = serde_json::from_str(&listed).unwrap();
    assert_eq!(listed["secrets"].as_array().map(Vec::len), Some(1), "{listed}");
    as_ann(&["set", "db", "--team=data"]).assert_code(0);
    for args in [
        &["set", "db", "--team=web"][..],
        &["delete", "db", "--team=web"],
        &["list", "--team=web"],
        &["rotate-key"],
    ] {
        let refused = as_ann(args);
        assert!(refused.code == Some(1) && refused.err.contains("ann"), "{args:?}: {refused:?}");
    }
    // The command line infers the team, so only the API can name a cluster-wide secret.
    let (address, bearer) = (&cluster.replicas[0].address, format!("Bearer {token}"));
    for (method, route, body) in [
        ("POST", "/api/v0/secrets", Some(r#"{"name": "db", "value": "new-value"}"#)),
        ("DELETE", "/api/v0/secrets/db", None),
    ] {
        let refused = http::request(address, method, route, Some(&bearer), body).unwrap();
        assert!(refused.status == 403 && refused.body.contains("ann"), "{}", refused.body);
    }
}

#[cfg(all_tests)]
#[test]
fn a_team_with_secrets_cannot_be_removed() {
    let cluster = start(&options());
    cluster.apply("set = 'admin'\nteams.data.workers = 'pool'");
    set(&cluster, "data", "db", VALUE);
    for mode in ["--dry-run", "--yes"] {
        let refused = cluster.try_apply("set = 'admin'", &["--prune", mode]).assert_code(1);
        assert!(refused.err.contains("stint secret list --team data"), "{refused:?}");
    }
    cluster.stint_ok(&["secret", "delete", "db", "--team=data"]);
    cluster.try_apply("set = 'admin'", &["--prune", "--yes"]).assert_code(0);
}

#[cfg(all_tests)]
#[test]
fn the_heartbeat_url_can_be_a_stored_secret() {
    let (cluster, receiver) = (start(&options()), Receiver::start(0));
    set(&cluster, "", "url", &receiver.url);
    cluster.apply("[cluster]\nheartbeat = '{secret:url}'\nheartbeat_every = '1s'");
    receiver.requests(1);
}

#[cfg(all_tests)]
#[test]
fn bad_secrets_are_refused_with_a_reason() {
    let cluster = start(&Options { requires_token: true, ..options() });
    let file = cluster.dir().join("value");
    let set = |args: &[&str], value: &[u8]| {
        fs::write(&file, value).unwrap();
        cluster.stint(&[&["secret", "set", "--file", path(&file)], args].concat())
    };
    set(&["db"], &vec![b'x'; 65_536]).assert_code(0);
    let padded = set(&["db"], b"value\n\n").assert_code(0);
    assert!(padded.err.contains("ends with a blank line"), "{padded:?}");
    for (args, value, expected, is_audited) in [
        (&["db"][..], &vec![b'x'; 65_537][..], "larger than the limit of 65536 bytes", true),
        (&["db"], &vec![b'x'; 5 << 20], "larger than the limit of 65536 bytes", true),
        (&["db", "--team=none"], b"value", "\"none\"", true),
        (&["data/db"], b"value", "NAME --team TEAM", false),
        (&["../db"], b"value", "must not start with `.`", false),
        (&["db"], b"\n", "must not be empty", false),
        (&["db"], b"a\0b", "NUL", false),
        (&["db"], b"\xc3\x28", "UTF-8", false),
    ] {
        let latest = || cluster.get_json(0, "/api/v0/audit?limit=1")["records"][0].clone();
        let before = latest();
        let refused = set(args, value).assert_code(2);
        assert!(refused.err.contains(expected), "{expected}: {refused:?}");
        let record = latest();
        assert_eq!(record != before, is_audited, "{expected}: {record}");
        if is_audited {
            let found = ["user", "operation", "result"].map(|key| record[key].as_str());
            assert_eq!(found, ["admin", "SetSecret", "INVALID_PARAMETERS"].map(Some));
        }
    }
    let missing = cluster.stint(&["secret", "delete", "other"]);
    assert!(missing.err.contains("secret other: no such secret"), "{missing:?}");
}
