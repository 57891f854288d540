//! CORS (Fetch standard). Only the origins that an operator lists may read responses, and none by default.
//!
//! Cross-origin cookies are never accepted, so `Allow-Credentials` is not needed. `*` is not supported,
//! because origins are easy to list. CORS runs before authentication, because preflights carry no token, and
//! it also marks authentication errors so that a page can read them. The existing router layers do not fit
//! that order, and they would answer every `OPTIONS` request.

use std::sync::{Arc, LazyLock};

use axum::body::Body;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, header};

use crate::config::origin::Origin;
use crate::limits;
use crate::operation::Operation;

/// The request headers allowed in addition to the CORS-safelisted ones.
const ALLOWED_HEADERS: &str =
    "authorization, content-type, idempotency-key, last-event-id, x-request-id";

/// The response headers exposed in addition to the CORS-safelisted ones.
const EXPOSED_HEADERS: &str = "retry-after, www-authenticate, x-request-id";

/// The `Vary` header of a preflight, so that a cache does not serve it to another origin.
const PREFLIGHT_VARY: &str =
    "origin, access-control-request-method, access-control-request-headers";

/// All methods of the API.
static METHODS: LazyLock<HeaderValue> = LazyLock::new(|| {
    let mut methods: Vec<_> = Operation::ALL.map(|operation| operation.http().0.to_string()).into();
    methods.sort();
    methods.dedup();
    HeaderValue::try_from(methods.join(", ")).expect("method names are valid in a header")
});

/// The allowed origins.
#[derive(Debug, Clone)]
pub(crate) struct Cors(Arc<[Origin]>);

impl Cors {
    pub(crate) fn new(origins: Arc<[Origin]>) -> Self {
        Self(origins)
    }

    /// Returns the request's origin if it is allowed.
    fn origin<'a>(&self, headers: &'a HeaderMap) -> Option<&'a HeaderValue> {
        let mut sent = headers.get_all(header::ORIGIN).iter();
        let origin = sent.next().filter(|_| sent.next().is_none())?;
        self.0.iter().any(|Origin(known)| known == origin).then_some(origin)
    }

    /// Returns whether the request comes from an allowed origin.
    pub(crate) fn allows(&self, headers: &HeaderMap) -> bool {
        self.origin(headers).is_some()
    }

    /// Returns the preflight response if the request is a preflight from an allowed origin.
    pub(crate) fn preflight<B>(&self, request: &Request<B>) -> Option<Response<Body>> {
        let is_preflight = *request.method() == Method::OPTIONS
            && request.headers().contains_key(header::ACCESS_CONTROL_REQUEST_METHOD);
        if !is_preflight || self.origin(request.headers()).is_none() {
            return None;
        }
        let mut response = Response::new(Body::empty());
        *response.status_mut() = StatusCode::NO_CONTENT;
        let headers = response.headers_mut();
        headers.insert(header::ACCESS_CONTROL_ALLOW_METHODS, METHODS.clone());
        let allowed = HeaderValue::from_static(ALLOWED_HEADERS);
        headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, allowed);
        let seconds = HeaderValue::from(limits::PREFLIGHT_AGE.as_secs());
        headers.insert(header::ACCESS_CONTROL_MAX_AGE, seconds);
        headers.insert(header::VARY, HeaderValue::from_static(PREFLIGHT_VARY));
        Some(response)
    }

    /// Returns the CORS headers for the response, or `None` if no origins are configured.
    pub(crate) fn readable_by(&self, request_headers: &HeaderMap) -> Option<Readable> {
        (!self.0.is_empty()).then(|| Readable(self.origin(request_headers).cloned()))
    }
}

/// The origin that may read a response, if any.
pub(crate) struct Readable(Option<HeaderValue>);

impl Readable {
    /// Adds the CORS headers and `Vary` to a response.
    pub(crate) fn mark(self, response: &mut HeaderMap) {
        if !response.contains_key(header::VARY) {
            response.insert(header::VARY, HeaderValue::from_static("origin"));
        }
        if let Some(origin) = self.0 {
            response.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
            let exposed = HeaderValue::from_static(EXPOSED_HEADERS);
            response.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, exposed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::BadOrigin;

    #[test]
    fn origins_must_be_canonical() {
        for good in [
            "https://console.example.org",
            "http://localhost:3000",
            "https://10.0.0.1:8443",
            "http://[::1]:8080",
        ] {
            assert!(good.parse::<Origin>().is_ok(), "{good}");
        }
        for bad in [
            "",
            "null",
            "console.example.org",
            "https://",
            "https://a.example/",
            "https://a.example/path",
            "https://a.example?x",
            "https://A.example",
            "HTTPS://a.example",
            "https://a.example:443",
            "http://a.example:80",
            "https://a.example:",
            "https://a.example:x",
            "https://user@a.example",
            "ftp://a.example",
            " https://a.example",
            "https://a.example\n",
        ] {
            assert_eq!(bad.parse::<Origin>(), Err(BadOrigin::Other(bad.to_owned())), "{bad}");
        }
        for all in ["*", "https://*.example.org"] {
            assert_eq!(all.parse::<Origin>(), Err(BadOrigin::All), "{all}");
        }
    }
}
