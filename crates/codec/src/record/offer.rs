//! Encodes the actions that workers offer.

use std::collections::BTreeMap;

use stint_core::{
    ActionName, ActionOffer, ActionTraits, Backoff, Declaration, Declarations, JobOptions,
    OnWorkerLoss, SignatureScheme, Trigger, ValueRules,
};
use stint_proto::log::v1 as pb;

use crate::convert::{Convert, Format, from_wire, or_default};
use crate::{DecodeError, Decoded};

record! {
    ActionOffer => ActionOffer {
        // Stored beside this message, which most actions do not need.
        traits = ActionTraits::default(),
        description,
        tags,
        placement,
        workflow,
        trigger,
        defaults as JobOptions { deadline, stop_timeout, capacity_map, retries with RETRIES },
        declarations as Declarations { parameters, is_closed },
        values as ValueRules { is_large: has_large_values, version: code_version, reads_from: code_reads_from },
    }
    Trigger => Trigger { scheme, secrets }
    ActionTraits => ActionTraits {
        on_worker_loss,
        has_children,
        disconnect_timeout: disconnect_timeout_ms,
        concurrency,
        process_key,
        backoff as Backoff {
            first: backoff_ms,
            factor_percent: backoff_factor_percent with FACTOR,
            max: backoff_max_ms,
            jitter_percent: backoff_jitter_percent,
        },
    }
    Declaration => Declaration {
        description,
        is_required,
        default,
        bytes_max,
        minimum,
        maximum,
        values,
        pattern,
    }
}

numbered! { OnWorkerLoss, "on_worker_loss" { Reclaim = 0, Abandon = 1 } }
numbered! { SignatureScheme, "signature scheme" { Github = 0, Stripe = 1, Slack = 2, Standard = 3 } }

/// An action's default retry count. Zero means unset.
const RETRIES: Format<Option<u32>, u32> = Format {
    encode: |retries| retries.unwrap_or(0),
    decode: |count| Ok((count > 0).then_some(count)),
};

/// A backoff factor in percent. 100 is omitted, because older versions had no other factor.
const FACTOR: Format<u32, u32> = Format {
    encode: |percent| if *percent == 100 { 0 } else { *percent },
    decode: |percent| Ok(if percent == 0 { 100 } else { percent }),
};

convert! {
    ActionTraits => Option<pb::ActionTraits> { |traits| Some(traits.to_wire()), |wire| or_default(wire) }
    ActionOffer => (Option<pb::ActionTraits>, Option<pb::ActionOffer>) {
        |offer| (offer.traits.to_wire(), details(offer)),
        |(traits, details)| Ok(Self { traits: from_wire(traits)?, ..or_default(details)? }),
    }
}

/// Encodes everything but the traits, unless all of it has the default value.
fn details(offer: &ActionOffer) -> Option<pb::ActionOffer> {
    (*offer != ActionOffer::from(offer.traits)).then(|| offer.to_wire())
}

/// Actions by name, as two maps: the traits of every action, and further details for those that have any.
type Offers = (BTreeMap<String, pb::ActionTraits>, BTreeMap<String, pb::ActionOffer>);

impl Convert<Offers> for BTreeMap<ActionName, ActionOffer> {
    fn to_wire(&self) -> Offers {
        let traits = self.iter().map(|(name, offer)| (name.to_wire(), offer.traits.to_wire()));
        let more = self.iter().filter_map(|(name, offer)| Some(name).zip(details(offer)));
        (traits.collect(), more.map(|(name, details)| (name.to_wire(), details)).collect())
    }

    fn from_wire((traits, mut details): Offers) -> Decoded<Self> {
        let mut offers = Self::new();
        for (name, traits) in traits {
            let offer = from_wire((Some(traits), details.remove(&name)))?;
            offers.insert(from_wire(name)?, offer);
        }
        let Some(name) = details.into_keys().next() else { return Ok(offers) };
        Err(DecodeError::new("offers", format!("\"{name}\" has details but no traits")))
    }
}
