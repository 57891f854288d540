//! Parses schedule expressions and computes their ticks in a time zone.
//!
//! Time zone rules change several times a year, so replicas on different builds or hosts may have different
//! rules. That cannot make their states diverge, because `core` does not depend on this crate. The proposer
//! computes the timestamps here: the gateway for a new cron, and the leader's ticker for a tick. The log
//! entry carries them together with the tick that it expects, and `State::apply` only compares and stores
//! them. If rules differ, the leader's rules win and every replica builds the same state.
//!
//! Start with [`Schedule`].

mod calendar;
mod dates;
mod day;
mod error;
mod field;
mod firing;
#[cfg(test)]
mod fuzz;
mod rules;
mod schedule;
mod undecided;
mod values;
mod wall;
mod zone;

pub use day::{date_of, day_of};
pub use error::{FieldProblem, ScheduleError};
pub use field::Field;
pub use firing::{add_times, plan_firing, plan_kind, plan_shift};
pub use rules::version as time_zone_rules;
pub use schedule::{Hole, PastRange, Replaced, Schedule, Timeline, in_words};
pub use undecided::undecided;
pub use zone::Zone;
