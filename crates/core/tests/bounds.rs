//! What the bounds of the core promise: each holds exactly, whatever is sent ends in a refusal,
//! and a checkpoint that was taken in the middle of things goes on as the state would have.

#[path = "simulation/rng.rs"]
mod rng;

mod bounds {
    mod abuse;
    mod alerts;
    mod batches;
    mod calendars;
    mod checkpoint;
    mod cluster;
    mod configuration;
    mod declared;
    mod deployed;
    mod disconnected;
    mod everywhere;
    mod family;
    mod fleet;
    mod limits;
    mod machines;
    mod names;
    mod placed;
    mod policies;
    mod results;
    mod room;
    mod rules;
    mod saturated;
    mod throttled;
    mod tokens;
    mod told;
}
