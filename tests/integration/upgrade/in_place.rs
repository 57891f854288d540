//! `stint upgrade`: a replica or worker replaces its program, and its jobs keep running.

use std::fs;
use std::io::Write as _;
use std::net::TcpListener;

use rustix::process::Signal;
use serde_json::json;

use super::installation::{Installation, upgrade};
use crate::integration::actions::prefetch::start_series;
use crate::integration::actions::scripts::{FinishedJob, run, start_job, wait_for_finish};
use crate::support::guardians::{guardians, signal};
use crate::support::remote::RemoteWorker;
use crate::support::{Cluster, Options, wait_for};

const ACTIONS: &str = r#"
[actions.sh]
shell = 'eval "$STINT_PARAM_SCRIPT"'

[actions.background]
shell = 'eval "$STINT_PARAM_SCRIPT"'
wait_for_background = true

[actions.leaving]
shell = 'eval "$STINT_PARAM_SCRIPT"'
leave_background = true

[actions.warm]
shell = 'while :; do eval "$STINT_PARAM_SCRIPT" < /dev/null; echo 0 >&0; read -r next || exit 0; done'
reuse = 10

[actions.replying]
shell = 'echo 0=inline >&0; read -r next; (eval "$STINT_PARAM_SCRIPT") &'
reuse = 1
wait_for_background = true
"#;

/// Starts a cluster of one replica that runs the installed program.
fn replica(installation: &Installation, options: Options) -> Cluster {
    let mut cluster = Cluster::prepare(&Options { replicas: 1, actions: ACTIONS, ..options });
    cluster.replicas[0].program = installation.program();
    cluster.spawn(0);
    cluster.wait_until_healthy();
    cluster.wait_for_newest_level();
    cluster
}

fn long_lease() -> Options {
    Options { lease_ttl: "1m", ..Options::default() }
}

fn script(cluster: &Cluster, action: &str, script: &str) -> String {
    start_job(cluster, &json!({"action": action, "parameters": {"script": script}}))
}

/// Waits for a job to finish, and asserts that it has this status after one attempt.
#[track_caller]
fn assert_ends_as(cluster: &Cluster, id: &str, status: &str) -> FinishedJob {
    let finished = wait_for_finish(cluster, id);
    assert!(finished.job["status"] == status && finished.job["attempt"] == 1, "{}", finished.job);
    finished
}

#[cfg(all_tests)]
#[test]
fn prefetched_jobs_go_back_in_an_upgrade() {
    let installation = Installation::new();
    let cluster = replica(&installation, long_lease());
    let [first, second] = start_series(&cluster, [&installation.shell_wait("end"), "true"]);

    upgrade(cluster.pid(0)).assert_code(0);

    assert_eq!(cluster.job(0, &second)["status"], "waiting");
    installation.touch("end");
    assert_ends_as(&cluster, &first, "done");
    assert_ends_as(&cluster, &second, "done");
}

#[cfg(all_tests)]
#[test]
fn background_processes_keep_their_terms_in_an_upgrade() {
    let installation = Installation::new();
    let cluster = replica(&installation, long_lease());
    let [until_end, until_later] = ["end", "later"].map(|name| installation.shell_wait(name));
    let [alive, stopping] =
        ["alive", "stopping"].map(|name| installation.file(name).display().to_string());
    let leaving = script(
        &cluster,
        "leaving",
        &format!("({until_later}; touch {alive}) & echo a; {until_end}"),
    );
    let slow = format!(
        "(stop() {{ touch {stopping}; {until_end}; echo b; }}; trap stop TERM; sleep 600 & echo a; wait); true"
    );
    let slow = start_job(
        &cluster,
        &json!({"action": "sh", "stopTimeout": "5m", "parameters": {"script": slow}}),
    );
    cluster.stint_with_retry(&["job", "cancel", &slow]);
    installation.wait_for("stopping");

    upgrade(cluster.pid(0)).assert_code(0);

    installation.touch("end");
    assert_eq!(assert_ends_as(&cluster, &slow, "cancel").out, ["a", "b"]);
    assert_ends_as(&cluster, &leaving, "done");
    installation.touch("later");
    installation.wait_for("alive");
}

