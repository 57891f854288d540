//! `preload`, and the start and retirement of warm processes, with the Python package's own code for forking.

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;

use serde_json::json;
use tempfile::TempDir;

use super::scripts::{FinishedJob, run, start_job, wait_for_finish};
use crate::integration::upgrade::installation::Installation;
use crate::support::{Cluster, Options, wait_for};

mod fencing;
mod retirement;

/// Runs the file `import` once, and then each job's script. `hold` locks a file for the life of the process.
const PROGRAM: &str = r#"
import atexit, fcntl, json, os, signal, socket, sys, time
from _preload import preload
def note(name):
    with open(name, "a") as file: file.write("x")
def hold(name): fcntl.flock(os.open(name, os.O_CREAT), fcntl.LOCK_EX)
def until(name):
    while not os.path.exists(name): time.sleep(0.02)
def load():
    if not loaded:
        loaded.append(note("imports"))
        exec(open("import").read(), globals())
loaded, count = [], 0
preload(load)
load()
while True:
    count += 1
    exec(os.environ["STINT_PARAM_SCRIPT"])
    if "STINT_REUSE" not in os.environ: break
    os.write(0, b"0\n")
    if not (line := sys.stdin.readline()): break
    os.environ.update({name: value or "" for name, value in json.loads(line).items()})
"#;

/// One replica whose action `app` runs [`PROGRAM`], as another user if possible.
struct App {
    cluster: Cluster,
    dir: TempDir,
    _installation: Installation,
}

impl App {
    fn new(keys: &str, on_import: &str) -> Self {
        Self::with_lease("1m", keys, on_import)
    }

    fn with_lease(lease_ttl: &'static str, keys: &str, on_import: &str) -> Self {
        let (dir, installation) = (tempfile::tempdir().expect("no directory"), Installation::new());
        fs::set_permissions(&dir, fs::Permissions::from_mode(0o777)).expect("cannot share");
        let worker = "secrets_dir = '.'\ndeclared_actions = true";
        let mut cluster =
            Cluster::prepare(&Options { worker, lease_ttl, ..Options::one_replica() });
        cluster.replicas[0].program = installation.program();
        cluster.spawn(0);
        cluster.wait_until_healthy();
        cluster.wait_for_newest_level();
        let app = Self { cluster, dir, _installation: installation };
        app.write("_preload.py", include_str!("../../../sdk/python/src/stint/_preload.py"));
        app.write("app.py", PROGRAM);
        app.write("import", on_import);
        app.deploy(keys);
        app
    }

    fn deploy(&self, keys: &str) {
        let user = if rustix::process::geteuid().is_root() { "user = 'nobody'" } else { "" };
        let dir = self.dir.path().display();
        // The shell stays between the guardian and the process, like `uv run` does.
        let shell = "shell = 'python3 -uS app.py; exit $?'";
        self.write(
            "jobs.toml",
            &format!("[actions.app]\n{shell}\nworking_dir = '{dir}'\n{user}\n{keys}"),
        );
        self.cluster.stint_with_retry(&["apply", &format!("{dir}/jobs.toml")]);
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.dir.path().join(name), text).expect("cannot write");
    }

    fn notes(&self, name: &str) -> usize {
        fs::read(self.dir.path().join(name)).unwrap_or_default().len()
    }

    #[track_caller]
    fn wait_for_notes(&self, name: &str, count: usize) {
        wait_for(name, || if self.notes(name) == count { Ok(()) } else { Err(self.notes(name)) });
    }

    fn is_held(&self, name: &str) -> bool {
        File::open(self.dir.path().join(name)).expect("never held").try_lock_shared().is_err()
    }

    #[track_caller]
    fn wait_for_release(&self, name: &str) {
        wait_for(name, || if self.is_held(name) { Err("still held") } else { Ok(()) });
    }

    fn submit(&self, script: &str) -> String {
        self.cluster
            .submit(0, &json!({"action": "app", "parameters": {"script": script}}).to_string())
    }

    /// Submits a job and waits for its first line.
    fn start(&self, script: &str) -> String {
        start_job(&self.cluster, &json!({"action": "app", "parameters": {"script": script}}))
    }

    fn run(&self, script: &str) -> FinishedJob {
        run(&self.cluster, "app", script)
    }

    fn cancel(&self, id: &str) -> FinishedJob {
        self.cluster.post(0, &format!("/api/v0/jobs/{id}/cancel"), "").expect("no answer");
        wait_for_finish(&self.cluster, id)
    }

    #[track_caller]
    fn assert_done(&self, id: &str) -> FinishedJob {
        let done = wait_for_finish(&self.cluster, id);
        assert!(done.job["status"] == "done" && done.job["attempt"] == 1, "{done:?}");
        done
    }
}

