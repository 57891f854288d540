//! A worker does not claim jobs that it cannot run, and says why.

use std::sync::atomic::{AtomicU32, Ordering};

use rustix::process::geteuid;
use serde_json::{Value, json};

use super::{small_cluster, submit_and_wait, wait_for_list_text};
use crate::integration::actions::scripts::wait_for_finish;
use crate::support::remote::RemoteWorker;
use crate::support::{Cluster, text, wait_for};

/// An ID that nothing else on the machine runs as.
pub(super) const UNPRIVILEGED: u32 = 54_329;

/// Each worker gets its own user, because without cgroups `pids` counts all processes of the user.
static NEXT_USER: AtomicU32 = AtomicU32::new(UNPRIVILEGED);

pub(super) const ACCEPTS_ALL: &str = "[worker]\ndeclared_actions = true\n";

/// Starts a worker that is not root.
pub(crate) fn unprivileged(cluster: &Cluster, config: &str, group: u32) -> RemoteWorker {
    start_unprivileged(cluster, RemoteWorker::new(cluster, config), group)
}

/// If the tests run as root, the worker gets a user of its own, this group and permission to read their files.
pub(super) fn start_unprivileged(
    cluster: &Cluster,
    mut remote: RemoteWorker,
    group: u32,
) -> RemoteWorker {
    if geteuid().is_root() {
        let user = NEXT_USER.fetch_add(1, Ordering::Relaxed);
        remote = remote.started_by(&format!(
            "setpriv --reuid={user} --regid={group} --clear-groups \
             --inh-caps=+dac_read_search --ambient-caps=+dac_read_search"
        ));
        let mut chown = std::process::Command::new("chown");
        let changed = chown.args(["-R", &user.to_string()]).arg(remote.file("")).status();
        assert!(changed.expect("spawn failed").success());
    }
    remote.start(cluster)
}

/// Submits a job, and returns its ID once it waits for this reason.
pub(crate) fn submit_blocked(cluster: &Cluster, action: &str, reason: &str) -> String {
    let id = cluster.submit(0, &json!({"action": action}).to_string());
    wait_for(reason, || {
        let job = cluster.job(0, &id);
        assert_eq!(job["status"], "waiting", "{job}");
        if text(&job["waitReason"]).contains(reason) { Ok(()) } else { Err(job) }
    });
    id
}

fn output_of(cluster: &Cluster, action: &str) -> Vec<String> {
    let job = submit_and_wait(cluster, "done", &json!({"action": action}));
    wait_for_finish(cluster, text(&job["id"])).out
}

#[cfg(all_tests)]
#[test]
fn a_job_waits_until_its_worker_has_the_secret() {
    let cluster = small_cluster();
    let remote =
        RemoteWorker::new(&cluster, &format!("{ACCEPTS_ALL}secrets_dir = '.'")).start(&cluster);
    cluster.apply("[actions.plain]\ncommand = ['true']");
    assert!(output_of(&cluster, "plain").is_empty());
    let warnings = cluster
        .try_apply("[actions.dump]\ncommand = ['true']\nenvironment.A = '{secret:db}'", &["--yes"])
        .assert_code(0)
        .err;
    let reason = format!("({}) refuses the action \"dump\": the secret \"db\"", remote.id());
    assert!(warnings.contains(&reason), "{warnings}");

    let id = submit_blocked(&cluster, "dump", &reason);
    assert!(cluster.stint_with_retry(&["job", "get", &id]).contains(&reason));
    let status = cluster.stint(&["status"]);
    assert!(status.out.contains("the secret \"db\""), "{status:?}");
    let has_declared_actions =
        |names: Value| move |worker: &Value| worker["declaredActions"] == names;
    remote.wait_for(&cluster, "one declared action", has_declared_actions(json!(["plain"])));

    remote.write("db", "hunter2");
    cluster.wait_for_status(0, &id, "done");
    wait_for_list_text(&cluster, "dump,plain");
}

#[cfg(all_tests)]
#[test]
fn wait_reason_distinguishes_rules_from_labels() {
    let cluster = small_cluster();
    let rule = "[worker]\nlabels.db = ''\ndeclared_actions.users = ['4321']";
    let _strict = RemoteWorker::new(&cluster, rule).start(&cluster);
    let _closed = RemoteWorker::new(&cluster, "[worker]\nlabels.web = ''").start(&cluster);
    let _open = RemoteWorker::new(&cluster, ACCEPTS_ALL).start(&cluster);
    cluster.apply(
        "[actions]\ndump = { command = ['true'], where = 'db' }\n\
         rotate = { command = ['true'], where = 'web' }\n\
         train = { command = ['true'], where = 'gpu' }",
    );
    submit_blocked(&cluster, "dump", "runs declared actions as 4321 only");
    submit_blocked(&cluster, "rotate", "accepts no declared actions");
    submit_blocked(&cluster, "train", "has the label gpu");
}