#[cfg(all_tests)]
#[test]
fn a_result_from_a_reply_survives_an_upgrade() {
    let installation = Installation::new();
    let cluster = replica(&installation, long_lease());
    let id = script(&cluster, "replying", &format!("echo a; {}", installation.shell_wait("end")));

    upgrade(cluster.pid(0)).assert_code(0);

    installation.touch("end");
    assert_eq!(assert_ends_as(&cluster, &id, "done").job["result"], "inline");
}

#[cfg(all_tests)]
#[test]
fn batches_in_flight_survive_an_upgrade() {
    let installation = Installation::new();
    let cluster = replica(&installation, long_lease());
    let [started, end] =
        ["started", "end"].map(|name| installation.file(name).display().to_string());
    // Long lines keep the pipe full with few lines to compare.
    let flood = format!(
        "n=0; while [ ! -e {end} ] && [ $n -lt 20000 ]; do
           seq -f %0500g $((n + 1)) $((n + 1000)); n=$((n + 1000)); touch {started}
         done; printf $n > $STINT_RESULT"
    );
    let flood =
        cluster.submit(0, &json!({"action": "sh", "parameters": {"script": flood}}).to_string());
    installation.wait_for("started");

    upgrade(cluster.pid(0)).assert_code(0);

    installation.touch("end");
    let FinishedJob { job, out, .. } = assert_ends_as(&cluster, &flood, "done");
    assert_eq!(job["result"], out.len().to_string());
    assert!((1..).zip(&out).all(|(number, line)| *line == format!("{number:0500}")));
}

