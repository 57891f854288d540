//! The status, the cluster's warnings, the metrics and the alerts agree on each kind of problem of jobs.

#![cfg(all_tests)]

use std::collections::BTreeSet;
use std::fs;

use serde_json::Value;

use super::{declare, run_ok};
use crate::support::cluster::path;
use crate::support::{Cluster, Options, wait_for};

/// One action for each kind of problem, and for each pair that is merged into one item.
const JOBS: &str = "
[cluster]
notify = 'pager'
grace = '1s'
[checks.outside]
slow = '1s'
[actions]
stuck = { shell = 'true', capacity.gpu = 1, schedules = [{ schedule = '0 0 29 2 *' }] }
stuck-late = { shell = 'true', capacity.gpu = 1, late = '1s' }
unoffered = { shell = 'true', where = 'db', schedules = [{ schedule = '0 0 29 2 *' }] }
unoffered-stuck = { shell = 'true', where = 'db', schedules = [{ schedule = '0 0 29 2 *' }] }
paused = { shell = 'true' }
paused-late = { shell = 'true', late = '1s' }
slow = { shell = 'exec sleep 600', slow = '1s' }
[actions.hung]
shell = '[ ! -e DIR/hang ] || exec sleep 600'
schedules = [{ schedule = '@every 1s', overlap = 'skip' }]
[actions.hung-key]
shell = '[ ! -e DIR/hang ] || sleep 600 &'
wait_for_background = true
parameters.key = { default = 'a' }
concurrency_key = '{param:key}'
schedules = [{ schedule = '@every 1s', overlap = 'allow' }]
";

/// Each line has a subject, a view, and the form of the problem in that view.
const EXPECTED: &str = "
stuck: item stuck 1
stuck: warning cannot run on any worker
stuck: stint_jobs_stuck 1
stuck: alert cannot run
stuck-late: item stuck 2
stuck-late: warning cannot run on any worker
stuck-late: stint_jobs_stuck 2
stuck-late: stint_jobs_late 2
unoffered: item stuck 0
unoffered: warning no live worker offers
unoffered: stint_action_unoffered 1
unoffered: alert cannot run
unoffered-stuck: item stuck 1
unoffered-stuck: warning cannot run on any worker
unoffered-stuck: warning no live worker offers
unoffered-stuck: stint_jobs_stuck 1
unoffered-stuck: stint_action_unoffered 1
unoffered-stuck: alert cannot run
paused: item paused 0
paused: warning the queue of
paused-late: item late 1
paused-late: warning the queue of
paused-late: stint_jobs_late 1
slow: item slow 1
slow: stint_jobs_slow 1
outside: item slow 0
outside: stint_jobs_slow 1
hung: item slow 1
hung: alert blocks its schedule
hung-key: item slow 1
hung-key: alert blocks its schedule
";

#[test]
fn the_views_agree_on_each_problem_of_jobs() {
    let cluster =
        Cluster::start(&Options { worker: "declared_actions = true", ..Options::one_replica() });
    declare(&cluster, &JOBS.replace("DIR", path(cluster.dir())));
    for action in ["hung", "hung-key"] {
        wait_for("a success", || {
            cluster.list(0, &format!("action={action}&status=done"))?.pop().ok_or_else(String::new)
        });
    }
    fs::write(cluster.dir().join("hang"), "").expect("I/O error");
    for line in [
        "queue pause paused",
        "queue pause paused-late",
        "cron run stuck",
        "cron run unoffered-stuck",
        "check outside --start",
    ] {
        run_ok(&cluster, line);
    }
    for action in ["stuck-late", "stuck-late", "paused-late", "slow"] {
        run_ok(&cluster, &format!("job submit {action}"));
    }

    let expected: BTreeSet<_> = EXPECTED.trim().lines().map(str::to_owned).collect();
    wait_for("the views to agree", || {
        let views = [items(&cluster)?, warnings(&cluster)?, gauges(&cluster)?, alerts(&cluster)?];
        let seen = BTreeSet::from_iter(views.concat());
        let [missing, extra] =
            [expected.difference(&seen), seen.difference(&expected)].map(Vec::from_iter);
        if seen == expected { Ok(()) } else { Err(format!("missing {missing:?}, extra {extra:?}")) }
    });
}

/// Leaves out the items about the test machine.
fn items(cluster: &Cluster) -> Result<Vec<String>, String> {
    let all = cluster.get(0, "/api/v0/attention")?.json();
    let lines = array(&all["items"]).filter_map(|item| {
        let subject = item["action"].as_str().or(item["name"].as_str())?;
        Some(format!("{subject}: item {} {}", item["kind"].as_str()?, item["count"]))
    });
    Ok(lines.collect())
}

fn warnings(cluster: &Cluster) -> Result<Vec<String>, String> {
    let status = cluster.get(0, "/api/v0/meta/cluster_status")?.json();
    let of_actions = array(&status["warningDetails"]).filter(|it| it["kind"] == "action");
    let lines = of_actions.filter_map(|warning| {
        let text = warning["text"].as_str()?;
        let forms = ["cannot run on any worker", "no live worker offers", "the queue of"];
        let form = forms.into_iter().find(|form| text.contains(form)).unwrap_or(text);
        Some(format!("{}: warning {form}", text.split('"').nth(1)?))
    });
    Ok(lines.collect())
}

fn gauges(cluster: &Cluster) -> Result<Vec<String>, String> {
    let families =
        ["stint_jobs_stuck", "stint_action_unoffered", "stint_jobs_late", "stint_jobs_slow"];
    let page = cluster.get(0, "/metrics")?.body;
    let lines = page.lines().filter_map(|line| {
        let (family, rest) = line.split_once('{').filter(|(name, _)| families.contains(name))?;
        let (labels, value) = rest.split_once("\"} ")?;
        Some(format!("{}: {family} {}", labels.rsplit('"').next()?, value.trim_end_matches(".0")))
    });
    Ok(lines.collect())
}

fn alerts(cluster: &Cluster) -> Result<Vec<String>, String> {
    let sent = cluster.list(0, "action=noop")?;
    let lines = sent.iter().filter_map(|job| {
        let title = job["parameters"]["condition"].as_str()?;
        let (action, form) = title.strip_prefix("scheduled action ")?.split_once(' ')?;
        Some(format!("{action}: alert {form}"))
    });
    Ok(lines.collect())
}

fn array(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}
