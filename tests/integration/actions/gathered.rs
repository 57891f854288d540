//! The variables of a workflow's steps, and the file that holds the gathered results of a `for_each` step.

#![cfg(all_tests)]

use std::fs;

use crate::support::remote::RemoteWorker;
use crate::support::{Cluster, Options};

const ITEMS: usize = 12;

/// The list needs a log entry of its own, and the gathered results need two pages.
const WORKFLOW: &str = r#"
set = "gather"

[actions.gather.steps.list]
shell = '''
for n in $(seq 0 11); do [ $n = 0 ] && printf '[' || printf ,; printf '{"n":%d,"pad":"%40000s"}' $n ''; done > $STINT_RESULT
echo ']' >> $STINT_RESULT'''

[actions.gather.steps.each]
for_each = "{result:list}"
parameters = { n = "{item.n}" }
shell = '''[ $STINT_PARAM_N = $STINT_ITEM_INDEX ] && printf "$STINT_STEP $STINT_ITEM_INDEX%60000s" . > $STINT_RESULT'''

[actions.gather.steps.read]
parameters = { rows = "{result:each}" }
shell = '''echo $STINT_RUN_ID $STINT_STEP ${STINT_ITEM_INDEX-none} $(cat $STINT_PARAM_ROWS) $STINT_PARAM_ROWS > $STINT_RESULT'''
"#;

/// Runs the workflow with extra `settings` for its last step, and returns the path of that step's input file.
pub(crate) fn run_and_check(cluster: &Cluster, settings: &str) -> String {
    cluster.apply(&format!("{WORKFLOW}{settings}"));
    let id = cluster.submit(0, r#"{"action": "gather"}"#);
    let job = cluster.wait_for_finish(0, &id);
    assert_eq!(job["status"], "done", "{job}");
    let run = cluster.get_json(0, &format!("/api/v0/jobs/{id}/steps"));
    let read = cluster.job(0, run["steps"][2]["jobID"].as_str().expect("no step"));
    let result = read["result"].as_str().expect("no result");
    let (printed, path) = result.trim().rsplit_once(' ').expect("no path");
    // The shell has collapsed the padding.
    let items: Vec<_> = (0..ITEMS).map(|n| format!("\"each {n} .\"")).collect();
    assert_eq!(printed, format!("{id} read none [{}]", items.join(", ")));
    path.to_owned()
}

#[test]
fn a_step_reads_gathered_results_from_a_temporary_file() {
    let worker = "declared_actions = true";
    let cluster = Cluster::start(&Options { worker, ..Options::one_replica() });
    cluster.wait_for_newest_level();
    let other_user = rustix::process::geteuid().is_root().then_some("user = 'nobody'");
    for settings in other_user.into_iter().chain([""]) {
        let path = run_and_check(&cluster, settings);
        assert!(!fs::exists(&path).unwrap(), "{path}");
    }
}

#[test]
fn a_remote_worker_downloads_gathered_results() {
    let cluster = Cluster::for_remote_workers(Options::one_replica()).start_replicas();
    let _worker = RemoteWorker::new(&cluster, "[worker]\ndeclared_actions = true").start(&cluster);
    let path = run_and_check(&cluster, "");
    assert!(!fs::exists(&path).unwrap(), "{path}");
}
