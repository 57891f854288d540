//! Gives each cluster its own subnet of 127.0.0.0/8, so that tests never reach each other's replicas, even
//! across test processes.

use std::net::{Ipv4Addr, TcpListener};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU8, Ordering};

/// Returns the second and third byte of the next cluster's addresses.
pub(crate) fn next_net() -> (u8, u8) {
    static PROCESS_NET: LazyLock<(u8, TcpListener)> = LazyLock::new(claim);
    static CLUSTERS: AtomicU8 = AtomicU8::new(1);
    (PROCESS_NET.0, CLUSTERS.fetch_add(1, Ordering::Relaxed))
}

/// Claims a second byte for as long as the returned listener lives. Values from 64 up are reserved for tests
/// in other languages.
fn claim() -> (u8, TcpListener) {
    let try_bind =
        |net| Some((net, TcpListener::bind((Ipv4Addr::new(127, net, 0, 254), 7399)).ok()?));
    // Vary the starting point, because the replicas of a killed test take a while to exit.
    let first = u8::try_from(16 + std::process::id() % 48).expect("out of range");
    let mut nets = (first..64).chain(16..first);
    nets.find_map(try_bind).expect("no free subnet")
}

#[test]
fn claims_get_different_subnets() {
    let (first_claim, second_claim) = (claim(), claim());
    assert_ne!(first_claim.0, second_claim.0);
}
