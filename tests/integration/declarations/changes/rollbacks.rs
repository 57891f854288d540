//! Random renames and rollbacks of an action with two schedules, of which one is paused.
//!
//! The rule: after any number of renames, a rollback gives each schedule its name from that revision, with its id and its
//! pause. It is refused only while one schedule has the name that the other one needs.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use serde_json::Value;
use stint_test_rng::Rng;

use super::{cluster_with, get};
use crate::support::Cluster;

/// The numbers in the names of the action and its schedules.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Names {
    action: u64,
    schedules: [u64; 2],
}

const FIRST: Names = Names { action: 0, schedules: [0, 1] };

impl Names {
    /// Returns the jobs file that renames `previous` to these names.
    fn file(self, previous: Self) -> String {
        let key = |prefix: char, old: u64, new: u64| {
            if old == new { String::new() } else { format!("renamed_from = '{prefix}{old}'") }
        };
        let table = format!("actions.a{}", self.action);
        let renamed = key('a', previous.action, self.action);
        let mut text = format!("[{table}]\nshell = 'true'\n{renamed}\n");
        for (old, new) in previous.schedules.into_iter().zip(self.schedules) {
            let renamed = key('s', old, new);
            let keys = format!("name = 's{new}'\nschedule = '@yearly'\n{renamed}");
            writeln!(text, "[[{table}.schedules]]\n{keys}").expect("a string grows");
        }
        text
    }

    /// Returns the id and the pause of each schedule.
    fn facts(self, cluster: &Cluster) -> [(Value, bool); 2] {
        self.schedules.map(|name| {
            let cron = get(cluster, &format!("/crons/a{}?name=s{name}", self.action));
            (cron["id"].clone(), cron["isPaused"] == true)
        })
    }
}

fn start() -> (Cluster, [(Value, bool); 2]) {
    let cluster = cluster_with(&FIRST.file(FIRST));
    cluster.stint_ok(&["cron", "pause", "a0", "--name=s0"]);
    let facts = FIRST.facts(&cluster);
    assert_eq!(
        facts.each_ref().map(|(id, is_paused)| (id.is_string(), *is_paused)),
        [(true, true), (true, false)]
    );
    (cluster, facts)
}

#[test]
fn a_rollback_keeps_each_schedule_with_its_pause() {
    let (cluster, facts) = start();
    let (mut rng, mut now, mut outcomes) = (Rng::new(1), FIRST, [0, 0]);
    let mut revisions = BTreeMap::from([("1".to_owned(), now)]);
    for step in 1..=90 {
        if rng.one_in(3) {
            let (number, then) = revisions.iter().nth(rng.index(revisions.len())).unwrap();
            let [one, other] = then.schedules;
            let is_taken = one == now.schedules[1] || other == now.schedules[0];
            let run = cluster.stint(&["revision", "rollback", number, "--yes"]);
            let context = format!("step {step}, from {now:?} to {then:?}: {run:?}");
            assert_eq!(run.code == Some(0), !is_taken, "{context}");
            assert_eq!(run.err.contains("an unused name"), is_taken, "{context}");
            outcomes[usize::from(is_taken)] += 1;
            now = if is_taken { now } else { *then };
        } else {
            let mut next = Names { action: step, ..now };
            let name = rng.below(10);
            if !now.schedules.contains(&name) {
                next.schedules[rng.index(2)] = name;
            }
            cluster.apply(&next.file(now));
            now = next;
        }
        assert_eq!(now.facts(&cluster), facts, "step {step}: {now:?}");
        revisions.insert(get(&cluster, "/revisions")["revisions"][0]["number"].to_string(), now);
    }
    assert!(outcomes.iter().all(|count| *count > 0), "{outcomes:?}");
}

#[test]
fn a_reverted_file_undoes_eight_renames() {
    let (cluster, facts) = start();
    let names = |number: u64| Names { action: number, schedules: [2 * number, 2 * number + 1] };
    let file = |number: u64| names(number).file(names(number.saturating_sub(1)));
    (1..=8).for_each(|number| cluster.apply(&file(number)));
    for number in [1, 8, 0] {
        cluster.try_apply(&file(number), &["--prune"]).assert_code(0);
        assert_eq!(names(number).facts(&cluster), facts, "file {number}");
    }
}

#[test]
fn a_rollback_adopts_no_history_of_a_pruned_action() {
    let legacy = "actions.legacy.shell = 'true'";
    let cluster = cluster_with("actions.export.shell = 'true'");
    cluster.apply(&format!("{legacy}\nactions.legacy.renamed_from = 'export'"));
    cluster.apply(&format!("{legacy}\nactions.export.shell = 'echo other'"));
    let job = cluster.submit(0, r#"{"action": "export"}"#);
    cluster.wait_for_finish(0, &job);
    for number in ["2", "3"] {
        cluster.stint_ok(&["revision", "rollback", number, "--yes"]);
        assert_eq!(get(&cluster, &format!("/jobs/{job}"))["action"], "export", "revision {number}");
    }
}
