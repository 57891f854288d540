//! Disaster recovery: taking backups, restoring them and repairing a cluster from a surviving replica.

mod backup;
mod damaged;
mod memory;
mod oversized;
mod repair;
mod rollback;
mod skip;
mod state;

use std::path::Path;

use crate::support::cluster::path;
use crate::support::{Cluster, Options};

/// Options for a cluster that requires tokens, with an action that prints and one that runs for a long time.
fn options() -> Options {
    Options {
        requires_token: true,
        capacity: "{ slot = 4 }",
        actions: "[actions.say]\ncommand = [\"seq\", \"1\", \"{param:LINES}\"]\n\
                  parameters.LINES = { default = \"3\" }\n\
                  [actions.long]\ncommand = [\"sleep\", \"3600\"]\n",
        ..Options::default()
    }
}

/// Takes a backup with the CLI.
fn back_up(cluster: &Cluster, file: &Path) {
    let run = cluster.stint_ok(&["backup", path(file)]);
    assert!(run.out.contains("all checksums match"), "{run:?}");
}