#[test]
fn concurrent_jobs_share_only_the_import() {
    let app = App::new("preload = true", "log = open('/dev/stdout', 'w', 1); until('submitted')");
    let script = "note('running'); until('end'); me = os.environ['STINT_JOB_ID']\n\
        print(count, me, repr(sys.stdin.read()), file=log); print(me, file=sys.stderr)\n\
        with open(os.environ['STINT_RESULT'], 'w') as file: file.write(me)";
    let ids: Vec<_> = (0..8).map(|_| app.submit(script)).collect();
    app.write("submitted", "");
    app.wait_for_notes("running", ids.len());
    app.write("end", "");

    for id in ids {
        let done = app.assert_done(&id);
        assert_eq!(done.out, [format!("1 {id} ''")]);
        assert!(done.rest == id && done.job["result"] == id, "{done:?}");
    }
    app.run("sys.exit(7)").assert_failed("code 7");
    assert_eq!(app.notes("imports"), 1);
}

#[cfg(all_tests)]
#[test]
fn a_fork_is_reused_without_the_first_jobs_parameters() {
    let app = App::new("preload = true\nreuse = 2", "");
    let script = "print(count, os.environ.get('STINT_PARAM_N') or '-')";
    let first = json!({"action": "app", "parameters": {"script": script, "n": "x"}});
    assert_eq!(app.assert_done(&app.cluster.submit(0, &first.to_string())).out, ["1 x"]);
    for line in ["2 -", "1 -", "2 -"] {
        assert_eq!(app.run(script).out, [line]);
    }
    assert_eq!(app.notes("imports"), 1);
}

#[cfg(all_tests)]
#[test]
fn forks_do_not_share_a_connection() {
    let connect = "server = socket.create_server(('127.0.0.1', 0))\n\
        database = socket.create_connection(server.getsockname())";
    let app = App::new("preload = true", connect);
    let job = "database.send(b'x'); print(server.accept()[0].recv(9))";
    for done in [app.run(job), app.run(job)] {
        assert!(done.rest.contains("not forking") && done.out == ["b'x'"], "{done:?}");
    }
}

#[cfg(all_tests)]
#[test]
fn jobs_recover_from_a_broken_preload() {
    let app = App::new("preload = true", "import missing");
    assert!(app.run("").rest.contains("No module named 'missing'"));

    app.write("import", "def refuse(): raise BlockingIOError\nos.fork = refuse");
    assert_eq!(app.run("print('unforked')").out, ["unforked"]);

    app.write("import", "preloaded = os.getpid()");
    let survivor = app.start("os.kill(preloaded, 9); print(); until('end')");
    app.assert_done(&app.submit("note('end')"));
    app.assert_done(&survivor);
    assert_eq!(app.notes("imports"), 4);
}

#[cfg(all_tests)]
#[test]
fn a_program_that_cannot_preload_runs_its_job() {
    let app = App::new("preload = true", "");
    app.write("app.py", "print('unaware')");
    assert_eq!(app.assert_done(&app.submit("")).out, ["unaware"]);
}

#[cfg(all_tests)]
#[test]
fn jobs_are_canceled_during_the_import() {
    let app = App::new("preload = true", "print(); until('end')");
    let loading = app.start("note('ran')");
    let waiting = app.submit("note('ran')");
    app.cluster.wait_for_status(0, &waiting, "running");
    assert_eq!(app.cancel(&waiting).job["status"], "cancel");
    let last = app.submit("note('ran')");
    assert_eq!(app.cancel(&loading).job["status"], "cancel");

    app.write("end", "");

    app.assert_done(&last);
    assert_eq!([app.notes("imports"), app.notes("ran")], [2, 1]);
}

#[cfg(all_tests)]
#[test]
fn short_jobs_wait_for_a_starting_process() {
    let app = App::new("reuse = 100", "while time.process_time() < 0.5: pass");
    // The process is idle while the worker stores these lines.
    let script = r"os.write(1, b'x\n' * 30_000)";
    for id in [app.submit(script), app.submit("")] {
        app.assert_done(&id);
    }
    assert_eq!(app.notes("imports"), 1);
}

#[cfg(all_tests)]
#[test]
fn long_jobs_get_further_warm_processes() {
    let app = App::new("reuse = 100", "while time.process_time() < 0.08: pass");
    for _ in 0..4 {
        app.submit("note('running'); time.sleep(600)");
    }
    app.wait_for_notes("running", 4);
}
