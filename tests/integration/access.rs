//! Authentication and authorization on a cluster that requires tokens.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::support::program::stint;
use crate::support::{Cluster, Options, http, wait_for};

fn cluster_with_tokens(replicas: usize) -> Cluster {
    Cluster::start(&Options { replicas, requires_token: true, ..Options::default() })
}

fn admin(cluster: &Cluster) -> &str {
    cluster.admin.as_deref().expect("no token")
}

/// Sends a request with this token to replica `i`, and returns the status and the error code, if any.
fn status(cluster: &Cluster, i: usize, method: &str, path: &str, token: &str) -> (u16, String) {
    let bearer = format!("Bearer {token}");
    let authorization = (!token.is_empty()).then_some(bearer.as_str());
    let body = (method == "POST").then_some(r#"{"action":"noop"}"#);
    let response = http::request(&cluster.replicas[i].address, method, path, authorization, body);
    let response = response.expect("request failed");
    let code = if response.status < 400 { String::new() } else { response.error_code() };
    (response.status, code)
}

/// Creates a token with the CLI on replica 0, and returns its ID and secret.
fn create_token(cluster: &Cluster, user: &str, role: &str) -> (String, String) {
    let connection = ["--address", &cluster.replicas[0].address, "--token", admin(cluster)];
    let command = ["token", "create", "--user", user, "--role", role, "--output=json"];
    let run = stint(&[&command[..], &connection].concat()).assert_code(0);
    let created: Value = serde_json::from_str(&run.out).expect("invalid JSON");
    let text = |value: &Value| value.as_str().expect("not a string").to_owned();
    (text(&created["token"]["id"]), text(&created["secret"]))
}

/// Returns the files under `dir` that contain `text`.
fn files_with(dir: &Path, text: &str) -> Vec<PathBuf> {
    let grep =
        Command::new("grep").args(["-rlF", "-e", text]).arg(dir).output().expect("grep failed");
    assert!(grep.stderr.is_empty(), "{grep:?}");
    String::from_utf8_lossy(&grep.stdout).lines().map(PathBuf::from).collect()
}

#[test]
fn token_works_on_every_replica_until_revoked() {
    let mut cluster = cluster_with_tokens(3);
    let rejected = (401, "NOT_AUTHENTICATED".to_owned());
    for i in 0..3 {
        assert_eq!(status(&cluster, i, "GET", "/api/v0/jobs", ""), rejected);
        assert_eq!(status(&cluster, i, "GET", "/api/v0/jobs", admin(&cluster)).0, 200);
        let probe = http::get(&cluster.replicas[i].address, "/readyz").expect("request failed");
        assert_eq!(probe.status, 200, "a probe needs no token");
    }

    // A token works on every replica as soon as its creation returns.
    let (id, ann_token) = create_token(&cluster, "ann-of-the-night-shift", "operator");
    for i in [1, 2, 0] {
        assert_eq!(
            status(&cluster, i, "POST", "/api/v0/jobs", &ann_token).0,
            202,
            "at replica {i}"
        );
        let forbidden = status(&cluster, i, "GET", "/api/v0/tokens", &ann_token);
        assert_eq!(forbidden, (403, "NOT_AUTHORIZED".to_owned()));
    }

    for i in 0..3 {
        cluster.stop(i);
        assert_eq!(files_with(&cluster.replicas[i].data_dir, &ann_token), Vec::<PathBuf>::new());
        // Control: the same search finds text that is stored.
        assert_ne!(
            files_with(&cluster.replicas[i].data_dir, "ann-of-the-night-shift"),
            Vec::<PathBuf>::new()
        );
    }
    cluster.spawn_all();
    assert_eq!(status(&cluster, 1, "GET", "/api/v0/jobs", &ann_token).0, 200);
    assert_eq!(status(&cluster, 1, "GET", "/api/v0/jobs", ""), rejected);

    let revoked = cluster.delete(2, &format!("/api/v0/tokens/{id}")).expect("request failed");
    assert_eq!(revoked.status, 204, "{revoked:?}");
    assert_eq!(status(&cluster, 2, "GET", "/api/v0/jobs", &ann_token), rejected);
    for i in 0..2 {
        wait_for("the revocation to arrive", || {
            let actual = status(&cluster, i, "GET", "/api/v0/jobs", &ann_token);
            if actual == rejected { Ok(()) } else { Err(actual) }
        });
    }
    for i in 0..3 {
        let log = cluster.log(i);
        assert!(!log.contains(&ann_token) && !log.contains(admin(&cluster)), "a token was logged");
    }
}

#[cfg(all_tests)]
#[test]
fn cli_takes_a_token_from_a_file_or_an_argument() {
    let cluster = cluster_with_tokens(1);
    let address = cluster.addresses();
    let file = cluster.dir().join("token");
    fs::write(&file, format!("{}\n", admin(&cluster))).expect("I/O error");
    let run = |extra: &[&str]| stint(&[&["token", "list", "--address", &address], extra].concat());

    let by_file = run(&["--token-file", file.to_str().expect("invalid path")]).assert_code(0);
    assert!(by_file.out.contains("the first token of the cluster"), "{by_file:?}");
    assert_eq!(run(&["--token", admin(&cluster)]).code, Some(0));

    let anonymous = run(&[]).assert_code(1);
    assert!(
        anonymous.err.contains("STINT_TOKEN"),
        "the error should explain how to pass a token: {anonymous:?}"
    );
    assert_eq!(run(&["--token-file", "nowhere"]).code, Some(2));
    let (id, _) = create_token(&cluster, "ann", "viewer");
    let revoke = |id: &str| {
        stint(&["token", "revoke", id, "--address", &address, "--token", admin(&cluster)]).code
    };
    assert_eq!(revoke(&id), Some(0));
    assert_eq!(revoke(&id), Some(7));
}

#[cfg(all_tests)]
#[test]
fn initial_token_file_is_private_and_not_overwritten() {
    use std::os::unix::fs::PermissionsExt as _;

    let cluster = Cluster::prepare(&Options::one_replica());
    let replica = &cluster.replicas[0];
    fs::remove_dir_all(&replica.data_dir).expect("I/O error");
    let file = cluster.dir().join("first");
    let config = replica.config.to_str().expect("invalid path");
    let args =
        ["init", "--config", config, "--admin-token-file", file.to_str().expect("invalid path")];
    assert_eq!(stint(&args).code, Some(0));
    let token = fs::read_to_string(&file).expect("no token");
    assert!(token.starts_with("stint_"), "{token}");
    let mode = fs::metadata(&file).expect("I/O error").permissions().mode();
    assert_eq!(mode & 0o077, 0, "{mode:o}");
    let stored_hash =
        fs::read_to_string(replica.data_dir.join("admin_token_hash")).expect("I/O error");
    assert_eq!(stored_hash.trim().len(), 64);

    stint(&args).assert_code(1);
    assert_eq!(fs::read_to_string(&file).expect("no token"), token);
}

/// `sha256sum FILE` includes the file's trailing newline in the hash.
#[cfg(all_tests)]
#[test]
fn hash_of_a_token_file_is_accepted() {
    let options = Options { requires_token: true, ..Options::one_replica() };
    let mut cluster = Cluster::prepare(&options);
    let file = cluster.dir().join("admin.token");
    fs::write(&file, format!("{}\n", admin(&cluster))).expect("I/O error");
    let sum = Command::new("sha256sum").arg(&file).output().expect("sha256sum");
    fs::write(cluster.replicas[0].data_dir.join("admin_token_hash"), sum.stdout)
        .expect("I/O error");
    cluster.spawn(0);
    wait_for("the token to be known", || match cluster.get(0, "/api/v0/tokens") {
        Ok(response) if response.status == 200 => Ok(()),
        other => Err(other),
    });
}

#[test]
fn audit_log_is_replicated_and_survives_a_restart() {
    let mut cluster = cluster_with_tokens(3);
    let (id, ann_token) = create_token(&cluster, "ann", "operator");
    assert_eq!(status(&cluster, 1, "POST", "/api/v0/jobs", &ann_token).0, 202);
    cluster.delete(2, &format!("/api/v0/tokens/{id}")).expect("request failed");
    let audit = |cluster: &Cluster, i: usize| {
        let response = cluster.get(i, "/api/v0/audit?limit=0").expect("request failed");
        assert_eq!(response.status, 200, "{response:?}");
        response.json()["records"].clone()
    };
    let before = audit(&cluster, 0);
    let changes: Vec<_> = before
        .as_array()
        .expect("no records")
        .iter()
        .map(|record| ["user", "operation", "object"].map(|name| record[name].as_str()))
        .collect();
    assert_eq!(changes.len(), 4, "{before}");
    assert_eq!(changes[0], [Some("admin"), Some("RevokeToken"), Some(id.as_str())]);
    assert_eq!(changes[1][..2], [Some("ann"), Some("Submit")]);
    assert_eq!(changes[2], [Some("admin"), Some("CreateToken"), Some(id.as_str())]);
    assert_eq!(changes[3][1], Some("Close"), "the first token");
    for i in 0..3 {
        assert_eq!(audit(&cluster, i), before, "at replica {i}");
    }
    // Only a crash repeats a log line.
    cluster.stop(0);
    cluster.spawn(0);
    cluster.wait_until_healthy();
    assert_eq!(audit(&cluster, 0), before);
    for i in 0..3 {
        let logged = ["CreateToken", "Submit", "RevokeToken"].map(|it| logged(&cluster, i, it));
        assert_eq!(logged, [1, 0, 1], "at replica {i}: {}", cluster.log(i));
    }
    cluster.restart_all();
    for i in 0..3 {
        assert_eq!(audit(&cluster, i), before, "at replica {i}");
    }

    let (address, token) = (cluster.addresses(), admin(&cluster));
    let printed = |extra: &[&str]| {
        let args = ["audit", "--address", &address, "--token", token, "--output", "json"];
        let run = stint(&[&args, extra].concat()).assert_code(0);
        serde_json::from_str::<Value>(&run.out).expect("invalid JSON")["records"].clone()
    };
    assert_eq!(printed(&["--since", "1h"]), before, "the CLI uses the API's field names");
    assert_eq!(printed(&["--limit", "1", "--start", "1"]), serde_json::json!([before[1]]));
    assert_eq!(printed(&["--user", "ann"]), serde_json::json!([before[1]]));
    let since = before[1]["at"].as_str().expect("invalid time");
    assert_eq!(printed(&["--since", since]), serde_json::json!([before[0], before[1]]));
    assert_eq!(printed(&["--since", "2199-01-01T00:00:00Z"]), serde_json::json!([]));
    let table = stint(&["audit", "--address", &address, "--token", token]);
    assert!(table.out.contains("RevokeToken") && table.out.contains(&id), "{table:?}");
    assert_eq!(stint(&["audit", "--since", "yesterday"]).code, Some(2));
    assert_eq!(stint(&["audit", "--address", &address, "--token", &ann_token]).code, Some(1));
}

/// Counts the audit records of an operation in the log of replica `i`.
fn logged(cluster: &Cluster, i: usize, operation: &str) -> usize {
    let log = cluster.log(i);
    log.lines().filter(|line| line.contains("audit record") && line.contains(operation)).count()
}

#[cfg(all_tests)]
#[test]
fn a_backup_is_audited() {
    let cluster = cluster_with_tokens(1);
    let bearer = format!("Bearer {}", admin(&cluster));
    assert_eq!(status(&cluster, 0, "HEAD", "/api/v0/meta/backup", admin(&cluster)).0, 200);
    http::download(&cluster.replicas[0].address, "/api/v0/meta/backup", &bearer).expect("a backup");
    let record = &cluster.get_json(0, "/api/v0/audit")["records"][0];
    let shown = ["user", "operation", "result"].map(|name| &record[name]);
    assert_eq!(shown, ["admin", "Backup", "OK"]);
    assert_eq!(logged(&cluster, 0, "Backup"), 1);
}

#[cfg(all_tests)]
#[test]
fn a_refused_token_is_audited_once_for_each_client() {
    let cluster = cluster_with_tokens(1);
    let (id, revoked) = create_token(&cluster, "ann", "operator");
    cluster.delete(0, &format!("/api/v0/tokens/{id}")).expect("request failed");
    let guesses: Vec<_> = (10..30).map(|n| format!("stint_{n}{}", "A".repeat(41))).collect();
    for token in guesses.iter().flat_map(|guess| [guess, &revoked]) {
        assert_eq!(status(&cluster, 0, "GET", "/api/v0/jobs", token).0, 401);
    }

    let audit = cluster.get_json(0, "/api/v0/audit?user=token:refused");
    let records = audit["records"].as_array().expect("no records").iter();
    let shown = records.map(|it| ["operation", "result", "tokenID"].map(|name| &it[name]));
    let expected = [id.as_str(), ""].map(|id| ["Authenticate", "NOT_AUTHENTICATED", id]);
    assert_eq!(shown.collect::<Vec<_>>(), expected);
    let log = cluster.log(0);
    assert_eq!(log.matches("refused a token").count(), 2, "{log}");
    let written = format!("{log}{audit}");
    assert!(!guesses.iter().chain([&revoked]).any(|token| written.contains(token)), "{written}");
}

#[cfg(all_tests)]
#[test]
fn a_malformed_token_is_audited_in_a_short_line() {
    let cluster = cluster_with_tokens(1);
    let path = format!("/api/v0/jobs/{}", "x".repeat(12_000));
    assert_eq!(status(&cluster, 0, "GET", &path, admin(&cluster).split_at(25).0).0, 401);
    assert_eq!(cluster.get_json(0, "/api/v0/audit")["records"][0]["operation"], "Authenticate");
    let log = cluster.log(0);
    let line = log.lines().find(|line| line.contains("refused a token")).expect("no line");
    assert!(line.len() < 1_000, "{line}");
}

#[cfg(all_tests)]
#[test]
fn reset_admin_recovers_from_lost_admin_tokens() {
    let mut cluster = cluster_with_tokens(3);
    let lost = admin(&cluster).to_owned();
    let rejected = (401, "NOT_AUTHENTICATED".to_owned());
    let config = cluster.replicas[2].config.to_str().expect("invalid path").to_owned();
    let file = cluster.dir().join("found");
    let args = ["token", "reset-admin", "--config", &config, "--admin-token-file"];
    let reset = || stint(&[&args[..], &[file.to_str().expect("invalid path")]].concat());
    let generated = reset().assert_code(0);
    let hash_file = cluster.replicas[2].data_dir.join("admin_token_reset");
    let hash = fs::read(&hash_file).expect("I/O error");
    assert!(generated.err.contains("restart replica 000000000003"), "{generated:?}");
    let new_token = fs::read_to_string(&file).expect("no token").trim().to_owned();
    assert_eq!(
        status(&cluster, 2, "GET", "/api/v0/tokens", &new_token),
        rejected,
        "the replica has not restarted yet"
    );
    assert_eq!(reset().code, Some(1), "an existing token file is not overwritten");

    cluster.stop(2);
    cluster.spawn(2);
    for i in 0..3 {
        wait_for("the new token to be accepted", || {
            let actual = status(&cluster, i, "GET", "/api/v0/tokens", &new_token);
            if actual.0 == 200 { Ok(()) } else { Err(actual) }
        });
    }
    cluster.admin = Some(new_token.clone());
    let audit = cluster.get_json(0, "/api/v0/audit");
    let record = &audit["records"][0];
    assert_eq!(record["operation"], "ResetAdmin", "{audit}");
    assert_eq!(record["remote"], "replica 000000000003");
    let tokens = cluster.get_json(0, "/api/v0/tokens");
    assert_eq!(tokens["tokens"].as_array().map(Vec::len), Some(2), "{tokens}");
    let first = tokens["tokens"][0]["id"].as_str().expect("no ID");
    let revoked = cluster.delete(1, &format!("/api/v0/tokens/{first}")).expect("request failed");
    assert_eq!(revoked.status, 204, "the lost token is no longer the last permanent admin token");
    assert_eq!(status(&cluster, 1, "GET", "/api/v0/tokens", &lost), rejected);

    // The reset applies only once. A restart does not bring back the revoked token, even if the replica was
    // killed before it could delete the hash.
    assert!(!hash_file.exists(), "the hash file should be deleted");
    let (_, other) = create_token(&cluster, "ann", "admin");
    cluster.admin = Some(other);
    let new_token_id = tokens["tokens"][1]["id"].as_str().expect("no ID");
    let revoked =
        cluster.delete(0, &format!("/api/v0/tokens/{new_token_id}")).expect("request failed");
    assert_eq!(revoked.status, 204);
    cluster.stop(2);
    fs::write(&hash_file, &hash).expect("I/O error");
    cluster.spawn(2);
    cluster.wait_until_healthy();
    wait_for("the hash file to be deleted", || {
        if hash_file.exists() { Err(cluster.log_tail(2)) } else { Ok(()) }
    });
    assert_eq!(status(&cluster, 2, "GET", "/api/v0/tokens", &new_token), rejected);
    assert!(!cluster.log(2).contains(&new_token), "a token was logged");
}

#[cfg(all_tests)]
#[test]
fn reset_admin_requires_the_replicas_own_data() {
    let cluster = Cluster::prepare(&Options { replicas: 2, ..Options::default() });
    let replica = &cluster.replicas[0];
    let config = replica.config.to_str().expect("invalid path");
    let reset = || stint(&["token", "reset-admin", "--config", config]);
    fs::remove_dir_all(&replica.data_dir).expect("I/O error");
    let missing = reset().assert_code(1);
    assert!(missing.err.contains("there is no data of replica 000000000001"), "{missing:?}");
    fs::rename(&cluster.replicas[1].data_dir, &replica.data_dir).expect("I/O error");
    let other = reset().assert_code(1);
    assert!(other.err.contains("the data of replica 000000000002"), "{other:?}");
    assert_eq!((missing.out, other.out), (String::new(), String::new()), "no token is generated");
    stint(&["token", "reset-admin", "--config", config, "--token", "x"]).assert_code(2);
}
