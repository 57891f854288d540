//! Tests workflows and jobs that wait for other jobs, with an example for each rule.

mod after;
mod budget;
mod cancel;
mod cluster;
mod cost;
mod declare;
mod edits;
mod fairness;
mod holds;
mod limits;
mod loans;
mod maintenance;
mod memory;
mod periods;
mod pipelines;
mod priorities;
mod renames;
mod reservations;
mod results;
mod resume;
mod statistics;
mod steps;
mod teams;
mod values;
mod waits;
mod workspaces;
