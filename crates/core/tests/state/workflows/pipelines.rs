//! Rollouts that stop at failures, and joins that read skipped branches.

use stint_core::{Command, Status, Step, When};

use super::cluster::{Cluster, FLOW, fan_out, parameter, reading, step, worker};

#[test]
fn no_item_starts_after_too_many_failures() {
    for (max_running, max_failures) in [(1, 0), (2, 0), (0, 0), (1, 1), (0, 1)] {
        let mut each = fan_out("each", "[1, 2, 3, 4, 5]", max_running);
        each.for_each.as_mut().unwrap().max_failures = Some(max_failures);
        let mut cluster = Cluster::with(vec![each]);
        let run = cluster.start(FLOW);
        for code in 0..=max_failures + 1 {
            cluster.ok(Command::claim(worker(), cluster.epoch, 1));
            let item = cluster.state.jobs().find(|job| job.lease().is_some()).unwrap().id;
            cluster.exit(item, code.try_into().unwrap(), "");
        }
        assert_eq!(cluster.describe(run), "error: each=failed(step_failed)");
        assert_eq!(cluster.step(run, "each").fan_out().unwrap().counts.failed, max_failures + 1);

        let resumed = cluster.resume(run, None);
        let mut items = String::new();
        for _ in 0..4 {
            for item in cluster.claim() {
                items.push_str(parameter(&item, "x"));
                cluster.exit(item.id, 0, "");
            }
        }
        assert_eq!((items.as_str(), cluster.job(resumed).status), ("2345", Status::Done));
    }
}

#[test]
fn a_default_replaces_the_result_of_a_skipped_step() {
    let text = "{result:a|default=0} {result:a.rows|default={}} [{result:a|default=}] {result:b|default=0}";
    let mut cluster = Cluster::with(vec![
        Step { skip_exit_codes: [9].into(), ..step("a", &[]) },
        step("b", &[]),
        Step { when: When::NoneFailed, ..reading("join", text) },
    ]);
    let run = cluster.start(FLOW);
    cluster.run(run, "a", 9, "");
    cluster.run(run, "b", 0, "7");
    assert_eq!(parameter(&cluster.step(run, "join"), "x"), "0 {} [] 7");
}
