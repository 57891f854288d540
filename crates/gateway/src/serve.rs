//! Connection handling, and the middleware in front of the HTTP and gRPC routers.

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
