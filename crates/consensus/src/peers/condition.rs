//! The health that a replica reports to its peers.

use std::time::Duration;

use stint_proto::peer::v1 as pb;
use stint_storage::Usage;

use crate::limits::{RULES_BYTES_MAX, WARNING_BYTES_MAX, WARNINGS_MAX};
use crate::memory::MemoryUsage;
use crate::peers::warning::{Warning, WarningKind};

/// The self-reported health of a replica.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Condition {
    /// The index of its last log entry.
    pub last_log_index: u64,
    /// The free and total bytes of its disk, if reported.
    pub disk: Option<(u64, u64)>,
    /// The sustained rate at which its disk fills; 0 if it does not, or if that is unknown.
    pub disk_growth_bytes_per_day: u64,
    /// Its memory usage, if reported.
    pub memory: Option<MemoryUsage>,
    /// Its current problems.
    pub warnings: Vec<Warning>,
    /// The version of its time zone database; empty if not reported.
    pub time_zone_rules: String,
    /// Whether it lacks job output from before a snapshot.
    pub lacks_output: bool,
    /// Whether it lacks the key of the stored secrets.
    pub lacks_secret_key: bool,
}

impl Condition {
    pub(crate) fn new(
        last_log_index: u64,
        disk: Option<Usage>,
        memory: MemoryUsage,
        warnings: Vec<Warning>,
    ) -> Self {
        let disk = disk.map(|disk| (disk.free_bytes, disk.total_bytes));
        let time_zone_rules = stint_schedule::time_zone_rules();
        Self {
            last_log_index,
            disk,
            memory: Some(memory),
            warnings,
            time_zone_rules,
            ..Self::default()
        }
    }

    /// Decodes and sanitizes a peer's condition. Returns `None` if its log is empty.
    pub(crate) fn of_wire(answer: &pb::ClockResponse) -> Option<Self> {
        let warning = |(position, text): (usize, &String)| {
            let kind = answer.warning_kinds.get(position).copied();
            let kind = kind.map_or(WarningKind::Other, WarningKind::of_wire);
            let printable = text.chars().filter(|c| !c.is_control());
            kind.with(printable.take(WARNING_BYTES_MAX / 4).collect())
        };
        let disk = (answer.disk_free_bytes, answer.disk_total_bytes);
        let rules = answer.time_zone_rules.chars().filter(char::is_ascii_graphic);
        (answer.last_log_index > 0).then(|| Self {
            last_log_index: answer.last_log_index,
            disk: Some(disk).filter(|(_, total)| *total > 0),
            disk_growth_bytes_per_day: answer.disk_growth_bytes_per_day,
            memory: (answer.memory_limit_bytes > 0).then_some(MemoryUsage {
                used_bytes: answer.memory_used_bytes,
                limit_bytes: answer.memory_limit_bytes,
            }),
            warnings: answer.warnings.iter().take(WARNINGS_MAX).enumerate().map(warning).collect(),
            time_zone_rules: rules.take(RULES_BYTES_MAX).collect(),
            lacks_output: answer.lacks_output || answer.is_fetching_output,
            lacks_secret_key: answer.lacks_secret_key,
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
        for Warning { text, .. } in condition.warnings {
            assert!(text.len() <= WARNING_BYTES_MAX);
            assert!(!text.contains(['\u{1b}', '\n']));
        }
    }

    fn kinds_read(texts: &[&str], warning_kinds: Vec<i32>) -> Vec<WarningKind> {
        let warnings = texts.iter().map(ToString::to_string).collect();
        let report =
            pb::ClockResponse { last_log_index: 7, warnings, warning_kinds, ..Default::default() };
        let condition = Condition::of_wire(&report).expect("a condition");
        condition.warnings.iter().map(|warning| warning.kind).collect()
    }

    const KINDS: [WarningKind; 5] = [
        WarningKind::Other,
        WarningKind::Disk,
        WarningKind::Memory,
        WarningKind::Certificate,
        WarningKind::RefusedWorker,
    ];

    #[test]
    fn a_reported_kind_counts_whatever_the_text_says() {
        let sent = KINDS.map(WarningKind::to_wire).into();
        assert_eq!(kinds_read(&["the disk is full"; 5], sent), KINDS);
        assert_eq!(kinds_read(&["the disk is full"], vec![99]), [WarningKind::Other]);
    }

    #[test]
    fn an_empty_log_has_no_condition() {
        assert_eq!(Condition::of_wire(&pb::ClockResponse::default()), None);
    }
}
