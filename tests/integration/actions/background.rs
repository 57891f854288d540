//! The processes that outlive a job's main process: when they stay, and how they are stopped.

use std::fs;

use serde_json::json;

use super::scripts::{run, start_job, wait_for_finish};
use crate::support::{Cluster, Options, wait_for};

const ACTIONS: &str = r#"
[actions.killing]
shell = 'eval "$STINT_PARAM_SCRIPT"'

[actions.waiting]
shell = 'eval "$STINT_PARAM_SCRIPT"'
wait_for_background = true

[actions.leaving]
shell = 'eval "$STINT_PARAM_SCRIPT"'
leave_background = true

[actions.like-cron]
shell = 'eval "$STINT_PARAM_SCRIPT"'
leave_background = true
private_pids = false
"#;

/// A program that needs longer to stop than a silent leftover may live.
const SLOW_TO_STOP: &str =
    r#"sh -c "trap 'trap \"\" TERM; sleep 3; echo cleaned; exit' TERM; sleep 600 & echo up; wait""#;

fn cluster() -> Cluster {
    let worker = "declared_actions = true";
    let cluster = Cluster::start(&Options { worker, actions: ACTIONS, ..Options::one_replica() });
    cluster.wait_for_newest_level();
    cluster
}

#[test]
fn helpers_outlive_their_job_and_its_worker() {
    let mut cluster = cluster();
    let dir = cluster.dir().to_owned();
    for action in ["leaving", "like-cron"] {
        // The helper writes more than a pipe holds.
        let script = format!(
            "cd {}; (timeout 300 sh -c 'until [ -e go ]; do sleep 0.2; done'; seq 100000 && touch {action}) &
             echo main; exit 3",
            dir.display()
        );
        let finished = run(&cluster, action, &script);
        assert_eq!(finished.job["attempts"][0]["exitCode"], 3, "{finished:?}");
        assert_eq!(finished.out, ["main"]);
    }

    cluster.kill(0);
    cluster.spawn(0);
    cluster.wait_until_healthy();
    run(&cluster, "killing", "true");
    fs::write(dir.join("go"), "").unwrap();

    for action in ["leaving", "like-cron"] {
        wait_for(action, || fs::metadata(dir.join(action)));
    }
}

#[cfg(all_tests)]
#[test]
fn every_process_gets_the_whole_stop_timeout() {
    let cluster = cluster();
    let scripts = [
        ("killing", format!("{SLOW_TO_STOP}; echo next")),
        ("killing", format!("setsid {SLOW_TO_STOP} & wait")),
        ("waiting", format!("{SLOW_TO_STOP} &")),
        ("like-cron", format!("true | {SLOW_TO_STOP}")),
    ];
    let jobs = scripts.map(|(action, script)| {
        let job = json!({"action": action, "stopTimeout": "10m", "parameters": {"script": script}});
        let id = start_job(&cluster, &job);
        cluster.stint_with_retry(&["job", "cancel", &id]);
        id
    });
    for id in jobs {
        let finished = wait_for_finish(&cluster, &id);
        assert_eq!(finished.job["status"], "cancel", "{finished:?}");
        assert_eq!(finished.out, ["up", "cleaned"], "{finished:?}");
    }
}

#[cfg(all_tests)]
#[test]
fn a_stopped_job_leaves_no_helper() {
    let cluster = cluster();
    let lock = cluster.dir().join("lock");
    let script =
        format!("(trap '' TERM; flock {} sh -c 'echo up; sleep 600') & wait", lock.display());
    let id = start_job(
        &cluster,
        &json!({"action": "like-cron", "stopTimeout": "1s", "parameters": {"script": script}}),
    );

    cluster.stint_with_retry(&["job", "cancel", &id]);

    cluster.wait_for_status(0, &id, "cancel");
    fs::File::open(lock).unwrap().try_lock().unwrap();
}

#[cfg(all_tests)]
#[test]
fn status_lists_helpers_that_block_a_schedule() {
    let cluster = cluster();
    let action = |(name, keys, overlap)| {
        format!(
            "[actions.{name}]\nshell = 'sleep 600 &'\nwait_for_background = true\n{keys}\n\
             schedules = [{{ schedule = '@every 2s', overlap = '{overlap}' }}]\n"
        )
    };
    let all =
        [("skips", "", "skip"), ("waits", "", "wait"), ("limited", "max_running = 1", "allow")];
    start_job(
        &cluster,
        &json!({"action": "waiting", "parameters": {"script": "sleep 600 & echo up"}}),
    );

    cluster.try_apply(&all.map(action).concat(), &["--yes"]).assert_code(0);

    let status = wait_for("the status to list the three jobs", || {
        let status = cluster.stint(&["status"]);
        if status.out.matches("leave_background").count() >= 3 { Ok(status) } else { Err(status) }
    });
    assert!(status.code != Some(0) && !status.out.contains("\"waiting\""), "{status:?}");
}
