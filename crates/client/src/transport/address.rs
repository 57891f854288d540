//! The address of a replica or of a proxy, which may serve the cluster under a path prefix.

use std::sync::Arc;
use std::task::{Context, Poll};

use hyper::Request;
use tonic::body::Body;
use tonic::transport::Channel;
use tower::Service;

use crate::transport::delivery::Delivery;

/// The parts of `HOST:PORT`, or of an HTTP or HTTPS URL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Address<'a> {
    /// Whether the scheme is `https`. `None` without a scheme.
    pub is_tls: Option<bool>,
    /// The host. An IPv6 address keeps its brackets.
    pub host: &'a str,
    /// The port, which in a URL defaults to that of the scheme.
    pub port: u16,
    /// The path without a final slash, such as `/stint`. Usually empty.
    pub prefix: &'a str,
}

impl<'a> Address<'a> {
    /// Splits an address. Returns `None` if it is malformed.
    pub fn parse(text: &'a str) -> Option<Self> {
        let text = text.trim().trim_end_matches('/');
        let (is_tls, rest) = match text.split_once("://") {
            Some(("https", rest)) => (Some(true), rest),
            Some(("http", rest)) => (Some(false), rest),
            Some(_) => return None,
            None => (None, text),
        };
        let (socket, prefix) = rest.split_at(is_tls.and(rest.find('/')).unwrap_or(rest.len()));
        let (host, port) = match socket.rsplit_once(':').filter(|_| !socket.ends_with(']')) {
            Some((host, port)) => (host, port.parse().ok()?),
            None => (socket, if is_tls? { 443 } else { 80 }),
        };
        let is_valid = !host.is_empty()
            && !host.contains(['@', '/', '?', '#'])
            && prefix.chars().all(|c| c.is_ascii_alphanumeric() || "/._~-".contains(c));
        is_valid.then_some(Self { is_tls, host, port, prefix })
    }
}

/// A channel that puts a prefix before the path of each call, and can track its delivery.
#[derive(Debug, Clone)]
pub(crate) struct Prefixed {
    pub(super) channel: Channel,
    pub(super) prefix: Option<Arc<str>>,
    pub(super) delivery: Option<Delivery>,
}

impl Service<Request<Body>> for Prefixed {
    type Response = <Channel as Service<Request<Body>>>::Response;
    type Error = tonic::transport::Error;
    type Future = <Channel as Service<Request<Body>>>::Future;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.channel.poll_ready(cx)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        if let Some(prefix) = &self.prefix {
            let path = format!("{prefix}{}", request.uri().path());
            *request.uri_mut() =
                path.parse().expect("the prefix has only the characters of a path");
        }
        if let Some(delivery) = &self.delivery {
            request = request.map(|body| delivery.track(body));
        }
        self.channel.call(request)
    }
}
