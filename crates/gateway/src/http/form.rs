//! What clients ask for, read from JSON.

mod fields;
mod read;

pub(super) use fields::Json;
pub(super) use read::{
    action_config, bulk, capacity, cron, declarations, drain_limit, invitation_time, pause_reason,
    report, settings, submission, token_request,
};
