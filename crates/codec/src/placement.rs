//! Encodes job placement constraints.

use std::sync::Arc;

use stint_core::{Placement, Prefer, WorkerId};
use stint_proto::log::v1 as pb;

use super::{DecodeError, Decoded, worker_id};

pub(super) fn placement(placement: &Placement) -> pb::Placement {
    pb::Placement {
        selector: placement.selector.as_ref().map(ToString::to_string),
        prefer: match placement.prefer {
            None => 0,
            Some(Prefer::Spread) => 1,
            Some(Prefer::Pack) => 2,
            Some(Prefer::Same) => 3,
        },
        worker: placement.worker.map(WorkerId::get),
    }
}

pub(super) fn placement_of(placement: &pb::Placement) -> Decoded<Arc<Placement>> {
    let selector = placement.selector.as_deref().map(str::parse).transpose();
    Ok(Arc::new(Placement {
        selector: selector.map_err(|error| DecodeError::new("selector", error))?,
        prefer: match placement.prefer {
            0 => None,
            1 => Some(Prefer::Spread),
            2 => Some(Prefer::Pack),
            3 => Some(Prefer::Same),
            other => return Err(DecodeError::new("preference", other)),
        },
        worker: placement.worker.map(worker_id).transpose()?,
    }))
}
