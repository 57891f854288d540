//! Tests of claims that accompany results.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use stint_core::{Command, JobSpec, Status};
use stint_test_replicas::{propose, within};
use stint_worker::Worker;
use stint_worker_api::Update;
use tokio::sync::mpsc;

use crate::harness::{TIMEOUT, TestCluster, capacity, finished, spec, stop, submit};

/// Runs queued jobs of a script one at a time, and returns how many offers the worker received.
async fn offers_for(jobs: usize, script: &str) -> usize {
    let cluster = TestCluster::new().await;
    let mut config = cluster.config(&[("step", script)]);
    config.capacity = capacity(&[("slot", 1)]);
    let mut link = stint_dispatch::Dispatcher::start(cluster.replica.clone()).link();
    let (sender, receiver) = mpsc::channel(64);
    let mut updates = std::mem::replace(&mut link.updates, receiver);
    let offers = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&offers);
    tokio::spawn(async move {
        while let Some(update) = updates.recv().await {
            if matches!(update, Update::Offered { .. }) {
                counter.fetch_add(1, Ordering::Relaxed);
            }
            sender.send(update).await.ok();
        }
    });
    let worker = Worker::start(link, config).expect("cannot start the worker");
    let mut readiness = worker.readiness();
    within(TIMEOUT, "the worker", readiness.wait_for(|is_ready| *is_ready))
        .await
        .expect("a worker");
    // Without the pause, the idle worker's standing claim takes the first job before there is a backlog.
    let (by, reason) = (String::new(), String::new());
    propose(&cluster.replica, Command::PauseQueue { action: "step".into(), by, reason }).await;
    let mut ids = Vec::new();
    for _ in 0..jobs {
        let spec = JobSpec { capacity_map: Some(capacity(&[("slot", 1)])), ..spec("step") };
        ids.push(submit(&cluster.replica, spec, 0).await);
    }
    propose(&cluster.replica, Command::ResumeQueue { action: "step".into() }).await;
    for id in ids {
        assert_eq!(finished(&cluster.replica, id).await.status, Status::Done);
    }
    stop(worker).await;
    offers.load(Ordering::Relaxed)
}

#[tokio::test(flavor = "multi_thread")]
async fn short_jobs_of_a_backlog_need_no_offer() {
    let offers = offers_for(20, "true").await;
    assert!(offers < 20, "{offers} offers");
}

/// Other workers can compete for a freed limit only if the next job is offered.
#[tokio::test(flavor = "multi_thread")]
async fn each_long_job_of_a_backlog_is_offered() {
    let offers = offers_for(3, "sleep 1.1").await;
    assert!(offers >= 3, "{offers} offers");
}
