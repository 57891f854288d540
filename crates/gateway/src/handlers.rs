//! One handler for each operation, shared by HTTP and gRPC: it takes the protobuf request, authorizes the call for the
//! request's resource, calls `api`, and returns the protobuf response.
//!
//! Lists and streams are returned unfinished, because HTTP streams a long list where gRPC truncates it.

mod cluster;
mod definitions;
mod jobs;
mod maintenance;
mod run_stats;
mod secrets;
mod waits;
mod workers;
mod workflows;

use crate::api::ApiError;

type Result<T> = std::result::Result<T, ApiError>;

/// The items of a list. Each is converted only when it is needed, because a thousand crons can have 250 MB of
/// parameters.
pub(crate) type Items<T> = Box<dyn Iterator<Item = T> + Send>;
