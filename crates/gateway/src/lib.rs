//! A replica's client-facing server. It translates v0 JSON and gRPC requests into calls of `api`.
//!
//! It holds no cluster state, makes no scheduling decisions, and does not depend on Raft or storage details:
//! all reads and proposals go through `stint_consensus::Replica`. Both protocols share one port. Requests
//! with the content type `application/grpc` go to the services of `proto/stint/v0`, and all others to the
//! HTTP routes.
//!
//! Start with [`Operation`], the table of all operations. `http` and `grpc` decode a request into its protobuf
//! message and pass it to the operation's function in `handlers`, which authorizes it and calls `api`.
#![deny(missing_docs)]

mod admission;
mod api;
mod api_error;
mod config;
mod error;
mod grpc;
mod handlers;
mod http;
mod identity;
mod limits;
#[doc(hidden)]
pub mod measured;
mod metrics;
mod operation;
mod parse;
mod reason;
mod serve;
mod shape;
mod stopping;

pub use admission::raise_open_files;
pub use api::{AlertSearch, ClusterConditions};
pub use config::Config;
pub use config::origin::{BadOrigin, Origin};
pub use config::process_info::ProcessInfo;
pub use config::public_url::PublicUrl;
pub use config::single_sign_on::SingleSignOn;
pub use error::Error;
pub use http::job_of_json;
pub use operation::Operation;
pub use serve::Gateway;

/// The stint version.
const VERSION: &str = stint_consensus::VERSION;
