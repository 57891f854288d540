//! The way of a request from its connection to HTTP or gRPC, and of the answer back.

pub(crate) mod connection;
mod cors;
mod frontend;
mod gateway;
pub(crate) mod inbound;
mod marks;
mod protocol;
mod wire;
mod workers;

pub use cors::{BadOrigin, Origin};
pub use gateway::Gateway;
