//! Tracks whether a request may have left the client.
//!
//! HTTP/2 reads a request's body only on an established connection, after any TLS handshake.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::body::Frame;
use tonic::body::Body;

/// Whether one attempt was sent. Its connection and its caller race to decide that.
#[derive(Debug, Clone, Default)]
pub(crate) struct Delivery(Arc<OnceLock<bool>>);

impl Delivery {
    /// Returns a body that records being read. It is empty if that comes too late.
    pub(super) fn track(&self, body: Body) -> Body {
        let is_sent = Arc::clone(&self.0);
        Body::new(body.map_frame(move |frame| {
            if *is_sent.get_or_init(|| true) { frame } else { Frame::data(Bytes::new()) }
        }))
    }

    /// Returns whether the request may have been sent. If not, it never will be.
    pub(crate) fn may_have_arrived(&self) -> bool {
        *self.0.get_or_init(|| false)
    }
}
