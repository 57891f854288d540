//! The wire types generated from `/proto`, and the JSON serialization of the v0 API.
//!
//! This crate defines only the shape of messages, not their meaning. Start with the `.proto` files: [`v0`] is
//! the public API, [`log`] the on-disk format, [`peer`] the protocol between replicas, and [`work`] the
//! protocol for remote workers.

#![allow(clippy::all, reason = "generated code")]

mod answer;
mod codec;
mod descriptor;
mod json;
pub mod schema;

pub use answer::Answer;
pub use descriptor::{MAPS, type_of};

/// The public API, for both gRPC and JSON.
pub mod v0 {
    tonic::include_proto!("stint.v0");

    /// This package's descriptors, including comments, for reflection and `docs.json`.
    pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/public.bin"));
}

/// The format of the log, checkpoints and history.
pub mod log {
    /// The first version of the format.
    pub mod v1 {
        tonic::include_proto!("stint.log.v1");
    }
}

/// The protocol between replicas.
pub mod peer {
    /// The first version of the protocol.
    pub mod v1 {
        tonic::include_proto!("stint.peer.v1");
    }
}

/// The protocol between remote workers and replicas.
pub mod work {
    /// The first version of the protocol.
    pub mod v1 {
        tonic::include_proto!("stint.work.v1");
    }
}