#[cfg(all_tests)]
#[test]
fn unprivileged_worker_does_not_claim_privileged_jobs() {
    let cluster = small_cluster();
    let socket = "containers = { socket = '/nonexistent', require_fencing = true }";
    let _remote = unprivileged(&cluster, &format!("{ACCEPTS_ALL}{socket}"), UNPRIVILEGED);
    cluster.apply(
        "[actions]\nother = { command = ['true'], user = 'root' }\n\
         stranger = { command = ['true'], user = 'no-such' }\n\
         private = { command = ['true'], private_pids = true }\n\
         contained.container.image = 'a'",
    );
    submit_blocked(&cluster, "other", "cannot switch users");
    submit_blocked(&cluster, "stranger", "user not found: \"no-such\"");
    submit_blocked(&cluster, "private", "cannot create a PID namespace");
    submit_blocked(&cluster, "contained", "cannot fence containers");
}

#[cfg(all_tests)]
#[test]
fn pids_does_not_count_the_threads_of_the_worker() {
    let cluster = small_cluster();
    let config = "[actions.pipe]\nshell = 'echo forked | cat'\npids = 4";
    let _remote = unprivileged(&cluster, config, UNPRIVILEGED);
    assert_eq!(output_of(&cluster, "pipe"), ["forked"]);
}

#[cfg(all_tests)]
#[test]
fn unprivileged_worker_ignores_cgroups_left_by_root() {
    let cluster = small_cluster();
    let config = "[actions.greet]\nshell = 'echo hello'";
    let mut remote = RemoteWorker::new(&cluster, config).start(&cluster);
    remote.kill();
    let _remote = start_unprivileged(&cluster, remote, UNPRIVILEGED);
    assert_eq!(output_of(&cluster, "greet"), ["hello"]);
}

#[test]
#[ignore = "needs only root"]
fn an_action_without_a_user_runs_as_the_default_user() {
    let cluster = small_cluster();
    let config = format!("{ACCEPTS_ALL}[actions.own]\ncommand = ['id', '-un']");
    let mut remote = RemoteWorker::new(&cluster, &config);
    remote.env_vars.push(("STINT_DEFAULT_USER", "nobody".to_owned()));
    let remote = remote.start(&cluster);
    cluster.apply(
        "[actions]\nplain.command = ['id', '-un']\nnamed = { command = ['id', '-un'], user = 'root' }",
    );
    for (action, user) in [("own", "nobody"), ("plain", "nobody"), ("named", "root")] {
        assert_eq!(output_of(&cluster, action), [user], "{action}");
    }

    // The file wins over the unit's variable.
    let rule = "declared_actions.users = ['daemon']";
    remote.write("worker.toml", &format!("[worker]\ndefault_user = 'daemon'\n{rule}"));
    remote.signal(rustix::process::Signal::HUP);
    remote.wait_for(&cluster, "the reload", |worker| worker["declaredActions"] == json!(["plain"]));
    assert_eq!(output_of(&cluster, "plain"), ["daemon"]);
}

#[test]
#[ignore = "needs only root"]
fn out_of_memory_kill_is_reported_as_such() {
    let cluster = small_cluster();
    let config = "[actions.greedy]\nmemory = '16MiB'\n\
                  command = ['dd', 'if=/dev/zero', 'of=/dev/null', 'bs=64M', 'count=1']\n\
                  [actions.killed]\nmemory = '16MiB'\nshell = 'kill -9 $$'";
    let _remote = RemoteWorker::new(&cluster, config).start(&cluster);
    for (action, is_memory_kill) in [("greedy", true), ("killed", false)] {
        let job = submit_and_wait(&cluster, "error", &json!({"action": action}));
        let id = text(&job["id"]);
        let (printed, notes) =
            (cluster.stint_with_retry(&["job", "get", id]), wait_for_finish(&cluster, id).rest);
        assert_eq!(printed.contains("out of memory"), is_memory_kill, "{printed}");
        assert_eq!(notes.contains("out of memory"), is_memory_kill, "{notes}");
    }
}
