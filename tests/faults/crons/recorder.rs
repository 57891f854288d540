//! Records the cluster's tick events as they happen.

use std::time::Duration;

use stint_client::Client;
use stint_core::TickRecord;

use crate::support::records::tick_record;
use crate::support::watcher::Watcher;

/// The outcome of a tick, or of several consecutive ticks.
#[derive(Debug, Clone)]
pub(crate) struct TickEvent {
    pub(crate) action: String,
    pub(crate) record: TickRecord,
}

/// A watch that collects tick events.
pub(crate) struct TickRecorder(Watcher);

impl TickRecorder {
    pub(crate) fn watch(addresses: &str) -> Self {
        let client =
            Client::builder().endpoints(addresses.split(',')).deadline(Duration::from_mins(1));
        Self(Watcher::start(client.build().expect("client failed"), &["crons"]))
    }

    /// Returns the tick events received so far.
    pub(crate) fn events(&self) -> Vec<TickEvent> {
        let all = self.0.events();
        let events = all.iter().map(|(_, event)| event.as_ref().expect("the watch has a gap"));
        let ticks = events
            .filter_map(|event| Some((event.name.clone(), tick_record(event.tick.as_ref()?))));
        ticks.map(|(action, record)| TickEvent { action, record }).collect()
    }

    pub(crate) fn stop(self) {
        self.0.stop();
    }
}
