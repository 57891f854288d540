//! Job placement by worker labels, and crons that run on every worker.

use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};

use crate::support::cluster::path;
use crate::support::program::{CommandOutput, STINT};
use crate::support::{Cluster, Options, wait_for};

const ACTIONS: &str = r#"
[actions.dump]
command = ["/bin/true"]
where = "zone == eu"
prefer = "spread"
"#;

/// Waits until all workers have reported their labels.
pub(crate) fn wait_for_labels(cluster: &Cluster) {
    wait_for("the labels of all workers", || {
        let list = cluster.get(0, "/api/v0/workers?where=os&limit=1")?.json();
        if list["live"] == cluster.replicas.len() { Ok(()) } else { Err(list.to_string()) }
    });
}

fn labeled(labels: &[&str]) -> Cluster {
    let options = Options { replicas: labels.len(), actions: ACTIONS, ..Options::default() };
    let mut cluster = Cluster::prepare(&options);
    for (i, labels) in labels.iter().enumerate() {
        cluster.edit_config(i, "[worker]\n", &format!("[worker]\nlabels = {{ {labels} }}\n"));
        cluster.spawn(i);
    }
    wait_for_labels(&cluster);
    cluster
}

fn run(cluster: &Cluster, args: &[&str]) -> CommandOutput {
    cluster.stint_ok(&[&["--timeout=3m"], args].concat())
}

fn run_json(cluster: &Cluster, args: &[&str]) -> Value {
    serde_json::from_str(&run(cluster, &[args, &["--output=json"]].concat()).out)
        .expect("invalid JSON")
}

#[test]
fn labels_select_workers_for_lists_jobs_and_ticks() {
    let cluster = labeled(&["zone = 'eu'", "zone = 'us', gpu = 'a100'", "zone = 'eu', spot = ''"]);
    let [one, two, three] = [0, 1, 2].map(|i| cluster.replicas[i].id.as_str());
    let page = run(&cluster, &["worker", "list", "--where", "zone == eu", "--limit=1"]);
    assert!(page.err.contains(&format!("1 of 2 workers; --after {one}")), "{page:?}");
    let page =
        run(&cluster, &["worker", "list", "--where", "zone == eu", "--limit=1", "--after", one]);
    assert!(
        page.out.contains(three)
            && page.out.contains("spot,stint.replica,zone=eu")
            && !page.err.contains("--after"),
        "{page:?}"
    );

    let action = cluster.get_json(0, "/api/v0/actions/dump");
    let printed = ["where", "prefer", "workers", "workerCount"].map(|field| &action[field]);
    assert_eq!(json!(printed), json!(["zone == eu", "spread", [one, three], 2]));
    for (action, selector, worker) in
        [("noop", "gpu", two), ("dump", "spot", three), ("dump", "!spot", one)]
    {
        let job = run_json(
            &cluster,
            &["job", "submit", action, "--where", selector, "--prefer=pack", "--wait"],
        );
        assert_eq!([&job["workerID"], &job["where"], &job["prefer"]], [worker, selector, "pack"]);
    }
    // A job can narrow its action's selector, but not widen it.
    let job = run_json(&cluster, &["job", "submit", "dump", "--where", "os && gpu"]);
    assert_eq!(job["waitDetail"], json!({"kind": "label", "label": "gpu", "where": "os && gpu"}));

    run(&cluster, &["worker", "drain", three]);
    let cron = run_json(&cluster, &["cron", "put", "dump", "* * * * * *", "--everywhere"]);
    assert_eq!(cron["everywhere"], true);
    let (fired, skipped) = wait_for("a tick on each worker", || {
        let response = cluster.get(0, "/api/v0/crons/dump/history")?.json();
        let record_of = |id| {
            response["history"].as_array()?.iter().find(|record| record["workerID"] == id).cloned()
        };
        assert_eq!(record_of(two), None);
        record_of(one).zip(record_of(three)).ok_or(response.to_string())
    });
    assert_eq!(skipped["skipReason"], "worker_draining");
    let job = cluster.wait_for_status(0, fired["jobID"].as_str().expect("no job"), "done");
    assert_eq!([&job["workerID"], &job["pinnedWorkerID"]], [one; 2]);
    let history = run(&cluster, &["cron", "history", "dump"]).out;
    assert!(history.contains(&format!("nothing on worker {three}: ")), "{history}");
}

struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        drop(self.0.kill().and_then(|()| self.0.wait()));
    }
}

#[cfg(all_tests)]
#[test]
fn invited_worker_runs_the_job_that_waits_for_its_label() {
    let cluster = labeled(&[""]);
    let job = cluster.submit(0, r#"{"action":"noop","where":"gpu && zone == eu"}"#);
    let printed = run(&cluster, &["worker", "invite", "--labels", "gpu,zone=eu"]).out;
    let start = |name: &str| {
        let args = printed.trim().strip_prefix("stint ").expect("no command");
        let script = format!("exec \"$0\" {args} --data-dir \"$1\"");
        let mut shell = Command::new("sh");
        shell.args(["-c", &script, STINT, path(&cluster.dir().join(name))]);
        KillOnDrop(shell.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("spawn failed"))
    };
    let _invited = start("first");
    let job = cluster.wait_for_status(0, &job, "done");
    let id = job["workerID"].as_str().expect("no worker");
    let worker = &run_json(&cluster, &["worker", "list", "--where=gpu"])["workers"][0];
    assert_eq!([&worker["id"], &worker["kind"]], [id, "machine"]);

    let _uninvited = start("second");
    wait_for("the second worker to be listed as rejected", || {
        let list = run(&cluster, &["worker", "list"]);
        if list.err.contains("used up") { Ok(()) } else { Err(list) }
    });

    run(&cluster, &["worker", "revoke", id]);
    let list = run_json(&cluster, &["worker", "list", "--where=gpu"]);
    assert!(list["workers"] == json!([]) || list["workers"][0]["revoked"] == true, "{list}");
    let record = &run_json(&cluster, &["audit"])["records"][0];
    assert_eq!([&record["operation"], &record["object"]], ["RevokeWorker", id]);
}
