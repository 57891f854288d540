//! Attention items for notifications that wait long for their next attempt.

use stint_core::{Filter, Order, State, Status};

use super::{Attention, AttentionItem, ItemKind, for_action};
use crate::api::{View, notifiers};
use crate::limits::{MESSAGE_DELAY_LISTED_AFTER, SHAPES_SCANNED_MAX};

impl Attention {
    /// Adds the notifiers with a long delay, which cannot report it themselves.
    pub(super) fn add_delayed_messages(&mut self, state: &State, view: &View) {
        let since = Some(self.at.plus(MESSAGE_DELAY_LISTED_AFTER));
        for action in notifiers::actions(state, view) {
            let statuses = [Status::Waiting].into();
            let filter =
                Filter { action: Some(action.clone()), statuses, since, ..Filter::default() };
            for job in state.scan(&filter, Order::OldestFirst, None, 1, SHAPES_SCANNED_MAX).jobs {
                let minutes = job.scheduled_at.since(self.at).as_ms() / 60_000;
                let text = format!(
                    "could not send a message, and waits {minutes} more minutes, as its server or `backoff` demands"
                );
                self.add(ItemKind::Warning, || AttentionItem {
                    job_id: job.id.to_string(),
                    ..for_action(state, action, &text)
                });
            }
        }
    }
}
