//! Tables of cluster status and statistics. Each replica's health comes from that replica if it responded,
//! and otherwise from the leader.

use stint_client::v0;
use stint_top::{replica_role, worker_host};

use super::{at, new, or_dash, plain, text, worker_status};
use crate::print::ClusterView;

/// Formats the table of replicas, followed by any problems.
pub(in crate::print) fn cluster(view: &ClusterView) -> String {
    let status = &view.status;
    let mut table = new(&[
        "id",
        "role",
        "health",
        "lag",
        "version",
        "max level",
        "time zones",
        "disk free",
        "worker",
        "runs",
        "lease until",
        "clients",
        "peers",
        "host",
    ]);
    let mut problems = Vec::new();
    for member in &status.members {
        let own = view.own.get(&member.id);
        let health = own.unwrap_or(status).replica_health.get(&member.id);
        let health = health.map_or("-", String::as_str);
        if health != HEALTHY {
            problems.push(format!("{}: {}", plain(&member.id), plain(health)));
        }
        let worker = view.workers.iter().find(|worker| worker.id == member.id);
        table.add_row([
            plain(&member.id),
            replica_role(member).to_owned(),
            if health == HEALTHY { HEALTHY } else { "see below" }.to_owned(),
            member.lag.map_or("-".to_owned(), |lag| lag.to_string()),
            member.version.as_deref().map_or("-".to_owned(), plain),
            member.newest_feature_level.map_or("-".to_owned(), |level| level.to_string()),
            member.time_zone_rules.as_deref().map_or("-".to_owned(), plain),
            own.and_then(|own| own.disk.as_ref()).map_or("-".to_owned(), free),
            worker.map_or("-".to_owned(), worker_status),
            worker.map_or("-".to_owned(), |worker| worker.running.to_string()),
            worker.map_or("-".to_owned(), |worker| at(worker.heartbeat_expiration.as_ref())),
            plain(&member.client_address),
            plain(&member.peer_address),
            or_dash(worker.map_or("", worker_host)),
        ]);
    }
    let leader = if status.leader.is_empty() { "none" } else { &status.leader };
    let tolerance =
        tolerance(status) + &status.members.iter().filter_map(takeover).collect::<String>();
    problems.extend(status.cluster_warnings.iter().map(|warning| plain(warning)));
    let problems: Vec<_> = problems.iter().map(|line| format!("\n{line}")).collect();
    format!(
        "leader {}, term {}, feature level {}; from replica {} (version {}): last index {}, committed {}, \
         applied {}{tolerance}\n\n\
         {}{}{}",
        plain(leader),
        status.term,
        status.feature_level,
        plain(&status.replica),
        plain(&status.version),
        status.last_log_index,
        status.committed_index,
        status.applied_index,
        text(&table),
        if problems.is_empty() { "" } else { "\n" },
        problems.concat(),
    )
}

/// Formats the line with the number of replicas that may fail.
fn tolerance(status: &v0::GetClusterStatusResponse) -> String {
    match status.failures_tolerated {
        Some(0) if !status.leader.is_empty() => "\nno more replicas may fail".to_owned(),
        Some(0) | None => String::new(),
        Some(1) => "\n1 more replica may fail".to_owned(),
        Some(count) => format!("\n{count} more replicas may fail"),
    }
}

/// Formats the line that says whether a standby is ready.
fn takeover(member: &v0::Member) -> Option<String> {
    let outcome = match (member.can_take_over?, member.lag) {
        (true, Some(lag @ 1..)) => format!("complete, except for its lag of {lag}"),
        (true, _) => "complete".to_owned(),
        (false, _) => "incomplete".to_owned(),
    };
    Some(format!("\na takeover by standby {} would be {outcome}", plain(&member.id)))
}

