//! Helpers shared by unit tests.

use std::os::fd::OwnedFd;
use std::sync::Arc;

use stint_consensus::Replica;
use stint_core::{
    ActionTraits, Attempt, DefaultedFields, Epoch, Job, JobExtra, JobId, JobSpec, LeaseId, Names,
    Parameters, Policy, Status, Timestamp, WorkerId,
};
use stint_guardian::wire::{self, Order};
use stint_test_replicas::Node;
use tempfile::TempDir;

use crate::run::handle::Link;

/// Starts a cluster of one replica, with ID 42, in a temporary directory.
pub(crate) async fn replica() -> (TempDir, Replica) {
    let [mut node] = Node::group([Node::new(42)]);
    let replica = node.start().await.replica;
    (node.dir, replica)
}

/// Returns a job that worker 42 runs under lease 12.
pub(crate) fn job(action: &str, parameters: &[(&str, &str)]) -> Arc<Job> {
    let pairs = parameters.iter().map(|&(name, value)| (name.to_owned(), value.to_owned()));
    let id = JobId::from_bytes([7; 16]);
    let worker = WorkerId::new(42).expect("42 is a valid worker ID");
    Arc::new(Job {
        is_delayed: false,
        id,
        retry_from: id,
        spec: JobSpec { parameters: Some(pairs.collect::<Parameters>()), ..JobSpec::of(action) },
        status: Status::Running,
        sequence: 1,
        created_at: Timestamp::ZERO,
        scheduled_at: Timestamp::ZERO,
        last_updated: Timestamp::ZERO,
        retries_left: 0,
        retries_total: 0,
        policy: Policy::default(),
        from_config: Names::default(),
        submitter: None,
        defaulted: DefaultedFields::default(),
        extra: JobExtra {
            worker: Some(worker),
            attempt_count: 1,
            attempts: vec![Attempt {
                number: 1,
                worker,
                host: String::new(),
                epoch: Epoch(1),
                lease: LeaseId(12),
                traits: ActionTraits::default(),
                usage: None,
                started_at: Timestamp::ZERO,
                end: None,
            }],
            ..JobExtra::default()
        }
        .into(),
    })
}

/// Returns a link and the guardian's end of it.
pub(crate) fn link() -> (Arc<Link>, OwnedFd) {
    let (ours, guardian) = wire::pair().expect("cannot create a socket pair");
    (Arc::new(Link::new(ours).expect("cannot register the socket")), guardian)
}

/// Reads the orders that a guardian has been sent.
pub(crate) fn received_orders(guardian: &OwnedFd) -> Vec<Order> {
    let packets = std::iter::from_fn(|| wire::receive_packet(guardian, false).ok().flatten());
    packets.map(|packet| Order::decode(&packet).expect("invalid order")).collect()
}

/// A seeded generator for property tests.
pub(crate) struct Random(pub(crate) u64);

impl Random {
    pub(crate) fn below(&mut self, end: u64) -> u64 {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % end
    }

    pub(crate) fn choose<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        let count = u64::try_from(items.len()).expect("a short list");
        &items[usize::try_from(self.below(count)).expect("an index")]
    }
}
