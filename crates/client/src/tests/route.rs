//! Tests of which replica a call is sent to.

use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures_util::future::try_join_all;
use stint_proto::v0;
use tonic::Response;

use super::fake::{Answer, Fake, job};
use super::{client, short_deadline_client, sleep};
use crate::Error;

fn replica(id: u64, leader: &Arc<AtomicU64>) -> Fake {
    let leader = Arc::clone(leader);
    Fake::start(move |_| {
        let mut answer = Response::new(v0::Job::default());
        for (name, id) in [("stint-replica", id), ("stint-leader", leader.load(Ordering::Relaxed))]
        {
            answer.metadata_mut().insert(name, format!("{id:012x}").parse().unwrap());
        }
        Answer::Job(Box::new(answer))
    })
}

#[tokio::test]
async fn only_writes_follow_the_leader() {
    let leader = Arc::default();
    let all = [10, 11, 12].map(|id| replica(id, &leader));
    let client = client(&all.each_ref().map(|fake| fake.address));
    // The last leader is not among the endpoints.
    for (id, submitted) in [(12, [1, 1, 3]), (11, [1, 5, 4]), (13, [5, 6, 4])] {
        leader.store(id, Ordering::Relaxed);
        for _ in 0..5 {
            client.submit_job(sleep()).await.unwrap();
            client.get_job("a").await.unwrap();
        }
        assert_eq!(all.each_ref().map(|fake| fake.calls("submit")), submitted, "led by {id}");
    }
    assert_eq!(all[0].calls("get"), 15);
}

#[tokio::test]
async fn unreachable_leader_is_tried_once() {
    let paused = TcpListener::bind("127.0.0.1:0").unwrap();
    let follower = replica(10, &Arc::new(11.into()));
    let client = client(&[follower.address, paused.local_addr().unwrap()]);
    for _ in 0..5 {
        client.submit_job(sleep()).await.unwrap();
    }
    assert_eq!(client.endpoints().leader.lock().guess(), None);
    paused.set_nonblocking(true).unwrap();
    assert_eq!(paused.incoming().map_while(Result::ok).count(), 1);
}

#[tokio::test]
async fn paused_replica_never_causes_an_unknown_outcome() {
    // The kernel accepts connections for a listener that never responds.
    let paused = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = paused.local_addr().unwrap();
    let next = Fake::start(|_| job("waiting"));
    let client = client(&[address, next.address]);
    try_join_all((0..20).map(|_| client.submit_job(sleep()))).await.unwrap();
    assert_eq!(next.calls("submit"), 20);

    let error = short_deadline_client(&[address]).submit_job(sleep()).await.unwrap_err();
    assert!(matches!(error, Error::Unreachable { .. }), "{error:?}");
}
