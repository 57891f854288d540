//! Pausing and resuming a queue.

use crate::support::{Cluster, Options, wait_for};

#[test]
fn queue_stays_paused_across_failover_until_resumed() {
    let mut cluster = Cluster::start(&Options { requires_token: true, ..Options::default() });
    let pause = r#"{"reason":"the disk is full"}"#;
    cluster.assert_post(1, "/api/v0/queues/noop/pause", pause, 200);
    let id = cluster.submit(2, r#"{"action":"noop"}"#);
    let other = cluster.submit(0, r#"{"action":"false"}"#);
    cluster.wait_for_status(0, &other, "error");

    let dead = cluster.leader();
    cluster.kill(dead);
    let alive = (dead + 1) % 3;
    wait_for("the new leader to report the pause", || {
        let queues = cluster.get(alive, "/api/v0/queues")?.json();
        let all = queues["queues"].as_array().cloned().unwrap_or_default();
        let queue = all.iter().find(|queue| queue["action"] == "noop").cloned();
        let queue = queue.ok_or_else(|| queues.to_string())?;
        let actual = (&queue["pausedBy"], &queue["pauseReason"], &queue["due"]);
        if actual == (&"admin".into(), &"the disk is full".into(), &1.into()) {
            Ok(())
        } else {
            Err(queue.to_string())
        }
    });
    let job = cluster.job(alive, &id);
    assert_eq!((&job["status"], &job["attempt"]), (&"waiting".into(), &0.into()), "{job}");
    assert_eq!(job["waitDetail"]["kind"], "paused", "{job}");
    assert!(job["waitReason"].as_str().is_some_and(|reason| reason.contains("paused")), "{job}");

    let printed = cluster.stint(&["queue", "list"]);
    assert!(
        printed.out.contains("admin") && printed.out.contains("the disk is full"),
        "{printed:?}"
    );
    cluster.stint(&["queue", "resume", "noop"]).assert_code(0);
    cluster.wait_for_status(alive, &id, "done");
    cluster.stint(&["queue", "pause", "nobodys"]).assert_code(7);
}
