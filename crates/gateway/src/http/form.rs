//! Parses JSON request bodies into the API's request types.

mod batch;
mod fields;
mod read;

pub(super) use batch::batch;
pub use batch::job_of_json;
pub(super) use fields::Json;
pub(super) use read::{
    action_config, bulk, capacity, cron, declarations, drain_limit, invitation_time, pause_reason,
    report, settings, submission, token_request, worker_invitation,
};
