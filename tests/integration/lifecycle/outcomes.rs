//! The job record states the exact cause for each way in which a job can end.

use crate::support::{Cluster, Options, wait_for};

const ACTIONS: &str = r#"
[actions.sh]
command = ["sh", "-c", "{param:DO}"]
stop_timeout = "5s"

[actions.nowhere]
command = ["/nonexistent/program"]

[actions.not_mine]
command = ["/etc/passwd"]
"#;

/// Submits a script. `extra` adds fields to the request.
fn submit(cluster: &Cluster, script: &str, extra: &str) -> String {
    cluster.submit(0, &format!(r#"{{"action":"sh","parameters":{{"DO":"{script}"}}{extra}}}"#))
}

#[test]
fn each_end_is_recorded_with_its_cause() {
    let cluster = Cluster::start(&Options { actions: ACTIONS, ..Options::default() });
    let ignores_sigterm = "trap '' TERM; while :; do sleep 0.1; done";
    let missing = cluster.submit(0, r#"{"action":"nowhere"}"#);
    let not_executable = cluster.submit(0, r#"{"action":"not_mine"}"#);
    let cases = [
        (submit(&cluster, "exit 0", ""), "done", "exited", "it exited with code 0"),
        (submit(&cluster, "exit 7", ""), "error", "exited", "it exited with code 7"),
        (submit(&cluster, "kill -9 $$", ""), "error", "signaled", "it was killed by signal 9"),
        (submit(&cluster, "kill -15 $$", ""), "error", "signaled", "it was killed by signal 15"),
        (
            submit(&cluster, "sleep 600", r#","deadline":"200ms""#),
            "error",
            "deadline",
            "it ran longer than its deadline",
        ),
        (
            submit(&cluster, ignores_sigterm, r#","deadline":"200ms","stopTimeout":"300ms""#),
            "error",
            "deadline",
            "it ran longer than its deadline",
        ),
        (missing, "error", "could_not_start", "No such file or directory"),
        (not_executable, "error", "could_not_start", "Permission denied"),
    ];
    for (id, status, outcome, expected_text) in cases {
        let job = cluster.wait_for_finish(1, &id);
        let attempt = &job["attempts"][0];
        assert_eq!((&job["status"], &attempt["end"]), (&status.into(), &outcome.into()), "{job}");
        assert!(
            attempt["reason"].as_str().is_some_and(|reason| reason.contains(expected_text)),
            "{job}"
        );
    }
}

#[cfg(all_tests)]
#[test]
fn cancel_is_idempotent_in_every_job_state() {
    let cluster = Cluster::start(&Options { actions: ACTIONS, ..Options::default() });
    let ignores_sigterm = "trap '' TERM; while :; do sleep 0.1; done";
    let later = cluster.submit(0, r#"{"action":"noop","scheduledAt":"2090-01-01T00:00:00Z"}"#);
    let runs = submit(&cluster, "sleep 600", "");
    let ignores = submit(&cluster, ignores_sigterm, r#","stopTimeout":"300ms""#);
    for id in [&runs, &ignores] {
        cluster.wait_for_status(0, id, "running");
    }
    for (id, attempt_outcomes) in
        [(&later, vec![]), (&runs, vec!["canceled"]), (&ignores, vec!["canceled"])]
    {
        let path = format!("/api/v0/jobs/{id}/cancel");
        cluster.assert_post(1, &path, "", 204);
        let second = cluster.post(2, &path, "").expect("request failed");
        assert!([204, 409].contains(&second.status), "{second:?}");
        let job = cluster.wait_for_finish(1, id);
        assert_eq!(
            (&job["status"], super::attempt_outcomes(&job)),
            (&"cancel".into(), attempt_outcomes),
            "{job}"
        );
        cluster.assert_post(2, &path, "", 409);
    }
    // Deleting a running job cancels it first, and removes its output.
    let id = submit(&cluster, "echo here; exec sleep 600", "");
    wait_for("the job's output", || {
        let lines = super::output_lines(&cluster, 0, &id);
        if lines.len() == 1 { Ok(()) } else { Err(lines) }
    });
    for i in 0..2 {
        assert_eq!(
            cluster.delete(i, &format!("/api/v0/jobs/{id}")).expect("request failed").status,
            204
        );
    }
    let job = cluster.wait_for_status(2, &id, "deleted");
    assert_eq!(super::attempt_outcomes(&job), ["canceled"], "{job}");
    assert_eq!(super::output_lines(&cluster, 2, &id), Vec::<String>::new());
}

#[cfg(all_tests)]
#[test]
fn accepted_cancel_survives_a_leader_kill() {
    let mut cluster = Cluster::start(&Options { actions: ACTIONS, ..Options::default() });
    let ids: Vec<_> = (0..9).map(|_| submit(&cluster, "exec sleep 600", "")).collect();
    for id in &ids {
        cluster.wait_for_status(0, id, "running");
    }
    let leader = cluster.leader();
    for id in &ids {
        let path = format!("/api/v0/jobs/{id}/cancel");
        cluster.assert_post(leader, &path, "", 204);
    }
    cluster.kill(leader);
    for id in &ids {
        let job = cluster.wait_for_finish((leader + 1) % 3, id);
        assert_eq!(job["status"], "cancel", "{job}");
    }
}
