//! The cluster tab: replicas, log position and warnings.

use stint_client::v0::{Disk, Member};

use crate::cells::{Cell, Column, Row, Tone, column, wide};
use crate::data::{ClusterData, ClusterReport};
use crate::text;

pub(super) const COLUMNS: &[Column] = &[
    column("replica", 12),
    column("role", 8),
    column("health", 9),
    column("lag", 6),
    column("disk free", 16),
    column("version", 9),
    wide("log", 9, 110),
    column("clients", 0),
];

/// The health text of a healthy replica.
const HEALTHY: &str = "OK";

pub(super) fn rows(data: &ClusterData) -> Vec<Row> {
    let Some(report) = &data.cluster else { return Vec::new() };
    report.status.members.iter().map(|member| row(member, report)).collect()
}

fn row(member: &Member, report: &ClusterReport) -> Row {
    let own = report.own.get(&member.id);
    let disk = own.and_then(|own| own.disk.as_ref());
    let health = health(member, report);
    let (word, tone) = match health {
        HEALTHY => ("OK", Tone::Good),
        "" => ("-", Tone::Faint),
        _ => ("see below", Tone::Bad),
    };
    let lag = member.lag.unwrap_or_default();
    Row {
        key: member.id.clone(),
        cells: vec![
            Cell::new(text::plain(&member.id)),
            Cell::new(replica_role(member)),
            Cell::new(word).toned(tone),
            match member.lag {
                Some(lag) => Cell::number(lag),
                None => Cell::new("-").by(-1),
            }
            .toned(if lag > 1_000 { Tone::Warn } else { Tone::Plain }),
            disk.map_or_else(|| Cell::new("-").by(-1), free),
            Cell::new(text::or_dash(member.version.as_deref().unwrap_or_default())),
            Cell::new(disk.map_or_else(|| "-".to_owned(), |disk| text::bytes(disk.log_bytes))),
            Cell::new(text::plain(&member.client_address)),
        ],
    }
}

/// Returns the replica's own health report, or else the leader's view of it.
fn health<'a>(member: &Member, report: &'a ClusterReport) -> &'a str {
    let status = report.own.get(&member.id).unwrap_or(&report.status);
    status.replica_health.get(&member.id).map_or("", String::as_str)
}

/// Returns a replica's role: leader, follower, standby or learner.
pub const fn replica_role(member: &Member) -> &'static str {
    match (member.is_leader, member.is_voter) {
        (true, _) => "leader",
        (false, true) => "follower",
        (false, false) if member.is_standby => "standby",
        (false, false) => "learner",
    }
}

fn free(disk: &Disk) -> Cell {
    let percent =
        (disk.free_bytes.saturating_mul(100)).checked_div(disk.total_bytes).unwrap_or_default();
    let cell = Cell::new(format!("{} ({percent}%)", text::bytes(disk.free_bytes)));
    let cell = cell.by(i64::try_from(disk.free_bytes).unwrap_or(i64::MAX));
    cell.toned(if percent < 10 { Tone::Warn } else { Tone::Plain })
}

/// Returns the lines below the table: log position, recent activity and problems.
pub(crate) fn lines(data: &ClusterData) -> Vec<(String, Tone)> {
    let Some(report) = &data.cluster else { return Vec::new() };
    let status = &report.status;
    let mut lines = vec![(
        format!(
            "term {}, feature level {}; last index {}, committed {}, applied {}",
            status.term,
            status.feature_level,
            status.last_log_index,
            status.committed_index,
            status.applied_index
        ),
        Tone::Plain,
    )];
    lines.push((recent_activity(data), Tone::Plain));
    for member in &status.members {
        let health = health(member, report);
        if health != HEALTHY && !health.is_empty() {
            lines
                .push((format!("{}: {}", text::plain(&member.id), text::plain(health)), Tone::Bad));
        }
    }
    lines.extend(warnings(report).into_iter().map(|warning| (warning, Tone::Bad)));
    lines
}

/// Returns the distinct warnings from all replicas.
pub(crate) fn warnings(report: &ClusterReport) -> Vec<String> {
    let mut all: Vec<String> = Vec::new();
    let own = report.own.values().flat_map(|own| &own.warnings);
    for warning in report.status.cluster_warnings.iter().chain(own) {
        let warning = text::plain(warning);
        if !all.contains(&warning) {
            all.push(warning);
        }
    }
    all
}

/// Summarizes the most recent statistics samples.
fn recent_activity(data: &ClusterData) -> String {
    const STEPS: usize = 10;
    let latest: Vec<_> = data.samples.iter().rev().take(STEPS).collect();
    let submitted: u64 = latest.iter().map(|sample| sample.submitted).sum();
    let mut ended = std::collections::BTreeMap::<&str, u64>::new();
    for (status, count) in latest.iter().flat_map(|sample| &sample.ended) {
        *ended.entry(status.as_str()).or_default() += count;
    }
    let ended: Vec<_> = ended
        .iter()
        .filter(|(_, count)| **count > 0)
        .map(|(status, count)| format!("{count} {status}"))
        .collect();
    let steps = u64::try_from(latest.len()).unwrap_or_default();
    let length = std::time::Duration::from_secs(data.interval_s * steps);
    let ended = if ended.is_empty() {
        "none ended".to_owned()
    } else {
        format!("ended: {}", ended.join(", "))
    };
    let submitted = text::counted(submitted, "job");
    format!("last {}: {submitted} submitted, {ended}", text::in_two_units(length))
}
