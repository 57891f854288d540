//! Workspaces that are freed, emptied by a step, or lost.

#![cfg(all_tests)]

use std::fs;
use std::path::Path;

use super::{failed_run, id_of, run_until, start};
use crate::support::remote::RemoteWorker;
use crate::support::{Cluster, Options, text, wait_for};

/// `load` fails until the file `fixed` exists, and would then succeed without any input.
const LOAD: &str = r#"
[actions.load]
workspace = "until_success"
defaults.working_dir = "{workspace}"
[actions.load.steps]
fetch.shell = 'mkdir -p in; seq 3 > in/rows; printf %s "$PWD" > DIR/path'
load = { after = "fetch", shell = 'test -e DIR/fixed && find . -type f -exec cat {} + > DIR/rows' }
report = { after = "load", when = "failure", shell = 'echo "$STINT_FAILED_STEPS" > DIR/report' }
"#;

fn read(cluster: &Cluster, name: &str) -> String {
    fs::read_to_string(cluster.dir().join(name)).expect("I/O error")
}

#[test]
fn a_successful_resume_frees_the_workspace() {
    let cluster = start(Options::one_replica(), LOAD);
    let (_, kept) = failed_run(&cluster);
    fs::remove_file(cluster.dir().join("fixed")).unwrap();
    let (run, dir) = failed_run(&cluster);

    run_until(&cluster, &format!("job resume {run}"), "done");

    assert_eq!(read(&cluster, "rows"), "1\n2\n3\n");
    wait_for("the removal", || if Path::new(&dir).exists() { Err(&dir) } else { Ok(()) });
    assert!(Path::new(&kept).exists());
}

#[test]
fn a_resume_fails_on_files_that_a_cleanup_removed() {
    let file =
        format!("{LOAD}tidy = {{ after = 'load', when = 'always', shell = 'rm -f in/rows' }}");
    let cluster = start(Options::one_replica(), &file);
    let (mut run, _) = failed_run(&cluster);

    for _ in 0..2 {
        let resumed = run_until(&cluster, &format!("job resume {run}"), "error");
        assert!(resumed.to_string().contains("One is in/rows"), "{resumed}");
        text(&resumed["id"]).clone_into(&mut run);
    }

    run_until(&cluster, &format!("job resume {run} --from fetch"), "done");
    assert_eq!(read(&cluster, "rows"), "1\n2\n3\n");
}

#[test]
fn a_failure_step_reports_a_deleted_workspace() {
    let cluster = start(Options::one_replica(), LOAD);
    let (run, dir) = failed_run(&cluster);
    fs::remove_dir_all(dir).unwrap();

    let resumed = run_until(&cluster, &format!("job resume {run}"), "error");

    assert!(read(&cluster, "report").contains("it was deleted"));
    // The empty directory of the report does not replace the lost one.
    run_until(&cluster, &format!("job resume {}", text(&resumed["id"])), "error");
}

#[test]
fn a_failure_step_reports_a_removed_worker() {
    let cluster = Cluster::for_remote_workers(Options::one_replica()).start_replicas();
    cluster.wait_for_newest_level();
    let add_worker = || RemoteWorker::with_args(&cluster.invite_workers(&[])).start(&cluster);
    let mut first = add_worker();
    cluster.apply(&LOAD.replace("DIR", &cluster.dir().display().to_string()));
    let (run, _) = failed_run(&cluster);
    first.stop();
    let _second = add_worker();
    // This run proves that the second worker has accepted the steps.
    run_until(&cluster, "job submit load", "done");
    let resumed = id_of(&cluster, &format!("job resume {run}"));
    fs::remove_file(cluster.dir().join("report")).unwrap();

    cluster.stint_ok(&["worker", "revoke", &first.id()]);

    cluster.wait_for_status(0, &resumed, "error");
    assert!(read(&cluster, "report").contains(r#""step":"load""#));
}
