//! The outside of a replica: translates v0 JSON and gRPC to the functions in `api`, and back.
//!
//! It holds no state of the cluster, decides nothing about jobs, and knows neither Raft nor disks:
//! all that it asks and orders goes through `stint_consensus::Replica`. Both protocols stand on one
//! port: a request whose content type is `application/grpc` goes to the services of
//! `proto/stint/v0`, every other one to the paths under `/api/v0`.
//!
//! Start at [`Operation`], the table of all that can be asked; then `api`, where each has its
//! function; then `http` and `grpc`, which translate.
#![deny(missing_docs)]

mod admission;
mod api;
mod api_error;
mod config;
mod error;
mod grpc;
mod http;
mod identity;
mod limits;
#[doc(hidden)]
pub mod measured;
mod metrics;
mod offers;
mod operation;
mod overdue;
mod parse;
mod process_info;
mod reason;
mod serve;
mod shape;
mod stopping;

pub use admission::raise_open_files;
pub use config::Config;
pub use error::Error;
pub use http::job_of_json;
pub use identity::{Invitation, Secret};
pub use operation::Operation;
pub use process_info::ProcessInfo;
pub use serve::{BadOrigin, Gateway, Origin};

/// The version of this program.
const VERSION: &str = stint_consensus::VERSION;
