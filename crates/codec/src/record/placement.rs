//! Encodes job placement constraints, and batches of jobs that share them.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use stint_core::{NewJob, Placement, Prefer, Selector};
use stint_proto::log::v1 as pb;

use crate::convert::{Convert, from_wire};
use crate::{DecodeError, Decoded};

record! { Placement => Placement { selector, prefer, worker } }

numbered! { Prefer, "preference" { Spread = 1, Pack = 2, Same = 3 } }

convert! {
    Selector => String {
        |selector| selector.to_string(),
        |text| text.parse().map_err(|error| DecodeError::new("selector", error)),
    }
}

impl Convert<pb::SubmitAll> for Vec<NewJob> {
    fn to_wire(&self) -> pb::SubmitAll {
        pb::SubmitAll { jobs: self.to_wire() }
    }

    /// Parses each distinct selector only once.
    fn from_wire(all: pb::SubmitAll) -> Decoded<Self> {
        let (mut jobs, mut known) = (Self::with_capacity(all.jobs.len()), BTreeMap::new());
        for mut new in all.jobs {
            let own = new.policy.as_mut().and_then(|policy| policy.placement.take());
            let mut new = NewJob::from_wire(new)?;
            if let Some(own) = own {
                let shared = match known.entry((own.selector.clone(), own.prefer, own.worker)) {
                    Entry::Occupied(shared) => shared.into_mut(),
                    Entry::Vacant(free) => free.insert(from_wire(own)?),
                };
                new.policy.placement = Some(Arc::clone(shared));
            }
            jobs.push(new);
        }
        Ok(jobs)
    }
}
