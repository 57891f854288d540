//! One replica's state file is damaged while the others work. The command that its error suggests repairs it.

#![cfg(all_tests)]

use std::fs;

use super::options;
use crate::support::cluster::path;
use crate::support::disk::garble;
use crate::support::program::stint;
use crate::support::{Cluster, Options};

#[test]
fn damaged_state_is_repaired_from_peers() {
    let mut cluster = Cluster::start(&Options { tls: true, ..options() });
    let finished = cluster.run_job(0, r#"{"action":"say","parameters":{"LINES":"700"}}"#);
    let logs = format!("/api/v0/jobs/{finished}/logs");
    for is_missing in [false, true] {
        let i = (cluster.leader() + 1) % 3;
        let other = (i + 1) % 3;
        assert_eq!(cluster.stop(i), Some(0));
        let state = cluster.replicas[i].data_dir.join("state.redb");
        if is_missing {
            fs::remove_file(&state).expect("I/O error");
        } else {
            garble(&state);
        }
        cluster.spawn(i);
        assert_eq!(cluster.wait_for_exit(i), Some(1), "{}", cluster.log_tail(i));
        let log = cluster.log_tail(i);
        let id = cluster.replicas[i].id.clone();
        let advice = format!(
            "Stop replica {id} if it is running, run `stint repair --from-peers \
             --config FILE`, then start it again"
        );
        assert!(log.contains("state.redb") && log.contains(&advice), "{log}");
        let job_during_outage = cluster.submit(other, r#"{"action":"say"}"#);

        let config = cluster.replicas[i].config.clone();
        let run = stint(&["repair", "--from-peers", "--config", path(&config)]).assert_code(0);
        assert!(run.err.contains("has state and history from replica"), "{run:?}");
        cluster.spawn(i);
        cluster.wait_until_healthy();
        assert_eq!(cluster.job(i, &finished), cluster.job(other, &finished));
        let lines = |replica: usize| cluster.get(replica, &logs).expect("request failed").body;
        assert_eq!(lines(i), lines(other));
        cluster.wait_for_status(i, &job_during_outage, "done");
        let members = cluster.members(i).expect("request failed");
        assert_eq!(members.len(), 3, "the replica should keep its identity: {members:?}");
        cluster.make_leader(other, i);
        cluster.wait_for_status(i, &cluster.submit(i, r#"{"action":"say"}"#), "done");
    }
}