/// Upgrades process `pid` twice while it runs jobs of every kind, and checks that they are unaffected.
fn assert_keeps_jobs(cluster: &Cluster, installation: &Installation, pid: u32) {
    let (until_end, end) = (installation.shell_wait("end"), installation.file("end"));
    let counting = format!(
        "n=0; while [ ! -e {} ]; do seq $((n + 1)) $((n + 20)); n=$((n + 20)); sleep 0.02; done
         printf $n > $STINT_RESULT",
        end.display()
    );
    let counter = script(cluster, "sh", &counting);
    let early =
        format!("printf kept > $STINT_RESULT; printf 'a\\nb\\303'; {until_end}; printf '\\274'");
    let early = script(cluster, "sh", &early);
    let ending = format!(
        "echo before; {}; echo during; touch {}; exit 3",
        installation.shell_wait("switching"),
        installation.file("ended").display()
    );
    let ending = script(cluster, "sh", &ending);
    let warm = script(cluster, "warm", &format!("echo a; {until_end}; echo b"));
    let background =
        script(cluster, "background", &format!("({until_end}; echo b) & echo a; exit 4"));
    let canceled = script(cluster, "sh", "trap 'echo bye; exit' TERM; echo a; sleep 600 & wait");
    let sleep = cluster.submit(0, r#"{"action": "sleep", "parameters": {"seconds": "600"}}"#);
    cluster.wait_for_status(0, &sleep, "running");
    assert_eq!(run(cluster, "warm", "echo idle").out, ["idle"]);
    let late = json!({"action": "sh", "deadline": "4s", "parameters": {"script": "sleep 600"}});
    let late = cluster.submit(0, &late.to_string());

    let first = installation.upgrade_paused(pid, || {
        installation.wait_for("ended");
        signal(&[pid], Signal::HUP);
    });
    assert!(first.code == Some(0) && first.out.contains("kept"), "{first:?}");
    assert_eq!(run(cluster, "sh", "echo new").out, ["new"]);
    upgrade(pid).assert_code(0);

    let ending = assert_ends_as(cluster, &ending, "error");
    assert_eq!(ending.job["attempts"][0]["exitCode"], 3);
    assert_eq!(ending.out, ["before", "during"]);
    for id in [&canceled, &sleep] {
        cluster.stint_with_retry(&["job", "cancel", id]);
    }
    assert_eq!(assert_ends_as(cluster, &canceled, "cancel").out, ["a", "bye"]);
    assert_ends_as(cluster, &sleep, "cancel");
    assert!(
        assert_ends_as(cluster, &late, "error").job["attempts"].to_string().contains("deadline")
    );

    installation.touch("end");
    let count: usize = assert_ends_as(cluster, &counter, "done").job["result"]
        .as_str()
        .expect("no result")
        .parse()
        .expect("invalid number");
    let lines = cluster.stint_with_retry(&["job", "logs", &counter]);
    assert!(lines.lines().eq((1..=count).map(|n| n.to_string())), "not 1 to {count}: {lines}");
    assert_eq!(assert_ends_as(cluster, &early, "done").job["result"], "kept");
    assert_eq!(cluster.stint_with_retry(&["job", "logs", &early]), "a\nbü\n");
    assert_eq!(assert_ends_as(cluster, &warm, "done").out, ["a", "b"]);
    let background = assert_ends_as(cluster, &background, "error");
    assert_eq!(background.job["attempts"][0]["exitCode"], 4);
    assert_eq!(background.out, ["a", "b"]);
    wait_for("all child processes to be reaped", || {
        let tasks = fs::read_dir(format!("/proc/{pid}/task")).expect("not running").flatten();
        let children =
            tasks.filter_map(|task| fs::read_to_string(task.path().join("children")).ok());
        let children: String = children.collect();
        if children.is_empty() { Ok(()) } else { Err(children) }
    });
}

#[test]
fn a_replica_keeps_its_jobs() {
    let installation = Installation::new();
    let cluster = replica(&installation, long_lease());
    assert_keeps_jobs(&cluster, &installation, cluster.pid(0));
}

#[cfg(all_tests)]
#[test]
fn a_worker_keeps_its_jobs() {
    let installation = Installation::new();
    let cluster = Cluster::for_remote_workers(Options::one_replica()).start_replicas();
    cluster.wait_for_newest_level();
    cluster.apply(ACTIONS);
    let mut remote = RemoteWorker::with_args(&cluster.invite_workers(&[]));
    remote.args.push("--set=worker.lease_ttl=1m".to_owned());
    remote.program = installation.program();
    let mut remote = remote.start(&cluster);
    assert_keeps_jobs(&cluster, &installation, remote.pid());
    remote.stop();
}

#[cfg(all_tests)]
#[test]
fn an_adopted_run_keeps_its_disconnect_timeout() {
    let mut cluster = Cluster::for_remote_workers(Options::one_replica()).start_replicas();
    let config = format!("worker.lease_ttl = '5s'\nworker.labels.host = 'a'\n{ACTIONS}");
    let remote = RemoteWorker::new(&cluster, &config).start(&cluster);
    let gate = Installation::new();
    let text = format!("echo a; {}; echo b", gate.shell_wait("end"));
    let job = json!({"action": "sh", "where": "host == a", "parameters": {"script": text}});
    let id = start_job(&cluster, &job);
    let run = upgrade(remote.pid());
    assert!(run.code == Some(0) && run.out.contains("kept 1 run"), "{run:?}");
    cluster.kill(0);
    remote.wait_for_text("log", "is disconnected");
    cluster.spawn(0);
    remote.wait_for_text("log", "has reconnected");
    gate.touch("end");
    assert_eq!(assert_ends_as(&cluster, &id, "done").out, ["a", "b"]);
}

#[cfg(all_tests)]
#[test]
fn three_replicas_are_upgraded_one_after_another() {
    let cluster =
        Cluster::start(&Options { actions: ACTIONS, capacity: "{ slot = 1 }", ..long_lease() });
    let gate = Installation::new();
    let text = format!("echo a; {}; echo b", gate.shell_wait("end"));
    let job = json!({"action": "sh", "capacityMap": {"slot": 1}, "parameters": {"script": text}});
    let jobs = [(); 3].map(|()| start_job(&cluster, &job));
    for i in super::leader_last(&cluster) {
        let run = upgrade(cluster.pid(i));
        assert!(run.code == Some(0) && run.out.contains("kept 1 run"), "{run:?}");
    }
    gate.touch("end");
    for id in jobs {
        assert_eq!(assert_ends_as(&cluster, &id, "done").out, ["a", "b"]);
    }
}

#[cfg(all_tests)]
#[test]
fn a_bad_program_leaves_the_old_one_running() {
    let installation = Installation::new();
    let cluster = replica(&installation, long_lease());
    let job =
        script(&cluster, "sh", &format!("echo a; {}; echo b", installation.shell_wait("end")));
    let assert_rejected = |expected_text: &str| {
        let run = upgrade(cluster.pid(0));
        let explains =
            run.err.contains(expected_text) && run.err.contains("the old program keeps running");
        assert!(run.code == Some(1) && explains, "{expected_text}: {run:?}");
    };
    let file = &cluster.replicas[0].config;
    let config = fs::read_to_string(file).expect("I/O error");
    fs::write(file, format!("misspelled = 1\n{config}")).expect("I/O error");
    assert_rejected("misspelled");
    fs::write(file, config.replace("[worker]\n", "[worker]\nenabled = false\n"))
        .expect("I/O error");
    assert_rejected("worker.enabled has changed");
    fs::write(file, config).expect("I/O error");

    fs::remove_file(installation.program()).expect("I/O error");
    assert_rejected("No such file");
    for (script, expected_text) in [
        ("exit 0", "it gave no answer"),
        ("kill -KILL $$", "SIGKILL"),
        (r#"sed 's/"format":/&99/' | "$REAL" "$@""#, "handover format 99"),
        // This program passes the check, but is gone when it should be executed.
        (r#"rm "$0"; exec "$REAL" "$@""#, "No such file"),
    ] {
        installation.install(script);
        assert_rejected(expected_text);
    }
    installation.install(r#"exec "$REAL" "$@""#);
    let run = upgrade(cluster.pid(0));
    assert!(run.code == Some(0) && run.out.contains("kept 1 run"), "{run:?}");
    installation.touch("end");
    assert_eq!(assert_ends_as(&cluster, &job, "done").out, ["a", "b"]);

    let run = upgrade(std::process::id());
    assert!(run.code == Some(1) && run.err.contains("does not accept upgrades"), "{run:?}");
}

#[cfg(all_tests)]
#[test]
fn an_upgrade_waits_for_a_webhook() {
    let installation = Installation::new();
    let worker = "[webhook]\nallow = ['127.0.0.1']";
    let cluster = replica(&installation, Options { worker, ..long_lease() });
    let server = TcpListener::bind("127.0.0.1:0").expect("no port");
    let url = format!("http://{}/", server.local_addr().expect("no address"));
    let hook = json!({"action": "webhook", "parameters": {"url": url, "timeout": "5m"}});
    let hook = cluster.submit(0, &hook.to_string());
    let (mut request, _) = server.accept().expect("no request");
    let parked = format!("echo a; {}; echo b", installation.shell_wait("end"));
    let parked = script(&cluster, "sh", &parked);

    let pid = cluster.pid(0);
    let upgrading = std::thread::spawn(move || upgrade(pid));
    cluster.wait_for_log(0, "upgrade postponed");
    installation.touch("end");
    assert_eq!(assert_ends_as(&cluster, &parked, "done").out, ["a", "b"]);
    request.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").expect("connection failed");
    let run = upgrading.join().expect("thread panicked");
    assert!(run.code == Some(0) && run.err.contains(&hook), "{run:?}");
    assert_ends_as(&cluster, &hook, "done");
}

/// Starts a job whose first attempt holds a lock until it is killed.
fn hold_lock(cluster: &Cluster, installation: &Installation) -> String {
    let lock = installation.file("lock");
    let text = format!(
        "[ $STINT_ATTEMPT != 1 ] || exec flock {} sh -c 'echo locked; sleep 600'",
        lock.display()
    );
    script(cluster, "sh", &text)
}

fn wait_until_unlocked(installation: &Installation) {
    let lock = fs::File::open(installation.file("lock")).expect("I/O error");
    wait_for("the run to be killed", || lock.try_lock());
}

#[cfg(all_tests)]
#[test]
fn runs_are_fenced_if_the_new_program_hangs() {
    let installation = Installation::new();
    let cluster = replica(&installation, Options { lease_ttl: "5s", ..Options::default() });
    let job = hold_lock(&cluster, &installation);
    let run = installation.upgrade_paused(cluster.pid(0), || wait_until_unlocked(&installation));
    assert!(run.code == Some(1) && run.err.contains("lease expired"), "{run:?}");
    assert_ne!(cluster.wait_for_status(0, &job, "done")["attempt"], 1);
}

#[cfg(all_tests)]
#[test]
fn runs_are_killed_if_the_new_program_dies() {
    let installation = Installation::new();
    let cluster = replica(&installation, Options { lease_ttl: "5m", ..Options::default() });
    hold_lock(&cluster, &installation);
    let pid = cluster.pid(0);
    let run = installation.upgrade_paused(pid, || {
        assert!(!guardians(pid).is_empty());
        signal(&[pid], Signal::KILL);
        wait_until_unlocked(&installation);
    });
    assert!(run.code == Some(1) && run.err.contains("closed the connection"), "{run:?}");
}
