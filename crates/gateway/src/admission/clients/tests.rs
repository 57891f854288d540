//! Tests of per-client limits and of eviction from the client table.

use std::num::NonZeroU32;

use super::*;

fn clients(per_second: u32, at_once: u32) -> Arc<Clients> {
    Arc::new(Clients::new(&Config {
        requests_per_second: NonZeroU32::new(per_second).unwrap(),
        requests_at_once: NonZeroU32::new(at_once).unwrap(),
        ..Config::default()
    }))
}

fn user(name: &str) -> Client {
    Client::User(name.to_owned())
}

fn fake_client(n: u32) -> Client {
    Client::new(None, IpAddr::V4(n.into()))
}

fn sizes(clients: &Clients) -> (usize, usize) {
    let table = clients.table.lock();
    (table.known.len(), table.idle.len())
}

/// Admits and charges one request.
fn admit(clients: &Arc<Clients>, client: Client, now: Instant) -> Result<Permit, ApiError> {
    let permit = clients.admit(client, now)?;
    permit.consume_token(now).map(|()| permit)
}

#[test]
fn table_is_bounded_and_keeps_busy_clients() {
    let clients = clients(1, 1);
    let now = Instant::now();
    let busy = admit(&clients, user("ann"), now).unwrap();
    for n in 0..100_000 {
        assert!(admit(&clients, fake_client(n), now).is_ok(), "{n}");
    }
    let max = limits::TRACKED_CLIENTS_MAX;
    assert_eq!(sizes(&clients), (max, max - 1));
    assert!(admit(&clients, user("ann"), now).is_err(), "an active client was evicted");
    drop(busy);
    assert_eq!(sizes(&clients), (max, max));
}

#[test]
fn rejected_clients_are_not_evicted_while_active() {
    let clients = clients(1, 1);
    let now = Instant::now();
    while admit(&clients, user("ann"), now).is_ok() {}
    for n in 0..100_000 {
        drop(admit(&clients, fake_client(n), now));
        if n % 10_000 == 0 {
            assert!(
                admit(&clients, user("ann"), now).is_err(),
                "bucket was reset after {n} clients"
            );
        }
    }
}

#[test]
fn full_table_rejects_only_new_clients() {
    let clients = clients(100, 2);
    let now = Instant::now();
    let max = u32::try_from(limits::TRACKED_CLIENTS_MAX).unwrap();
    let mut permits: Vec<_> =
        (0..max).map(|n| admit(&clients, fake_client(n), now).unwrap()).collect();
    assert_eq!(admit(&clients, fake_client(max), now).unwrap_err().code(), "TOO_MANY_REQUESTS");
    assert!(admit(&clients, fake_client(0), now).is_ok());
    permits.pop();
    assert!(admit(&clients, fake_client(max), now).is_ok());
}

#[test]
fn concurrency_is_limited_per_client() {
    let clients = clients(100, 2);
    let now = Instant::now();
    let _first = admit(&clients, user("ann"), now).unwrap();
    let second = admit(&clients, user("ann"), now).unwrap();
    let reason = admit(&clients, user("ann"), now).unwrap_err().to_string();
    assert!(reason.contains("user ann") && reason.contains("limits.requests_at_once"), "{reason}");
    assert!(admit(&clients, user("bob"), now).is_ok());
    drop(second);
    assert!(admit(&clients, user("ann"), now).is_ok());
}

#[test]
fn rate_limit_lifts_after_the_retry_delay() {
    let clients = clients(1, 100);
    let now = Instant::now();
    for _ in 0..limits::BURST_SECONDS {
        admit(&clients, user("ann"), now).unwrap();
    }
    let reason = admit(&clients, user("ann"), now).unwrap_err().to_string();
    assert!(
        reason.contains("user ann") && reason.contains("limits.requests_per_second"),
        "{reason}"
    );
    assert!(admit(&clients, user("bob"), now).is_ok());
    assert!(admit(&clients, user("ann"), now + limits::RETRY_AFTER).is_ok());
}

#[test]
fn ipv6_addresses_are_grouped_by_network() {
    let client_at = |address: &str| Client::new(None, address.parse().unwrap());
    for (one, other, is_same_client) in [
        ("10.0.0.1", "10.0.0.1", true),
        ("10.0.0.1", "10.0.0.2", false),
        ("10.0.0.1", "::ffff:10.0.0.1", true),
        ("2001:db8::1", "2001:db8::ffff:0:1", true),
        ("2001:db8::1", "2001:db8:0:1::1", false),
    ] {
        assert_eq!(client_at(one) == client_at(other), is_same_client, "{one} and {other}");
    }
    assert_eq!(client_at("2001:db8::1").to_string(), "network 2001:db8::/64");
    let ip = "10.0.0.1".parse().unwrap();
    assert_ne!(Client::new(Some("10.0.0.1"), ip), Client::new(None, ip));
}
