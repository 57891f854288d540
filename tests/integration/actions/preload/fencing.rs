//! Each forked job is killed, limited and fenced by itself.

#![cfg(all_tests)]

use rustix::process::Signal;
use serde_json::json;

use super::App;
use crate::integration::actions::scripts::wait_for_finish;
use crate::integration::upgrade::installation::upgrade;
use crate::support::guardians::{guardians, signal};

const MODES: [&str; 2] = ["preload = true", "preload = true\nprivate_pids = false"];

/// Shares the lock `job` with an orphan in another session. Both ignore SIGTERM.
const ESCAPE: &str = "hold('job'); signal.signal(15, signal.SIG_IGN)\n\
    if not os.fork(): os.setsid(); os.fork() and os._exit(0); time.sleep(600)\n\
    os.wait(); print()";

#[test]
fn killing_a_fork_spares_the_others() {
    for keys in MODES {
        let app = App::new(&format!("{keys}\nstop_timeout = '0s'"), "");
        // The first job is the one that has started the preloaded process.
        let first =
            app.start(&format!("{ESCAPE}; os.kill(os.getppid(), signal.SIGSTOP); time.sleep(600)"));
        let other = app.start("print(); until('end')");
        assert_eq!(app.cancel(&first).job["status"], "cancel");
        assert!(!app.is_held("job"), "a job survived with a stopped guardian");

        let script = format!("{ESCAPE}; time.sleep(600)");
        assert_eq!(app.cancel(&app.start(&script)).job["attempts"][0]["end"], "canceled");
        assert!(!app.is_held("job"), "a canceled job survived");

        let late = json!({"action": "app", "deadline": "200ms", "parameters": {"script": script}});
        wait_for_finish(&app.cluster, &app.cluster.submit(0, &late.to_string()))
            .assert_failed("deadline");
        assert!(!app.is_held("job"), "a job survived its deadline");

        assert!(app.run(ESCAPE).rest.contains("killed processes that the job left running"));
        assert!(!app.is_held("job"), "an orphan survived its job");

        app.run("hold('job'); os.fork() and os.kill(os.getppid(), 9); time.sleep(600)")
            .assert_failed("its guardian was killed");
        assert!(!app.is_held("job"), "a job survived its guardian");

        app.write("end", "");
        app.assert_done(&other);
        assert_eq!(app.notes("imports"), 1);
    }
}

#[test]
fn forks_die_with_the_lease_or_the_worker() {
    for keys in MODES {
        let mut app = App::with_lease("4s", keys, "hold('preloaded')");
        app.start(&format!(
            "{ESCAPE}; os.kill(os.getppid(), signal.SIGSTOP); note('runs'); time.sleep(600)"
        ));
        app.wait_for_notes("runs", 1);

        app.cluster.pause(0);
        signal(&guardians(app.cluster.pid(0)), Signal::STOP);
        // All forks share this lock.
        app.wait_for_release("preloaded");

        app.cluster.resume(0);
        app.wait_for_notes("runs", 2);
        app.cluster.kill(0);
        app.wait_for_release("preloaded");
    }
}

#[test]
#[ignore = "needs only root"]
fn each_fork_has_its_own_limits() {
    let app = App::new("preload = true\nmemory = '48MiB'\npids = 2\nopen_files = 40", "");
    let script = "data = b'x' * (24 << 20)\n\
        if not os.fork(): until('end'); os._exit(0)\n\
        try: os.fork()\n\
        except BlockingIOError: print(os.getuid() > 0, os.sysconf('SC_OPEN_MAX'))\n\
        os.wait()";
    let within = [(); 3].map(|()| app.start(script));

    let large = app.run("data = b'x' * (96 << 20)");

    assert!(large.job["status"] == "error" && large.rest.contains("out of memory"), "{large:?}");
    app.write("end", "");
    for id in within {
        assert_eq!(app.assert_done(&id).out, ["True 40"]);
    }
    assert_eq!(app.notes("imports"), 1);
}

#[test]
fn forks_continue_through_upgrades() {
    let app = App::new("preload = true\nreuse = 9\nstop_timeout = '0s'", "hold('preloaded')");
    let canceled = app.start(&format!("{ESCAPE}; time.sleep(600)"));
    let kept = app.start("print('a'); until('end'); print('b')");
    app.run("atexit.register(note, 'flushed')");

    for _ in 0..2 {
        upgrade(app.cluster.pid(0)).assert_code(0);
    }

    assert_eq!(app.notes("flushed"), 1, "the idle fork did not exit normally");
    assert!(app.is_held("job"));
    assert_eq!(app.cancel(&canceled).job["status"], "cancel");
    assert!(!app.is_held("job"));
    app.write("end", "");
    assert_eq!(app.assert_done(&kept).out, ["a", "b"]);
    app.assert_done(&app.submit(""));
    assert_eq!(app.notes("imports"), 2);
}

#[test]
fn an_upgrade_during_the_import_keeps_the_jobs() {
    let app = App::new("preload = true\nreuse = 9", "print('a'); until('end')");
    let ids = [app.start("print('b')"), app.submit("print('b')")];
    app.cluster.wait_for_status(0, &ids[1], "running");

    upgrade(app.cluster.pid(0)).assert_code(0);

    app.write("end", "");
    for id in ids {
        assert_eq!(app.assert_done(&id).out, ["a", "b"]);
    }
}
