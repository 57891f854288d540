//! The end of warm and preloaded processes.

#![cfg(all_tests)]

use std::fs;

use super::App;

/// A hook that is silent for longer than background processes may be, and then writes more than a pipe holds.
const SLOW_HOOK: &str =
    "atexit.register(lambda: (time.sleep(1.2), print('x' * 70000), note('flushed')))";

#[test]
fn a_retired_process_runs_its_exit_hooks() {
    let mut app = App::new("reuse = 1", SLOW_HOOK);
    app.run("");
    assert_eq!(app.notes("flushed"), 1, "after its last job");

    app.deploy("reuse = 8");
    app.run("");
    app.deploy("reuse = 9\npreload = true");
    app.wait_for_notes("flushed", 2);

    app.run("");
    assert_eq!(app.cluster.stop(0), Some(0));
    assert_eq!(app.notes("flushed"), 4, "a fork and its preloaded process, at shutdown");
}

#[test]
fn a_fork_writes_buffered_data_exactly_once() {
    let app = App::new("preload = true", "import log");
    // The function puts the module's variables in a cycle, which only the garbage collector frees.
    app.write("log.py", "early = open('early', 'a'); early.write('x')\ndef cycle(): pass");
    for _ in 0..2 {
        app.run("log.early.write('x'); log.late = open('late', 'a'); log.late.write('x'); del log");
    }
    assert_eq!([app.notes("early"), app.notes("late")], [3, 2]);
}

#[test]
fn retired_processes_take_turns_to_exit() {
    let hook = "def compute():\n    note('began'); end = time.time() + 0.15\n    \
        while time.time() < end: pass\n    \
        if os.path.getsize('began') - os.path.getsize('ended') > 4: note('crowded')\n    \
        note('ended')\nopen('ended', 'w').close()";
    let app = App::new("preload = true\nreuse = 8", hook);
    let ids = [(); 8].map(|()| app.start("atexit.register(compute); print(); until('end')"));
    app.write("end", "");
    for id in &ids {
        app.assert_done(id);
    }

    app.deploy("reuse = 9");

    app.wait_for_notes("ended", ids.len());
    assert_eq!(app.notes("crowded"), 0);
}

#[test]
fn a_retired_process_that_hangs_is_killed() {
    let app = App::new("reuse = 8", "hold('warm'); atexit.register(time.sleep, 600)");
    app.run("");
    app.deploy("reuse = 9");
    app.wait_for_release("warm");
}

#[test]
fn a_retired_process_dies_with_the_lease() {
    let hook = "hold('warm'); atexit.register(lambda: (note('exiting'), time.sleep(600)))";
    let app = App::with_lease("4s", "reuse = 8", hook);
    app.run("");
    app.deploy("reuse = 9");
    app.wait_for_notes("exiting", 1);

    app.cluster.pause(0);

    app.wait_for_release("warm");
    app.cluster.resume(0);
    assert_eq!(app.run("").job["status"], "done");
}

#[test]
fn new_code_or_secrets_replace_a_preloaded_process() {
    let app = App::new(
        "preload = true\nenvironment.V = 'a'",
        "version = len(os.environ['V']); hold(f'v{version}')",
    );
    let old = app.start("print(version); until('end'); print(version)");

    let secret = app.cluster.dir().join("v");
    fs::write(&secret, "second").unwrap();
    app.deploy("preload = true\nenvironment.V = '{secret:v}'");
    assert_eq!(app.run("print(version)").out, ["6"]);
    fs::write(&secret, "the third").unwrap();
    assert_eq!(app.run("print(version)").out, ["9"]);

    app.wait_for_release("v6");
    app.write("end", "");
    assert_eq!(app.assert_done(&old).out, ["1", "1"]);
    app.wait_for_release("v1");
}
