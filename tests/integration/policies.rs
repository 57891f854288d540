//! Unique keys, expiry and priorities, on real replicas that are killed meanwhile.

mod debounce;
mod expiry;
mod fairness;
mod unique;
