//! Upgrades a cluster one replica at a time while clients keep working.
//!
//! Most ignored tests need `STINT_RELEASED`: the paths of the released programs, separated by colons and
//! oldest first.

mod callers;
mod client_api;
mod clusters;
mod floor;
mod formats;
mod history;
mod in_place;
pub(crate) mod installation;
mod levels;
mod load;
mod released;
mod rolling;

use std::path::{Path, PathBuf};

use crate::support::program::run_program;
use crate::support::{Cluster, Options, cluster, wait_for};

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

/// Returns the programs that `STINT_RELEASED` names, separated by colons and oldest first.
fn released_programs() -> Vec<PathBuf> {
    let paths = std::env::var_os("STINT_RELEASED");
    std::env::split_paths(&paths.expect("STINT_RELEASED is not set")).collect()
}

pub(crate) fn last_release() -> PathBuf {
    released_programs().pop().expect("STINT_RELEASED is empty")
}

/// Prepares three initial members, of which the first `count` run the released program.
fn mixed_cluster(released: &Path, count: usize) -> Cluster {
    let mut cluster = Cluster::prepare(&Options { actions: ACTIONS, ..Options::default() });
    for replica in cluster.replicas.iter_mut().take(count) {
        std::fs::remove_dir_all(&replica.data_dir).expect("I/O error");
        run_program(released, &["init", "--config", cluster::path(&replica.config)]).assert_code(0);
        released.clone_into(&mut replica.program);
    }
    cluster
}
