//! Integration tests with three real replicas, disks and connections.
#![cfg(test)]

mod backup;
mod certificates;
mod checkpoints;
mod claims;
mod clocks;
mod compaction;
mod declared;
mod failure;
mod foreign_peers;
mod handover;
mod harness;
mod history;
mod joint;
mod leases;
mod output;
mod promotion;
mod quotas;
mod reads;
mod recover;
mod relay;
mod restart;
mod rollback;
mod run_stats;
mod silent_members;
mod slow_peers;
mod snapshot_resume;
mod stalled_follower;
mod workflows;