/// Formats the job totals and one line for each recent sample.
pub(in crate::print) fn statistics(statistics: &v0::GetStatisticsResponse) -> String {
    let mut table =
        new(&["until", "submitted", "ended", "running", "due", "oldest due", "scheduled"]);
    for sample in &statistics.samples {
        let ended = sample.ended.iter().filter(|(_, count)| **count > 0);
        let ended: Vec<_> = ended.map(|(status, n)| format!("{}={n}", plain(status))).collect();
        table.add_row([
            at(sample.at.as_ref()),
            sample.submitted.to_string(),
            or_dash(&ended.join(",")),
            sample.running.to_string(),
            sample.due.to_string(),
            format!("{}.{} s", sample.oldest_due_ms / 1_000, sample.oldest_due_ms / 100 % 10),
            sample.scheduled.to_string(),
        ]);
    }
    let jobs = statistics.jobs.iter().filter(|(_, count)| **count > 0);
    let jobs: Vec<_> = jobs.map(|(status, count)| format!("{count} {}", plain(status))).collect();
    let jobs = match jobs.as_slice() {
        [] if statistics.jobs.is_empty() => "job totals are unavailable".to_owned(),
        [] => "no jobs".to_owned(),
        some => format!("jobs: {}", some.join(", ")),
    };
    format!(
        "replica {}, in intervals of {} s; {jobs}\n\n{}",
        plain(&statistics.replica),
        statistics.interval_seconds,
        text(&table)
    )
}

/// The health text of a healthy replica.
const HEALTHY: &str = "OK";

/// Formats a disk's free space.
fn free(disk: &v0::Disk) -> String {
    let percent = (disk.free_bytes * 100).checked_div(disk.total_bytes).unwrap_or_default();
    format!("{} GiB ({percent}%)", disk.free_bytes >> 30)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: &str, is_leader: bool) -> v0::Member {
        v0::Member { id: id.into(), is_leader, is_voter: true, ..Default::default() }
    }

    #[test]
    fn each_statistics_sample_is_one_line() {
        let sample = v0::Sample {
            submitted: 12,
            ended: [("done".to_owned(), 9), ("error".to_owned(), 1), ("cancel".to_owned(), 0)]
                .into(),
            running: 2,
            oldest_due_ms: 1_250,
            ..Default::default()
        };
        let samples = vec![sample];
        let jobs = [("done", 7), ("error", 0), ("waiting", 2)].map(|(name, n)| (name.into(), n));
        let statistics = v0::GetStatisticsResponse {
            replica: "a".into(),
            interval_seconds: 30,
            samples,
            jobs: jobs.into(),
            ..Default::default()
        };
        let shown = super::statistics(&statistics);
        let head = "replica a, in intervals of 30 s; jobs: 7 done, 2 waiting\n\nUNTIL";
        assert!(shown.starts_with(head), "{shown}");
        let line = shown.lines().last().expect("a line");
        assert!(line.contains("12") && line.contains("done=9,error=1 "), "{shown}");
        assert!(line.contains("1.2 s"), "{shown}");
    }

    #[test]
    fn own_health_report_overrides_the_leaders() {
        let [one, two, three] = ["000000000001", "000000000002", "000000000003"];
        let health = |of: &[(&str, &str)]| {
            of.iter().map(|(id, text)| ((*id).to_owned(), (*text).to_owned())).collect()
        };
        let gone = "no recent contact";
        let status = v0::GetClusterStatusResponse {
            leader: two.into(),
            feature_level: 1,
            members: vec![member(one, false), member(two, true), member(three, false)],
            replica_health: health(&[(one, "OK"), (two, "OK"), (three, gone)]),
            ..Default::default()
        };
        let disk = v0::Disk { free_bytes: 3 << 30, total_bytes: 10 << 30, ..Default::default() };
        let own = v0::GetClusterStatusResponse {
            replica_health: health(&[(one, "the disk is full"), (two, "unknown: ask the leader")]),
            disk: Some(disk),
            ..Default::default()
        };
        let labels = [("host".to_owned(), "web2".to_owned())].into();
        let worker =
            v0::Worker { id: two.into(), status: "running".into(), labels, ..Default::default() };
        let own = [(one.to_owned(), own)].into();
        let shown = cluster(&ClusterView { status, own, workers: vec![worker] });
        assert!(shown.starts_with("leader 000000000002, term 0, feature level 1"), "{shown}");
        let row = |id: &str| shown.lines().find(|line| line.starts_with(id)).expect("a row");
        assert!(
            row(one).contains("follower  see below") && row(one).contains("3 GiB (30%)"),
            "{shown}"
        );
        assert!(row(two).contains("leader    OK") && row(two).contains("running"), "{shown}");
        assert!(row(two).trim_end().ends_with("web2"), "{shown}");
        assert!(
            shown.ends_with(&format!("\n\n{one}: the disk is full\n{three}: {gone}")),
            "{shown}"
        );
    }
}
