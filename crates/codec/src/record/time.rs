//! Encodes jumps and resets of log time.

use stint_core::{CronReset, TickRange, TimeJump, TimeReset};
use stint_proto::log::v1 as pb;

record! {
    TimeReset => ResetTime { from: from_ms, to: to_ms, crons }
    CronReset => CronReset { generation, fired, next_run: next_run_ms, skipped, fired_early }
    TickRange => TickRange { first: first_ms, last: last_ms }
    TimeJump => TimeJump { from: from_ms, to: to_ms }
}
