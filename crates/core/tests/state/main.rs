//! Tests of the state machine through its public interface.

mod bounds;
mod forbidden;
mod history;
mod levels;
mod workflows;
