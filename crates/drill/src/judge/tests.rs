//! Each kind of damage to a clean failover gets its finding and verdict.

use stint_client::Timestamp;

use super::*;
use crate::evidence::Accepted;
use crate::report::Verdict::{self, Broken, Inconclusive, NoFault, Passed};

/// A drill with the tick job `t`, and the job `j` that ran again after its worker died.
#[derive(Default)]
struct Case {
    evidence: Evidence,
    records: Records,
}

impl Case {
    fn new() -> Self {
        let zero = Some(Timestamp::default());
        let attempt = |lease, end: &str| v0::Attempt {
            lease,
            end: end.into(),
            exit_code: (end == "exited").then_some(0),
            started_at: zero,
            ..Default::default()
        };
        let job = |cron_tick, attempts| v0::Job {
            status: "done".into(),
            finished_at: zero,
            result: Some("completed".into()),
            scheduled_at: zero,
            cron_tick,
            attempts,
            ..Default::default()
        };
        let run = |lease, started| Run {
            name: "long-1".into(),
            lease,
            started,
            alive_until: started + 2_000,
            ended: Some(started + 2_100),
            ..Run::default()
        };
        let mut case = Self::default();
        case.evidence.accepted.insert("j".into(), Accepted { at: 0, due: 0 });
        case.evidence.runs.insert("j".into(), vec![run(1, 0), run(2, 3_000)]);
        let attempts = vec![attempt(1, "worker_dead"), attempt(2, "exited")];
        case.records.jobs.insert("j".into(), job(None, attempts));
        case.records.jobs.insert("t".into(), job(zero, vec![attempt(3, "exited")]));
        case.records.next_tick = 2_000;
        case
    }

    fn job(&mut self) -> &mut v0::Job {
        self.records.jobs.get_mut("j").unwrap()
    }

    fn keep_running(&mut self) {
        (self.job().status, self.job().finished_at) = ("running".into(), None);
    }

    fn runs(&mut self) -> &mut Vec<Run> {
        self.evidence.runs.get_mut("j").unwrap()
    }

    fn lose(&mut self, id: &str) -> &mut Records {
        self.records.jobs.remove(id);
        self.records.missing.insert(id.into());
        &mut self.records
    }

    fn findings(&self) -> Findings {
        let Self { evidence, records } = self;
        Judge { evidence, records, ticks: 0..=1_000, now: 5_000 }.findings()
    }
}

/// Asserts the certain and the unknown cases of one check, and the verdict.
#[track_caller]
fn check(kind: Kind, cases: [usize; 2], verdict: Verdict, damage: impl FnOnce(&mut Case)) {
    let mut case = Case::new();
    damage(&mut case);
    let found = case.findings();
    assert_eq!([found.checks[&kind].count, found.checks[&kind].unknown], cases, "{found:?}");
    assert_eq!(found.conclude(&impact(true, true)).0, verdict, "{found:?}");
}

#[test]
fn clean_run_passes_only_with_a_fault() {
    check(Kind::Repeated, [1, 0], Passed, |_| {});
    check(Kind::Overlapping, [0, 0], Passed, |_| {});
    assert_eq!(Case::new().findings().conclude(&impact(false, true)).0, NoFault);
}

#[test]
fn lost_jobs_break_a_promise() {
    check(Kind::Lost, [1, 0], Broken, |it| _ = it.lose("j"));
    check(Kind::Lost, [1, 0], Broken, |it| it.job().status = "worker_dead".into());
    check(Kind::Lost, [1, 0], Broken, |it| it.job().result = None);
}

#[test]
fn unknown_outcomes_do_not_pass() {
    assert_eq!(Case::new().findings().conclude(&impact(true, false)).0, Inconclusive);
    check(Kind::Lost, [0, 1], Inconclusive, |it| it.records = Records::default());
    check(Kind::Lost, [0, 1], Inconclusive, Case::keep_running);
    check(Kind::Lost, [0, 1], Inconclusive, |it| it.lose("j").is_compacted = true);
    check(Kind::DoubleTicks, [0, 1], Inconclusive, |it| it.records = Records::default());
    check(Kind::MissingTicks, [0, 1], Inconclusive, |it| it.lose("t").next_tick = 0);
}

#[test]
fn unread_tick_is_not_reported_as_missing() {
    let found = Case { records: Records::default(), ..Case::new() }.findings();
    let check = format!("{:?}", found.checks[&Kind::MissingTicks]);
    assert!(check.contains("has no known job") && !check.contains("0 jobs"), "{check}");
}

#[test]
fn canary_that_still_reports_is_not_lost() {
    check(Kind::Lost, [0, 0], Passed, |it| {
        it.keep_running();
        it.runs()[1].ended = None;
    });
}

#[test]
fn overlap_is_judged_by_the_canaries_alone() {
    check(Kind::Overlapping, [1, 0], Broken, |it| it.runs()[0].alive_until = 4_000);
    check(Kind::Overlapping, [0, 1], Passed, |it| it.runs()[0].ended = None);
    check(Kind::Overlapping, [0, 1], Passed, |it| it.runs()[0].ended = Some(4_000));
    check(Kind::Overlapping, [0, 1], Passed, |it| it.runs().clear());
}

#[test]
fn claim_without_a_start_is_no_repetition() {
    for (end, printed, cases) in
        [("worker_shutdown", 2, [0, 0]), ("worker_shutdown", 1, [1, 0]), ("worker_dead", 2, [0, 1])]
    {
        check(Kind::Repeated, cases, Passed, |it| {
            it.runs().remove(0);
            it.job().attempts[0].end = end.into();
            it.records.started.insert("j".into(), [printed].into());
        });
    }
}

#[test]
fn duplicates_break_a_promise() {
    check(Kind::Duplicated, [1, 0], Broken, |it| it.runs()[0].lease = 2);
    check(Kind::Duplicated, [1, 0], Broken, |it| it.runs()[1].lease = 9);
    check(Kind::Duplicated, [1, 0], Broken, |it| {
        let runs = it.runs().clone();
        it.evidence.runs.insert("other".into(), runs);
    });
}

#[test]
fn each_tick_needs_one_job_or_a_recorded_skip() {
    check(Kind::MissingTicks, [1, 0], Broken, |it| _ = it.lose("t"));
    check(Kind::MissingTicks, [0, 0], Passed, |it| it.lose("t").skipped_ticks = 1);
    check(Kind::DoubleTicks, [1, 0], Broken, |it| it.runs()[0].tick = Some(0));
}

#[test]
fn stale_read_breaks_a_promise() {
    check(Kind::StaleReads, [1, 0], Broken, |it| it.evidence.stale_reads.push(("j".into(), 1)));
}

#[test]
fn late_or_failed_jobs_break_no_promise() {
    check(Kind::Late, [1, 0], Passed, |it| it.evidence.accepted.get_mut("j").unwrap().at = -6_000);
    check(Kind::Failed, [1, 0], Passed, |it| it.job().status = "error".into());
}

fn impact(has_fault: bool, has_recovered: bool) -> crate::report::Impact {
    crate::report::Impact { has_fault, has_tested: has_fault, has_recovered, failure: None }
}
