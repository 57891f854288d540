//! Maintenance holds the steps of runs that have started.

use stint_core::{
    ActionOffer, ActionSelector, Command, MaintenanceId, NewMaintenance, Span, WaitReason,
};

use super::cluster::{Cluster, FLOW, WORK, calling, fan_out, put, put_workflow, step};

const DURATION_MS: u64 = 5_000;

fn hold(cluster: &mut Cluster, selector: ActionSelector) {
    cluster.ok(Command::StartMaintenance(Box::new(NewMaintenance {
        id: MaintenanceId::from_bytes([1; 16]),
        selector,
        teams: [].into(),
        by: String::new(),
        reason: String::new(),
        duration: Span::from_ms(DURATION_MS),
    })));
}

#[test]
fn held_steps_let_other_jobs_of_their_action_pass() {
    let mut cluster = Cluster::new();
    let steps =
        vec![step("queued", &[]), fan_out("items", "[1, 2]", 2), calling("inner", "nested", &[])];
    cluster
        .declare(vec![put_workflow("inner", vec![step("deep", &[])]), put_workflow(FLOW, steps)]);
    let run = cluster.start(FLOW);
    hold(
        &mut cluster,
        ActionSelector { actions: [FLOW.into()].into(), ..ActionSelector::default() },
    );
    let later = cluster.start(FLOW);
    let other = cluster.start(WORK);
    assert_eq!(cluster.claim().iter().map(|job| job.id).collect::<Vec<_>>(), [other]);
    assert!(!cluster.state.has_work_for(super::cluster::worker()), "workers would claim in vain");
    for job in [cluster.step(run, "queued"), cluster.job(later)] {
        assert!(matches!(cluster.state.why_waiting(&job), Some(WaitReason::Maintenance(_))));
    }
    cluster.wait(DURATION_MS);
    assert_eq!(cluster.claim().len(), 8);
}

#[test]
fn the_selection_follows_the_declarations() {
    let mut cluster = Cluster::new();
    hold(&mut cluster, ActionSelector { tags: ["db".into()].into(), ..ActionSelector::default() });
    cluster.declare(vec![put(
        "new",
        ActionOffer { tags: ["db".into()].into(), ..ActionOffer::default() },
    )]);
    cluster.start("new");
    assert_eq!(cluster.claim(), []);
    cluster.declare(vec![put("new", ActionOffer::default())]);
    assert_eq!(cluster.claim().len(), 1);
}
