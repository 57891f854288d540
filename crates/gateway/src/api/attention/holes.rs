//! Lists the schedules with time that no job has covered.

use stint_core::Subject;
use stint_proto::v0::AttentionItem;
use stint_text::counted;

use super::{Attention, ItemKind, for_subject, number};
use crate::api::crons::holes::needing_attention;
use crate::api::{Api, ApiError};
use crate::limits::ATTENTION_PER_KIND_MAX;

impl Api {
    pub(super) async fn add_holes(&self, all: &mut Attention) -> Result<(), ApiError> {
        let crons = self.replica.with_state(|state| match &all.actions {
            Some(own) => needing_attention(state, own.iter().flat_map(|it| state.crons_of(it))),
            None => needing_attention(state, state.crons()),
        });
        for (index, cron) in crons.iter().enumerate() {
            let holes = if index < ATTENTION_PER_KIND_MAX {
                self.holes_of(cron).await?
            } else {
                Vec::new()
            };
            all.add(ItemKind::Hole, || {
                let count = cron.history.periods.holes.all.len();
                let message = format!("has {} that no job has covered", counted(count, "hole"));
                let subject = Subject::Schedule(cron.key());
                let item = self.replica.with_state(|state| for_subject(state, &subject, &message));
                let since = holes.first().and_then(|hole| hole.after);
                AttentionItem { since, count: number(count), holes, ..item }
            });
        }
        Ok(())
    }
}
