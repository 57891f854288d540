//! Upgrades a cluster one replica at a time while clients keep working.

mod client_api;
mod formats;
mod in_place;
pub(crate) mod installation;
mod load;
mod released;
mod rolling;
mod two_builds;

use std::path::Path;
use std::time::Duration;

use crate::support::{Cluster, wait_for};

/// Actions in addition to the built-in ones.
const ACTIONS: &str = "\
    [actions.talk]\ncommand = [\"sh\", \"-c\", \"for i in 1 2 3 4 5 6; do echo line $i; sleep 0.3; done\"]\n\
    [actions.tick]\ncommand = [\"true\"]\n";

/// Restarts replica `i` with another program, as a supervisor would: sends SIGTERM, starts the program and
/// waits until it is ready.
fn restart_as(cluster: &mut Cluster, i: usize, program: &Path) {
    assert_eq!(cluster.stop(i), Some(0), "{}", cluster.log_tail(i));
    program.clone_into(&mut cluster.replicas[i].program);
    cluster.spawn(i);
    wait_until_ready(cluster, i);
}

fn wait_until_ready(cluster: &Cluster, i: usize) {
    cluster.wait_until_ready(i);
    wait_for(&format!("the worker of replica {i}"), || {
        let id = cluster.replicas[i].id.as_str();
        let workers = cluster.get(i, "/api/v0/workers")?.json();
        let mut all = workers["workers"].as_array().into_iter().flatten();
        let is_up = all.any(|worker| worker["id"] == id && worker["status"] == "running");
        if is_up { Ok(()) } else { Err(workers.to_string()) }
    });
}

/// Returns the replica indexes, with the leader last.
fn leader_last(cluster: &Cluster) -> Vec<usize> {
    let leader = cluster.leader();
    let others = (0..cluster.replicas.len()).filter(|i| *i != leader);
    others.chain([leader]).collect()
}

/// Long enough for the leader to check the versions several times. Used to show that something does not
/// happen.
const VERSION_CHECK_WAIT: Duration = Duration::from_secs(3);
