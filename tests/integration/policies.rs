//! Unique keys, expiry and priorities, on real replicas that are killed meanwhile.

mod expiry;
mod fairness;
mod unique;
