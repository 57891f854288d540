//! Warm processes, which run several jobs one after another.

use std::fs::File;

use serde_json::json;

use super::scripts::{run, start_job, wait_for_finish};
use crate::support::{Cluster, Options, wait_for};

/// The shell stays between the guardian and the process, like `uv run` does.
const ACTIONS: &str = r#"
[actions.unaware]
command = ["true"]
reuse = 3

[actions.warm]
shell = 'python3 -u -c "$LOOP"; exit $?'
reuse = 3
stop_timeout = "0s"
environment.LOOP = '''
import fcntl, json, os, time
env, count = dict(os.environ), 0
while True:
    code, count = 0, count + 1
    exec(env["STINT_PARAM_SCRIPT"])
    os.write(0, f"{code}\n".encode())
    line = open(0, closefd=False).readline()
    if not line:
        break
    env.update(json.loads(line))
'''
"#;

fn cluster(lease_ttl: &'static str) -> Cluster {
    let cluster =
        Cluster::start(&Options { lease_ttl, actions: ACTIONS, ..Options::one_replica() });
    cluster.wait_for_newest_level();
    cluster
}

#[cfg(all_tests)]
#[test]
fn a_reply_can_carry_the_result() {
    let cluster = cluster("1m");
    let largest = "x".repeat(4096 + 256);
    for (script, status, result) in [
        ("code = '0=a = é '", "done", json!("a = é ")),
        ("open(env['STINT_RESULT'], 'w').write('file')", "done", json!("file")),
        ("code = '0=' + 'x' * int(env['STINT_INLINE_RESULT_BYTES'])", "done", json!(largest)),
        ("code = '3=why'", "error", json!("why")),
        ("pass", "done", json!(null)),
    ] {
        let job = run(&cluster, "warm", script).job;
        assert_eq!((&job["status"], &job["result"]), (&json!(status), &result), "{script}");
    }
    let rest = run(&cluster, "warm", "code = '1=::stint-no-retry'").rest;
    assert_eq!(rest, "the job asked not to be retried");
    for script in [
        "code = '0=' + 'x' * 4353",
        "code = '256=x'",
        "os.write(0, b'0=\\xff\\n'); time.sleep(600)",
    ] {
        run(&cluster, "warm", script).assert_failed("write one exit code");
    }
}

#[test]
fn warm_process_keeps_its_jobs_separate() {
    let cluster = cluster("1m");
    let script = "print(count, env['STINT_LEASE'], env.get('STINT_PARAM_N1'), end=''); code = count - 1\n\
        with open(env['STINT_RESULT'], 'w') as file: file.write(env['STINT_JOB_ID'])";
    for (count, first) in [(1, "x"), (2, "None"), (3, "None"), (1, "x")] {
        let body =
            json!({"action": "warm", "parameters": {"script": script, format!("n{count}"): "x"}});
        let done = wait_for_finish(&cluster, &cluster.submit(0, &body.to_string()));
        let attempt = &done.job["attempts"][0];
        assert_eq!(done.out.concat(), format!("{count} {} {first}", attempt["lease"]), "{done:?}");
        assert_eq!(
            (&attempt["exitCode"], &done.job["result"]),
            (&json!(count - 1), &done.job["id"])
        );
    }
    let assert_new_process = || assert_eq!(run(&cluster, "warm", "print(count)").out, ["1"]);
    let mut long =
        json!({"action": "warm", "parameters": {"script": "print(count); time.sleep(600)"}});
    let id = start_job(&cluster, &long);
    cluster.post(0, &format!("/api/v0/jobs/{id}/cancel"), "").unwrap();
    assert_eq!(wait_for_finish(&cluster, &id).out, ["2"]);
    assert_new_process();
    long["deadline"] = json!("100ms");
    wait_for_finish(&cluster, &cluster.submit(0, &long.to_string())).assert_failed("deadline");
    assert_new_process();
    assert_eq!(run(&cluster, "warm", "os.system('sleep 600 &')").job["status"], "done");
    assert_new_process();
    run(&cluster, "warm", "code = 'fine'").assert_failed("write one exit code");
    assert_new_process();
    run(&cluster, "warm", "os._exit(7)").assert_failed("code 7");
    run(
        &cluster,
        "warm",
        "import select; os.write(0, b'0\\n'); select.select([0], [], []); os._exit(0)",
    );
    run(&cluster, "warm", "").assert_failed("without reading this job");
    assert_eq!(run(&cluster, "unaware", "").job["status"], "done");
}

#[cfg(all_tests)]
#[test]
fn warm_process_exits_on_reload_lease_loss_or_crash() {
    let mut cluster = cluster("4s");
    let file = cluster.dir().join("lock");
    let hold = format!("held = open('{}', 'w'); fcntl.flock(held, fcntl.LOCK_EX)", file.display());
    let wait_until_gone =
        || wait_for("the process to exit", || File::open(&file).unwrap().try_lock());

    run(&cluster, "warm", &hold);
    cluster.edit_config(0, "count = dict", "count =  dict");
    cluster.send_sighup(0);
    wait_until_gone();

    run(&cluster, "warm", &hold);
    let script = "print(env['STINT_ATTEMPT']); time.sleep(600 if count > 1 else 0)";
    let id = start_job(&cluster, &json!({"action": "warm", "parameters": {"script": script}}));
    // Meanwhile a second warm process is idle.
    run(&cluster, "warm", "");
    cluster.pause(0);
    wait_until_gone();
    cluster.resume(0);
    assert_eq!(wait_for_finish(&cluster, &id).job["status"], "done");

    run(&cluster, "warm", &hold);
    cluster.kill(0);
    wait_until_gone();
}
