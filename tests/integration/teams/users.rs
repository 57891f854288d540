//! Teams that share a worker and are bound to Unix users. Only root can run these jobs.

#![cfg(all_tests)]

use serde_json::json;

use super::{User, assert_refused, cluster, start_worker};

const SHARED: &str = "set = 'shared'
[teams.web]
users = ['nobody']
[teams.etl]
users = ['daemon']
";

/// A plain command, a warm process and a step, which each print their user and groups.
const COMMANDS: &str = "set = 'TEAM'
[actions.TEAM-plain]
user = 'USER'
shell = 'id'
[actions.TEAM-warm]
user = 'USER'
reuse = 9
shell = 'while id; do echo 0 >&0; read -r next || exit 0; done'
[actions.TEAM-flow.steps.only]
user = 'USER'
shell = 'id'
";

#[test]
#[ignore = "needs only root"]
fn jobs_run_as_the_user_of_their_team() {
    let cluster = cluster();
    cluster.apply(SHARED);
    let _worker = start_worker(&cluster, "shared");
    for (team, name) in [("web", "nobody"), ("etl", "daemon")] {
        let admin = User::of_team(&cluster, team, "admin");
        let file = COMMANDS.replace("TEAM", team).replace("USER", name);
        admin.apply(&file, &[]).assert_code(0);
        for action in ["plain", "warm", "warm", "flow"] {
            let action = format!("{team}-{action}");
            let out = admin.stint(&["job", "submit", &action, "--follow"]).assert_code(0).out;
            assert!(out.contains(&format!("({name}) gid=")), "{action}: {out}");
            assert!(!out.contains("(root)"), "{action}: {out}");
        }
    }
}

#[test]
#[ignore = "needs only root"]
fn a_job_cannot_read_the_files_of_its_worker() {
    let cluster = cluster();
    cluster.apply(SHARED);
    let worker = start_worker(&cluster, "shared");
    let admin = User::of_team(&cluster, "web", "admin");
    let (dir, file) = (worker.file("data"), worker.file("data/identity.json"));
    for keys in [
        format!("shell = 'cat {}'", file.display()),
        format!("shell = 'cat identity.json'\nworking_dir = '{}'", dir.display()),
        format!("shell = 'ln -sf {} $STINT_RESULT'", file.display()),
    ] {
        let declared = format!("set = 'web'\n[actions.peek]\nuser = 'nobody'\n{keys}");
        admin.apply(&declared, &[]).assert_code(0);
        let job = cluster.wait_for_status(0, &admin.submit("peek"), "error");
        assert!(job["result"].is_null(), "{keys}: {job}");
    }
}

#[test]
fn a_team_cannot_run_as_another_user() {
    let cluster = cluster();
    cluster.apply(SHARED);
    let admin = User::of_team(&cluster, "web", "admin");
    let file = COMMANDS.replace("TEAM", "web");
    for user in ["user = 'daemon'", "user = 'root'", "user = '0'", ""] {
        let run = admin.apply(&file.replace("user = 'USER'", user), &[]);
        for action in ["web-plain", "web-warm", "web-flow"] {
            assert_refused(&run, action);
        }
        assert_refused(&run, "`user` must be one of the users of the team \"web\": nobody");
    }
    // The built-in action runs inside the worker, as its user.
    assert_eq!(admin.post("/jobs", &json!({"action": "webhook"})).status, 403);
}
