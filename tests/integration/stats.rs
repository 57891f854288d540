//! Resource use, progress, and the statistics of actions and schedules.

use serde_json::{Value, json};

use crate::integration::actions::scripts::{run, wait_for_finish};
use crate::support::cluster::path;
use crate::support::{Cluster, Options, text, wait_for};

const MIB: u64 = 1 << 20;

/// Fills 96 MiB of memory, and then computes until the process has used 0.3 s more of CPU time.
const HEAVY: &str = "block = b'x' * (96 << 20); del block; until = time.process_time() + 0.3\n\
    while time.process_time() < until: pass";

const ACTIONS: &str = r#"
[actions.sh]
command = ["sh", "-c", "{param:script}"]

[actions."sh,python"]
command = ["true"]

[actions.python]
command = ["python3", "-c", "import os, time; exec(os.environ['STINT_PARAM_SCRIPT'])"]

[actions.warm]
command = ["python3", "-uc", """
import json, os, time
env = dict(os.environ)
while True:
    exec(env["STINT_PARAM_SCRIPT"])
    os.write(0, b"0" + os.linesep.encode())
    line = open(0, closefd=False).readline()
    if not line:
        break
    env.update(json.loads(line))
"""]
reuse = 4
"#;

fn options() -> Options {
    Options { actions: ACTIONS, lease_ttl: "1m", ..Options::one_replica() }
}

fn cluster() -> Cluster {
    let cluster = Cluster::start(&options());
    cluster.wait_for_newest_level();
    cluster
}

/// Returns the CPU seconds and the peak memory of a successful job's first attempt.
pub(super) fn usage(job: &Value) -> (f64, u64) {
    assert_eq!(job["status"], "done", "{job}");
    let attempt = &job["attempts"][0];
    let usage = attempt["cpuSeconds"].as_f64().zip(attempt["peakMemoryBytes"].as_u64());
    usage.unwrap_or_else(|| panic!("nothing was measured: {job}"))
}

/// Returns the statistics at `path`, without the time of the response.
fn stats(cluster: &Cluster, path: &str) -> Value {
    let mut stats = cluster.get_with_retry(0, &format!("/api/v0/{path}"));
    stats["at"].take();
    stats
}

fn field<'a>(list: &'a Value, name: &str) -> Vec<&'a str> {
    list.as_array().expect("not a list").iter().map(|item| text(&item[name])).collect()
}

#[cfg(all_tests)]
#[test]
fn each_job_is_measured_on_its_own() {
    let cluster = cluster();
    // The light jobs reuse the guardian or the warm process. The fourth warm job ends that process.
    for action in ["python", "warm", "warm"] {
        let (cpu, memory) = usage(&run(&cluster, action, HEAVY).job);
        assert!(cpu >= 0.3 && (96 * MIB..200 * MIB).contains(&memory), "{action}: {cpu} {memory}");
        let (light_cpu, memory) = usage(&run(&cluster, action, "pass").job);
        assert!(light_cpu < cpu - 0.25 && memory < 64 * MIB, "{action}: {light_cpu} {memory}");
    }
}

#[cfg(all_tests)]
#[test]
fn child_processes_count_toward_their_job() {
    let cluster = cluster();
    let script = format!("python3 -c \"import time; {HEAVY}\"; true");
    let job = run(&cluster, "sh", &script).job;
    let (cpu, memory) = usage(&job);
    assert!(cpu >= 0.3 && memory >= 96 * MIB, "{job}");
    let shown = cluster.stint_ok(&["job", "get", text(&job["id"])]).out;
    assert!(shown.contains("cpu time") && shown.contains("peak memory"), "{shown}");
}

#[cfg(all_tests)]
#[test]
fn written_bytes_are_counted() {
    let cluster = cluster();
    // The temporary directory may be in memory, where writes do not count.
    let dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let script = format!("head -c 8388608 /dev/zero > {}/file", path(dir.path()));
    let job = run(&cluster, "sh", &script).job;
    let written = job["attempts"][0]["writtenBytes"].as_u64().unwrap();
    assert!((8 * MIB..16 * MIB).contains(&written), "{job}");
}

#[cfg(all_tests)]
#[test]
fn progress_is_shown_while_the_job_runs() {
    let cluster = cluster();
    let gate = cluster.dir().join("gate");
    let script = format!(
        "echo before; echo '::stint-progress 42.5 copying orders' >&2\n\
         until [ -e {} ]; do sleep 0.05; done; echo '::stint-progress 101'; echo '::stint-progress - done'",
        path(&gate)
    );
    let id =
        cluster.submit(0, &json!({"action": "sh", "parameters": {"script": script}}).to_string());
    wait_for("the first report", || {
        let job = cluster.job(0, &id);
        if job["progress"]["percent"] == 42 { Ok(()) } else { Err(job) }
    });
    let shown = cluster.stint_ok(&["job", "get", &id]).out;
    assert!(shown.contains("42% copying orders"), "{shown}");
    std::fs::write(gate, "").unwrap();
    let done = wait_for_finish(&cluster, &id);
    assert_eq!(
        (done.out.join("|").as_str(), done.rest.as_str()),
        ("before|::stint-progress 101", "")
    );
    let progress = &done.job["progress"];
    assert_eq!((&progress["percent"], &progress["message"]), (&Value::Null, &json!("done")));
}

#[cfg(all_tests)]
#[test]
fn a_flood_of_progress_costs_few_log_entries() {
    let cluster = cluster();
    let index = || cluster.status(0)["appliedIndex"].as_u64().unwrap();
    let (before, started) = (index(), std::time::Instant::now());
    let script =
        "for n in range(1000): print('::stint-progress 50', n, flush=True); time.sleep(0.001)";
    let job = run(&cluster, "python", script).job;
    assert_eq!((&job["progress"]["message"], &job["lineCount"]), (&json!("999"), &json!(0)));
    let entries = index() - before;
    assert!(entries <= 15 + 2 * started.elapsed().as_secs(), "{entries} entries");
}

