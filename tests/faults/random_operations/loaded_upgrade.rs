//! Upgrades a busy cluster of the last release in place, and kills one replica again and again meanwhile.
//!
//! The operator's command line stays at the release.

use std::time::Duration;

use stint_core::{Level, limits};

use super::operator::{DESK, Operator, json};
use super::plan::Operation::{self, Kill, MakeLeader, Start, Upgrade};
use super::plan::Step;
use super::workflows::WORKER;
use crate::support::{print, text};

const DAYS: u64 = 200;

/// The only host that is killed. The others must therefore never lose a run.
const KILLED: usize = 3;

/// The operations, in groups between which the workflows make progress.
const STAGES: &[&[Operation]] = &[
    &[MakeLeader(KILLED), Kill(KILLED), Start(KILLED)],
    &[Upgrade(KILLED), MakeLeader(KILLED)],
    // An old follower succeeds a new leader.
    &[Kill(KILLED), Start(KILLED)],
    &[MakeLeader(1), Upgrade(1)],
    // The leader dies when it is about to raise the feature level.
    &[MakeLeader(KILLED), Upgrade(2), Kill(KILLED), Start(KILLED)],
    &[Upgrade(WORKER)],
    &[MakeLeader(KILLED), Kill(KILLED), Start(KILLED)],
];

/// Jobs that last for the whole upgrade. The remote worker is dedicated to a team, so its action has to name it.
const LONG_JOBS: &str = "
set = 'long'
[actions.count]
environment.DB = '{secret:db}'
shell = 'until [ -e $DESK/end ]; do echo $((n += 1)) $DB; sleep 0.05; done; printf $n > $STINT_RESULT'
[actions.count-remotely]
where = 'pool == data'
environment.DB = '{secret:db}'
shell = 'until [ -e $DESK/end ]; do echo $((n += 1)) $DB; sleep 0.05; done; printf $n > $STINT_RESULT'
[actions.publish.steps]
draft.shell = 'echo 7 > $STINT_RESULT'
review = { after = ['draft'], approval = {} }
send = { after = ['review'], parameters.n = '{result:draft}', shell = 'test $STINT_PARAM_N = 7' }
";

#[test]
#[ignore = "needs STINT_RELEASED, libfaketime and openssl"]
fn an_upgrade_under_load_disturbs_no_job() {
    let mut operator = Operator::new(0, &[DESK, 1, 2, KILLED, WORKER]);
    operator.test = "loaded_upgrade";
    assert!(!operator.released.is_empty(), "STINT_RELEASED is not set");
    operator.create_cluster(false);
    operator.join(2);
    operator.join(KILLED);
    // The join of an older release holds the feature level back for this long.
    std::thread::sleep(Duration::from_millis(limits::JOIN_DURATION_MAX.as_ms()));
    operator.start_workflows(DAYS, &[]);
    operator.apply(LONG_JOBS);
    let counters = [1, 2, WORKER].map(|host| start_counter(&mut operator, host));
    let waiting = operator.run(&["job", "submit", "publish"]);

    for stage in STAGES {
        wait_for_progress(&mut operator);
        for operation in *stage {
            operator.perform(Step { operation: *operation, via: 1 });
        }
        operator.submit_job();
    }

    let status = operator.until("the status", |operator| operator.status(1));
    assert_eq!(status["featureLevel"], Level::NEWEST.get());
    assert!(operator.is_backfilling(DAYS), "the backfills did not span the upgrade");
    let ledger = operator.finish_workflows(DAYS);
    for (step, workers) in &ledger {
        let mut repeated = workers.iter().rev().skip(1);
        assert!(
            repeated.all(|id| *id == operator.members[&KILLED].id),
            "{step:?} ran on {workers:?}"
        );
    }
    for id in counters {
        assert_counted_once(&mut operator, &id);
    }
    operator.run(&["job", "approve", waiting.trim()]);
    operator.run(&["job", "wait", waiting.trim()]);
    operator.check_everything();
    let failed = json(&operator.run(&["job", "list", "--failed", "--output=json"]));
    assert!(failed["jobs"][0].is_null(), "{failed}");
    let repeats = ledger.values().filter(|workers| workers.len() > 1).count();
    print(&format!("{} steps ran, and the kills repeated {repeats}", ledger.len()));
}

fn start_counter(operator: &mut Operator, host: usize) -> String {
    let job: &[&str] = if let Some(id) = operator.members.get(&host).map(|member| member.id.clone())
    {
        operator.run(&["worker", "capacity", &id, "slot=1"]);
        &["count", "--capacity=slot=1"]
    } else {
        &["count-remotely"]
    };
    let id = operator.run(&[&["job", "submit"], job].concat()).trim().to_owned();
    operator.until("the first line", |operator| {
        let lines = operator.call(&["job", "logs", &id])?;
        lines.starts_with('1').then_some(()).ok_or(lines)
    });
    id
}

fn wait_for_progress(operator: &mut Operator) {
    operator.wait_until_serving(KILLED);
    let goal = operator.ledger().len() + 40;
    operator.until("more steps", |operator| {
        let count = operator.ledger().len();
        (count >= goal).then_some(()).ok_or(format!("{count} of {goal}"))
    });
}

fn assert_counted_once(operator: &mut Operator, id: &str) {
    let job = json(&operator.run(&["job", "wait", id, "--output=json"]));
    assert_eq!(job["attempt"], 1, "{job}");
    let count: usize = text(&job["result"]).parse().expect("invalid number");
    let lines = operator.run(&["job", "logs", id]);
    assert!(lines.lines().eq((1..=count).map(|n| format!("{n} ***"))), "not 1 to {count}: {lines}");
}
