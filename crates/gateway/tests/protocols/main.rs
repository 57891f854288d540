//! Black-box tests of both protocols, over real sockets against a single-replica cluster.

mod access;
mod action_configs;
mod bad_input;
mod browsers;
mod client_limits;
mod connections;
mod conventions;
mod cors;
mod crons;
mod declarations;
mod encrypted;
#[cfg(test)]
mod export;
mod failed;
mod fair;
mod grpc;
#[cfg(test)]
mod harness;
mod idempotency;
mod jobs;
mod logs;
mod mirror;
mod names;
mod own_names;
mod pages;
mod settings;
mod shutdown;
mod slow;
mod streams;
mod waits;
mod watch;
mod workers;
mod workflows;