#[cfg(all_tests)]
#[test]
fn summaries_accept_an_action_name_with_a_comma() {
    let cluster = cluster();
    for action in ["sh", "sh,python"] {
        run(&cluster, action, "true");
    }
    let found = stats(&cluster, "stats?actions=sh%2Cpython");
    assert_eq!(field(&found["summaries"], "action"), ["sh,python"]);
}

#[test]
fn a_schedule_counts_for_itself_and_for_its_action() {
    let cluster = cluster();
    let cron = json!({"action": "sh", "name": "night", "schedule": "@yearly", "parameters": {"script": "exit 3"}});
    let cron = cluster.assert_post(0, "/api/v0/crons", &cron.to_string(), 202).json();
    let by_hand: Vec<_> = (0..3).map(|_| run(&cluster, "sh", "sleep 0.05").job).collect();
    let scheduled = cluster.assert_post(0, "/api/v0/crons/sh/run?name=night", "", 202).json();
    cluster.wait_for_status(0, text(&scheduled["id"]), "error");

    let of_action = stats(&cluster, "actions/sh/stats");
    assert_eq!(field(&of_action["runs"], "status"), ["error", "done", "done", "done"]);
    assert_eq!(of_action["runs"][3]["jobID"], by_hand[0]["id"]);
    let total = &of_action["daysTotal"];
    assert_eq!((&total["runs"], &total["failures"]), (&json!(4), &json!(1)));
    assert!(of_action["usualDurationMs"]["median"].as_u64() >= Some(50), "{of_action}");
    let of_cron = stats(&cluster, "crons/sh/stats?name=night");
    assert_eq!(field(&of_cron["runs"], "jobID"), [text(&scheduled["id"])]);

    let both =
        stats(&cluster, &format!("stats?actions=warm&actions=sh&crons={}", text(&cron["id"])));
    let summaries = &both["summaries"];
    assert_eq!(field(summaries, "action"), ["sh", "sh"]);
    assert_eq!(
        (&summaries[0]["runs"], &summaries[1]["runs"]),
        (&of_action["runs"], &of_cron["runs"])
    );

    let shown = cluster.stint_ok(&["action", "stats", "sh"]).out;
    assert!(shown.contains("4 runs, 1 failed") && shown.contains('█'), "{shown}");
    let shown =
        cluster.stint_ok(&["action", "stats", "sh", "--schedule", "night", "--by", "hour"]).out;
    assert!(shown.contains("1 run, 1 failed") && shown.contains("HOUR"), "{shown}");
    let metrics = cluster.get(0, "/metrics").unwrap().body;
    let failures = "stint_recent_failures{kind=\"schedule\",action=\"sh\",schedule=\"night\"} 1";
    assert!(metrics.contains(failures), "{metrics}");
}

#[cfg(all_tests)]
#[test]
fn statistics_survive_deletion_crashes_and_a_restore() {
    let mut cluster = cluster();
    let deleted = run(&cluster, "sh", "true").job;
    cluster.delete(0, &format!("/api/v0/jobs/{}", text(&deleted["id"]))).unwrap();
    let file = cluster.dir().join("stint.backup");
    cluster.stint_ok(&["backup", path(&file)]);
    let at_backup = stats(&cluster, "actions/sh/stats");
    assert_eq!(at_backup["daysTotal"]["runs"], 1);

    // The backup has written the first job to disk. The second one is only in memory, and the log has both.
    run(&cluster, "sh", "false");
    let expected = stats(&cluster, "actions/sh/stats");
    for is_crash in [false, true] {
        if is_crash {
            cluster.kill(0);
        } else {
            cluster.stop(0);
        }
        cluster.spawn(0);
        assert_eq!(stats(&cluster, "actions/sh/stats"), expected);
    }

    let restored = Cluster::start(&Options { backup: Some(file), ..options() });
    assert_eq!(stats(&restored, "actions/sh/stats"), at_backup);
    run(&restored, "sh", "true");
    assert_eq!(stats(&restored, "actions/sh/stats")["daysTotal"]["runs"], 2);
}

#[cfg(all_tests)]
#[test]
fn the_timeline_lists_each_attempt_once() {
    let cluster = cluster();
    let running = cluster
        .submit(0, &json!({"action": "sh", "parameters": {"script": "sleep 600"}}).to_string());
    cluster.wait_for_status(0, &running, "running");
    cluster.submit_many(2_100, &json!({"action": "noop"}));
    wait_for("all jobs to finish", || {
        let runs = stats(&cluster, "actions/noop/stats")["daysTotal"]["runs"].take();
        if runs == 2_100 { Ok(()) } else { Err(runs) }
    });
    let first = stats(&cluster, "timeline");
    let second = stats(&cluster, &format!("timeline?after={}", text(&first["next"])));
    assert_eq!(second.get("next"), None);
    let head = &first["attempts"][0];
    assert_eq!((text(&head["jobID"]), text(&head["status"])), (running.as_str(), "running"));
    assert_eq!(head["workerHost"], cluster.job(0, &running)["workerHost"]);
    let mut ids =
        [field(&first["attempts"], "jobID"), field(&second["attempts"], "jobID")].concat();
    assert_eq!(ids.len(), 2_101);
    ids.sort_unstable();
    ids.dedup();
    assert_eq!(ids.len(), 2_101);
    let later = stats(&cluster, "timeline?since=2199-01-01T00:00:00Z");
    assert_eq!(field(&later["attempts"], "jobID"), [running.as_str()]);
}
