//! Converts actions to messages.

use stint_core::{Declaration, OnWorkerLoss, Timeout};
use stint_proto::v0;

use super::{amounts, placement};
use crate::api::ActionView;

pub(crate) fn action(view: ActionView) -> v0::Action {
    let (is_built_in, backoff_max) = (view.is_built_in(), view.backoff_max());
    let ActionView { name, offer, set, team, workers, worker_count, maintenance, step_of } = view;
    let (r#where, prefer) = placement(offer.placement.as_deref());
    let text = |timeout: Option<Timeout>| timeout.map_or(String::new(), |time| time.to_string());
    let backoff = offer.traits.backoff;
    v0::Action {
        name,
        description: offer.description,
        tags: offer.tags.into_iter().collect(),
        is_built_in,
        maintenance,
        step_of,
        trigger: crate::parse::or_empty(offer.trigger.map(|it| it.scheme)),
        workers: workers.iter().map(ToString::to_string).collect(),
        on_worker_loss: on_worker_loss(offer.traits.on_worker_loss).to_owned(),
        disconnect_timeout: offer
            .traits
            .disconnect_timeout
            .map_or_default(stint_core::Span::in_seconds),
        backoff: Some(v0::Backoff {
            first: backoff.first.in_seconds(),
            factor_percent: backoff.factor_percent,
            max: backoff_max.in_seconds(),
            jitter_percent: backoff.jitter_percent,
        }),
        deadline: text(offer.defaults.deadline),
        stop_timeout: text(offer.defaults.stop_timeout),
        retries: offer.defaults.retries.unwrap_or(0),
        capacity_map: offer.defaults.capacity_map.as_ref().map(amounts),
        parameters: offer.declarations.parameters.into_iter().map(parameter).collect(),
        only_declared: offer.declarations.is_closed,
        children: offer.traits.has_children,
        set: set.unwrap_or_default().into(),
        team: team.unwrap_or_default().into(),
        r#where,
        prefer,
        steps: offer.workflow.as_deref().map_or_default(super::workflow::steps),
        worker_count: u32::try_from(worker_count).unwrap_or(u32::MAX),
    }
}

fn on_worker_loss(loss: OnWorkerLoss) -> &'static str {
    match loss {
        OnWorkerLoss::Reclaim => "reclaim",
        OnWorkerLoss::Abandon => "abandon",
    }
}

fn parameter((name, declared): (String, Declaration)) -> v0::Parameter {
    v0::Parameter {
        name,
        description: declared.description,
        is_required: declared.is_required,
        default: declared.default,
        bytes_max: declared.bytes_max,
        minimum: declared.minimum,
        maximum: declared.maximum,
        values: declared.values,
        pattern: declared.pattern,
    }
}
