//! The jobs that a worker of a release before level 6 does not get.

use stint_core::{DeclaredChange, Level, NewJob, Origin, ScheduledTime};

use super::cluster::{ACTION, Cluster, job, new_job};
use super::secrets::{put, replace_key};

fn with_outdated_worker(level: Level, definition: &str) -> Cluster {
    let mut cluster = Cluster::fleet_at(level, &[""]);
    let (name, definition) = (ACTION.into(), definition.to_owned());
    cluster.rule([DeclaredChange::PutAction { name, definition, offer: Box::default() }]);
    cluster.ok(replace_key(1, 0, &[]));
    cluster.ok(put("stored", 1, 40));
    cluster
}

#[test]
fn it_gets_no_action_that_it_would_run_incorrectly() {
    for (level, definition, is_offered) in [
        (Level::NEWEST, "{secret:stored}", false),
        (Level::NEWEST, "load $STINT_SCHEDULED_DATE", false),
        (Level::NEWEST, "{secret:in-a-file}", true),
        (Level::new(6), "{secret:stored}", true),
    ] {
        let mut cluster = with_outdated_worker(level, definition);
        cluster.submit(new_job(1));
        assert_eq!(cluster.claim_for(1, 1) == [job(1)], is_offered, "{definition}");
    }
}

#[test]
fn it_takes_the_jobs_behind_a_backfill() {
    let mut cluster = with_outdated_worker(Level::NEWEST, "load");
    let time = Some(ScheduledTime { is_backfill: true, ..ScheduledTime::EXAMPLE });
    cluster.submit(NewJob { origin: Some(Box::new(Origin { cron: None, time })), ..new_job(1) });
    cluster.submit(new_job(2));
    assert_eq!(cluster.claim_for(1, 9), [job(2)]);
}
