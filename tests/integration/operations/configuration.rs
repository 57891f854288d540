//! How the program layers its configuration file, environment and flags.

use std::process::{Command, Stdio};

use crate::support::program::STINT;
use crate::support::remote::RemoteWorker;
use crate::support::{Cluster, Options};

/// Runs `stint ARGS` with these environment variables, and returns the exit code, stdout and stderr.
fn stint(args: &[&str], env_vars: &[(&str, &str)]) -> (Option<i32>, String, String) {
    let run = Command::new(STINT)
        .args(args)
        .envs(env_vars.iter().copied())
        .stdin(Stdio::null())
        .output()
        .expect("spawn failed");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (run.status.code(), text(&run.stdout), text(&run.stderr))
}

#[test]
fn file_environment_and_flags_are_layered() {
    let cluster = Cluster::prepare(&Options::one_replica());
    let file = cluster.replicas[0].config.to_str().expect("invalid path");
    let env_vars = [("STINT_CONFIG", file), ("STINT_LOG__FORMAT", "json"), ("STINT_LOG", "info")];
    let (code, out, err) = stint(&["config", "show", "--set", "raft.heartbeat=70ms"], &env_vars);
    assert_eq!(code, Some(0), "{err}");
    for (key, origin) in [
        ("heartbeat = \"70ms\" ", "# --set raft.heartbeat"),
        ("format = \"json\" ", "# STINT_LOG__FORMAT"),
        ("level = \"info\" ", "# STINT_LOG"),
        ("lease_ttl = \"10s\"", &format!("# {file}:")),
        ("election_min = \"300ms\" ", "# default"),
    ] {
        let line = out.lines().find(|line| line.starts_with(key));
        assert!(line.is_some_and(|line| line.contains(origin)), "{key}{origin}: {out}");
    }
    // `serve` uses the same layers. Its stdin is empty, so it exits at once.
    let (code, _, log) = stint(&["serve", "--stop-on-stdin-eof"], &env_vars);
    assert_eq!(code, Some(0), "{log}");
    assert!(log.lines().count() > 0 && log.lines().all(|line| line.starts_with('{')), "{log}");
}

#[cfg(all_tests)]
#[test]
fn invalid_setting_is_reported_with_its_source() {
    let cluster = Cluster::prepare(&Options { replicas: 2, ..Options::default() });
    let file = cluster.replicas[0].config.to_str().expect("invalid path");
    let flags = ["--set", "raft.election_max=1ms"];
    for verb in [&["serve"][..], &["init"], &["config", "check"], &["config", "show"]] {
        let args = [verb, &["--config", file]].concat();
        let (code, out, err) = stint(&args, &[("STINT_RAFT__HEARTBAET", "1s")]);
        assert_eq!((code, out.as_str()), (Some(2), ""), "{verb:?}: {err}");
        assert!(err.contains("STINT_RAFT__HEARTBAET: unknown key"), "{verb:?}: {err}");
        let (code, out, err) = stint(&[&args[..], &flags].concat(), &[]);
        assert_eq!((code, out.as_str()), (Some(2), ""), "{verb:?}: {err}");
        assert!(err.contains("--set raft.election_max: "), "{verb:?}: {err}");
    }
}

#[cfg(all_tests)]
#[test]
fn check_rejects_unusable_actions_but_serve_starts() {
    let actions = "[actions.who]\ncommand = [\"/usr/bin/id\"]\nuser = \"nosuchuser\"\n";
    let cluster = Cluster::start(&Options { actions, ..Options::one_replica() });
    let config = ["--config", cluster.replicas[0].config.to_str().expect("invalid path")];
    for verb in [&["config", "check"][..], &["action", "check"], &["action", "check", "who"]] {
        let (code, _, err) = stint(&[verb, &config].concat(), &[]);
        assert_eq!(code, Some(2), "{verb:?}: {err}");
        assert!(err.contains("user not found: \"nosuchuser\""), "{verb:?}: {err}");
    }
    cluster.wait_for_log(0, "user not found");
    for (level, expected, expected_text) in
        [("warning", 0, ""), ("wran", 2, "not a log level or a stint target")]
    {
        let level = format!("log.level={level}");
        let sets = ["config", "check", "--set", &level, "--set", "worker.enabled=false"];
        let (code, _, err) = stint(&[&sets[..], &config].concat(), &[]);
        assert!(code == Some(expected) && err.contains(expected_text), "{level}: {code:?} {err}");
    }
}

