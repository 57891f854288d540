//! Guarantees that hold when replicas die.
//!
//! The ignored tests take two minutes. They partition replicas, and resume a watch that is too old.

mod early_election;
mod event_buffer;
mod followers;
mod isolation;
mod leader_killed;
mod links;
mod repeated;
mod watch;

use std::time::Duration;

use stint_client::{Client, Watch, WatchRange, v0};
use tokio::time::timeout;

use crate::support::TIMEOUT;

fn client(addresses: &[String]) -> Client {
    let builder = Client::builder().endpoints(addresses.iter().cloned());
    builder.deadline(Duration::from_mins(1)).build().expect("client failed")
}

fn watch(addresses: &[String], from: u64) -> Watch {
    let range = WatchRange { from: Some(from), kinds: vec!["jobs".to_owned()] };
    client(addresses).watch(range)
}

/// Collects events until `count` jobs have ended.
async fn collect_until_ended(watch: &mut Watch, count: usize) -> Vec<v0::WatchResponse> {
    let mut received: Vec<v0::WatchResponse> = Vec::new();
    let mut ended = 0;
    while ended < count {
        let next = timeout(TIMEOUT, watch.next()).await;
        let event = next.unwrap_or_else(|_| panic!("{ended} of {count} jobs ended: {received:?}"));
        let event = event.expect("request failed");
        ended += usize::from(event.kind == "job_ended");
        received.extend(Some(event).filter(|event| event.kind != "bookmark"));
    }
    received
}
