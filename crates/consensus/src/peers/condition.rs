//! The health that a replica reports to its peers.

use std::time::Duration;

use stint_proto::peer::v1 as pb;
use stint_storage::Usage;

use crate::limits::{RULES_BYTES_MAX, WARNING_BYTES_MAX, WARNINGS_MAX};
use crate::memory::MemoryUsage;

/// The self-reported health of a replica.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Condition {
    /// The index of its last log entry.
    pub last_log_index: u64,
    /// The free and total bytes of its disk, if reported.
    pub disk: Option<(u64, u64)>,
    /// Its memory usage, if reported.
    pub memory: Option<MemoryUsage>,
    /// Its current problems, as messages for the operator.
    pub warnings: Vec<String>,
    /// The version of its time zone database; empty if not reported.
    pub time_zone_rules: String,
}

impl Condition {
    pub(crate) fn new(
        last_log_index: u64,
        disk: Option<Usage>,
        memory: MemoryUsage,
        warnings: Vec<String>,
    ) -> Self {
        let disk = disk.map(|disk| (disk.free_bytes, disk.total_bytes));
        let time_zone_rules = stint_schedule::time_zone_rules();
        Self { last_log_index, disk, memory: Some(memory), warnings, time_zone_rules }
    }

    /// Decodes and sanitizes a peer's condition. Returns `None` for an older version that reports none.
    pub(crate) fn of_wire(answer: &pb::ClockResponse) -> Option<Self> {
        let warning = |text: &String| {
            let printable = text.chars().filter(|c| !c.is_control());
            printable.take(WARNING_BYTES_MAX / 4).collect::<String>()
        };
        let disk = (answer.disk_free_bytes, answer.disk_total_bytes);
        let rules = answer.time_zone_rules.chars().filter(char::is_ascii_graphic);
        (answer.last_log_index > 0).then(|| Self {
            last_log_index: answer.last_log_index,
            disk: Some(disk).filter(|(_, total)| *total > 0),
            memory: (answer.memory_limit_bytes > 0).then_some(MemoryUsage {
                used_bytes: answer.memory_used_bytes,
                limit_bytes: answer.memory_limit_bytes,
            }),
            warnings: answer.warnings.iter().take(WARNINGS_MAX).map(warning).collect(),
            time_zone_rules: rules.take(RULES_BYTES_MAX).collect(),
        })
    }
}

/// How long after its last status response a peer counts as unreachable. The leader uses heartbeats for this
/// instead.
pub(crate) const REPORT_AGE_MAX: Duration = Duration::from_secs(6);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peer_warnings_are_truncated_and_sanitized() {
        let report = pb::ClockResponse {
            last_log_index: 7,
            disk_free_bytes: 1,
            disk_total_bytes: 2,
            warnings: vec!["\u{1b}[2Jfull\n".repeat(10_000); 100],
            ..Default::default()
        };
        let condition = Condition::of_wire(&report).expect("a condition");
        assert_eq!((condition.last_log_index, condition.disk), (7, Some((1, 2))));
        assert_eq!(condition.warnings.len(), WARNINGS_MAX);
        assert!(condition.warnings.iter().all(|text| text.len() <= WARNING_BYTES_MAX));
        assert!(!condition.warnings.concat().contains(['\u{1b}', '\n']));
    }

    #[test]
    fn an_older_version_reports_no_condition() {
        assert_eq!(Condition::of_wire(&pb::ClockResponse::default()), None);
    }
}