#[cfg(all_tests)]
#[test]
fn check_detects_what_would_fail_at_startup() {
    let cluster = Cluster::prepare(&Options { replicas: 2, tls: true, ..Options::default() });
    let [replica, other] = &cluster.replicas[..] else { panic!("two replicas") };
    let file = replica.config.to_str().expect("invalid path");
    let check = |set: &str| stint(&["config", "check", "--config", file, "--set", set], &[]);
    let (code, out, err) = check("raft.heartbeat=70ms");
    assert_eq!((code, err.as_str()), (Some(0), ""), "{err}");
    assert!(out.contains(&format!("replica {} can start", replica.id)), "{out}");

    let other_data_dir = other.data_dir.to_str().expect("invalid path");
    let (code, _, err) = check(&format!("replica.data_dir={other_data_dir}"));
    assert_eq!(code, Some(1), "{err}");
    assert!(err.contains(&other.id) && err.contains(&replica.id), "{err}");
    let (code, _, err) = check("replica.data_dir=not-there");
    assert_eq!(code, Some(0), "{err}");
    assert!(err.contains("not initialized") && err.contains("stint init"), "{err}");
    // A replica without `cluster.members` joins a cluster instead of creating one.
    let sets = [
        "replica.data_dir=not-there".to_owned(),
        "cluster.members=[]".to_owned(),
        "replica.advertise_client=replica-4.example.org:7400".to_owned(),
        "replica.advertise_peer=replica-4.example.org:7500".to_owned(),
    ];
    let sets: Vec<_> = sets.iter().flat_map(|set| ["--set", set.as_str()]).collect();
    let (code, _, err) = stint(&[&["config", "check", "--config", file], &sets[..]].concat(), &[]);
    assert_eq!(code, Some(0), "{err}");
    assert!(err.contains("stint cluster join") && !err.contains("stint init"), "{err}");
    let (code, _, err) = check("tls.peer_certificate=not-there.pem");
    assert_eq!(code, Some(2), "{err}");
    assert!(err.contains("not-there.pem"), "{err}");
}

#[cfg(all_tests)]
#[test]
fn job_of_a_local_action_waits_until_the_worker_can_run_it() {
    let cluster = Cluster::for_remote_workers(Options::one_replica()).start_replicas();
    let config = "[worker]\nsecrets_dir = '.'\n\
                  [actions.dump]\ncommand = ['true']\nenvironment.A = '{secret:db}'\n\
                  [actions.stranger]\ncommand = ['true']\nuser = 'no-such'\n\
                  [actions.plain]\ncommand = ['true']";
    let remote = RemoteWorker::new(&cluster, config).start(&cluster);
    let submit = |action: &str| cluster.submit(0, &format!(r#"{{"action": "{action}"}}"#));
    let (dump, unknown_user) = (submit("dump"), submit("stranger"));
    // Once a later job has run, the worker must have skipped both of these.
    cluster.wait_for_status(0, &submit("plain"), "done");
    for (id, reason) in [
        (&dump, "refuses the action \"dump\": the secret \"db\""),
        (&unknown_user, "user not found: \"no-such\""),
    ] {
        assert_eq!(cluster.job(0, id)["status"], "waiting");
        let printed = cluster.stint_with_retry(&["job", "get", id]);
        assert!(printed.contains(reason), "{printed}");
    }
    let status = cluster.stint(&["status"]);
    assert!(status.out.contains("refuses the action \"dump\""), "{status:?}");

    remote.write("db", "hunter2");
    cluster.wait_for_status(0, &dump, "done");
}
