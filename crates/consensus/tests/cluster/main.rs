//! Integration tests with three real replicas, disks and connections.
#![cfg(test)]

mod certificates;
mod clocks;
mod compaction;
mod declared;
mod handover;
mod harness;
mod history;
mod joint;
mod leases;
mod output;
mod puppet;
mod reads;
mod recover;
mod relay;
mod restart;
mod returned;
mod severed;
mod strangers;
mod stuck;
