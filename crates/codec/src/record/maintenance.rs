//! Encodes maintenance.

use stint_core::{ActionSelector, Maintenance, NewMaintenance};
use stint_proto::log::v1 as pb;

use crate::convert::required;

record! {
    NewMaintenance => NewMaintenance {
        id,
        selector as ActionSelector { actions, tags, sets, uses },
        teams,
        by,
        reason,
        duration: duration_ms,
    }
    Maintenance => Maintenance { request, started_at: started_at_ms, until: until_ms, has_ended, actions }
}

convert! {
    NewMaintenance => Option<pb::NewMaintenance> { |new| Some(new.to_wire()), |wire| required(wire, "maintenance") }
}
