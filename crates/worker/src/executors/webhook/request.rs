//! Builds and signs a webhook request from a job's parameters.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use hmac::{Hmac, KeyInit as _, Mac as _};
use http::header::{CONTENT_LENGTH, CONTENT_TYPE, HOST, HeaderName, HeaderValue, USER_AGENT};
use http::{HeaderMap, Method, Request, Uri};
use http_body_util::Full;
use hyper::body::Bytes;
use sha2::Sha256;
use stint_core::{Attempt, Job, JobId, Parameters, WEBHOOK_SECRET_PREFIX};
use stint_declare::is_reserved_header;
use stint_outbound::Origin;

use crate::config::webhooks::{Secret, Webhooks};
use crate::limits::{
    WEBHOOK_HEADERS_MAX, WEBHOOK_TIMEOUT_DEFAULT, WEBHOOK_TIMEOUT_MAX, WEBHOOK_URL_BYTES_MAX,
};
use crate::output::mask::Mask;

/// A request and its destination.
#[derive(Debug)]
pub(crate) struct Delivery {
    pub(crate) origin: Origin,
    pub(super) timeout: Duration,
    pub(super) request: Request<Full<Bytes>>,
    /// The URL without its query, which may contain a secret.
    pub(crate) shown: String,
    /// Masks the signing key, which the receiver has too and may repeat in an error.
    pub(super) mask: Mask,
}

/// The ids that a request carries in its headers.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RequestIds {
    pub(crate) job: JobId,
    /// The idempotency key, which is the same for all attempts and retries.
    pub(crate) first: JobId,
    /// The attempt number, starting at 1 and counted across retries.
    pub(crate) attempt: u32,
}

impl RequestIds {
    pub(crate) fn of(job: &Job, run: &Attempt) -> Self {
        Self { job: job.id, first: job.first(), attempt: job.attempt_in_chain(run) }
    }
}

impl Delivery {
    /// Builds the request from the job's parameters. `stored` is the signing key if it comes from the cluster.
    pub(super) fn of(
        job: &Job,
        run: &Attempt,
        webhooks: &Webhooks,
        stored: Option<&str>,
    ) -> Result<Self, String> {
        let none = Parameters::new();
        let parameters = job.spec.parameters.as_ref().unwrap_or(&none);
        let parameter = |name: &str| parameters.get(name).filter(|v| !v.is_empty());
        let url = parameter("url").ok_or("the parameter \"url\" is missing")?;
        let parsed_url = Url::of(url).map_err(|why| format!("the parameter \"url\" {why}"))?;
        let payload = parameter("payload").unwrap_or_default().to_owned();
        let mut headers = custom_headers(parameter("headers").unwrap_or_default())?;
        if let Some(content_type) = parameter("contentType") {
            headers.insert(CONTENT_TYPE, value("contentType", content_type)?);
        } else if !payload.is_empty() {
            // Some receivers reject an empty body with a JSON content type.
            let json = HeaderValue::from_static("application/json");
            headers.entry(CONTENT_TYPE).or_insert(json);
        }
        let time = job.scheduled_time();
        headers.insert("stint-scheduled-at", value("url", &time.time())?);
        headers.insert("stint-scheduled-date", value("url", &time.date())?);
        if let Some(previous) = time.previous_time() {
            headers.insert("stint-previous-scheduled-at", value("url", &previous)?);
        }
        let secret = parameter("secret").map(|name| {
            webhooks.secrets.get(name).map(Secret::bytes).or(stored.map(str::as_bytes)).ok_or_else(|| {
                format!(
                    "the parameter \"secret\": this worker has no secret named \"{name}\", and the cluster \
                     stores none named \"{WEBHOOK_SECRET_PREFIX}{name}\""
                )
            })
        });
        let delivery =
            Self::new(parsed_url, headers, payload, secret.transpose()?, RequestIds::of(job, run))?;
        Ok(Self { timeout: timeout(parameter("timeout"))?, ..delivery })
    }

    /// Builds a request, adding the worker's standard headers.
    pub(crate) fn new(
        Url { uri, origin }: Url,
        mut headers: HeaderMap,
        payload: String,
        secret: Option<&[u8]>,
        ids: RequestIds,
    ) -> Result<Self, String> {
        // Many receivers require this even for an empty body, where it would be omitted.
        headers.insert(CONTENT_LENGTH, payload.len().into());
        headers.insert("stint-job-id", value("url", &ids.job.to_string())?);
        headers.insert("stint-attempt", ids.attempt.into());
        // The same for all attempts and retries, so that a receiver can deduplicate.
        headers.insert("idempotency-key", value("url", &ids.first.to_string())?);
        let stint = HeaderValue::from_static(concat!("stint/", env!("CARGO_PKG_VERSION")));
        headers.entry(USER_AGENT).or_insert(stint);
        if let Some(secret) = secret {
            let signature = signature(secret, payload.as_bytes());
            headers.insert("stint-signature", value("secret", &signature)?);
        }
        let authority = uri.authority().map_or("", |authority| authority.as_str());
        headers.insert(HOST, value("url", authority)?);
        let path = uri.path_and_query().map_or("/", |path| path.as_str());
        let mut request = Request::new(Full::new(Bytes::from(payload)));
        *request.method_mut() = Method::POST;
        *request.uri_mut() =
            path.parse().map_err(|_| "the parameter \"url\" has no path".to_owned())?;
        *request.headers_mut() = headers;
        let scheme = if origin.is_encrypted { "https" } else { "http" };
        let shown = format!("{scheme}://{authority}{}", uri.path());
        let mask =
            Mask::new(secret.iter().map(|key| String::from_utf8_lossy(key).into()).collect());
        Ok(Self { origin, timeout: WEBHOOK_TIMEOUT_DEFAULT, request, shown, mask })
    }
}

/// A validated webhook URL.
pub(crate) struct Url {
    uri: Uri,
    origin: Origin,
}

impl Url {
    /// Parses a URL. The error does not include it, because it may contain a secret.
    pub(crate) fn of(url: &str) -> Result<Self, String> {
        if url.len() > WEBHOOK_URL_BYTES_MAX {
            return Err(format!("has more than {WEBHOOK_URL_BYTES_MAX} bytes"));
        }
        let uri: Uri = url.parse().map_err(|error| format!("is not a valid URL: {error}"))?;
        if !matches!(uri.scheme_str(), Some("https" | "http")) {
            return Err("does not begin with https:// or http://".to_owned());
        }
        if uri.authority().is_some_and(|authority| authority.as_str().contains('@')) {
            return Err("must not contain credentials".to_owned());
        }
        let origin = Origin::of(&uri);
        if origin.host.is_empty() {
            return Err("has no host".to_owned());
        }
        Ok(Self { uri, origin })
    }
}

fn value(name: &str, text: &str) -> Result<HeaderValue, String> {
    HeaderValue::from_str(text)
        .map_err(|_| format!("the parameter \"{name}\" is not a valid header value"))
}

fn timeout(text: Option<&str>) -> Result<Duration, String> {
    let Some(text) = text else { return Ok(WEBHOOK_TIMEOUT_DEFAULT) };
    let parsed = stint_core::Timeout::parse(text).map_err(|error| error.to_string());
    let parsed = parsed.map_err(|why| format!("the parameter \"timeout\": {why}"))?;
    let timeout = parsed.map_or(Duration::ZERO, |time| Duration::from(time.span()));
    if timeout.is_zero() || timeout > WEBHOOK_TIMEOUT_MAX {
        let max = WEBHOOK_TIMEOUT_MAX.as_secs();
        return Err(format!(
            "the parameter \"timeout\" is {text}: it must be positive and at most {max}s"
        ));
    }
    Ok(timeout)
}

/// Parses `Name: value` lines. Headers that the connection or the worker needs are rejected.
fn custom_headers(text: &str) -> Result<HeaderMap, String> {
    let mut headers = HeaderMap::new();
    for line in text.lines().filter(|line| !line.trim().is_empty()) {
        let invalid = |why: &str| {
            let shown: String = line.chars().take(64).collect();
            format!("the parameter \"headers\": {shown:?} {why}")
        };
        let (name, value) =
            line.split_once(':').ok_or_else(|| invalid("is not in the form Name: value"))?;
        let name: HeaderName =
            name.trim().parse().map_err(|_| invalid("has an invalid header name"))?;
        if is_reserved_header(name.as_str()) {
            return Err(invalid("is a reserved header"));
        }
        let value = HeaderValue::from_str(value.trim())
            .map_err(|_| invalid("has an invalid header value"))?;
        if headers.len() >= WEBHOOK_HEADERS_MAX {
            return Err(format!(
                "the parameter \"headers\" has more than {WEBHOOK_HEADERS_MAX} lines"
            ));
        }
        headers.append(name, value);
    }
    Ok(headers)
}

/// Returns `t=<Unix seconds>,v1=<hex HMAC-SHA256 of "<seconds>.<body>">`. The timestamp lets a receiver
/// reject replays.
fn signature(secret: &[u8], body: &[u8]) -> String {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    format!("t={now},v1={}", mac(secret, now, body))
}

fn mac(secret: &[u8], at: u64, body: &[u8]) -> String {
    let mut mac = Hmac::<Sha256>::new_from_slice(secret).expect("HMAC accepts keys of any length");
    mac.update(format!("{at}.").as_bytes());
    mac.update(body);
    hex::encode(mac.finalize().into_bytes())
}

#[cfg(test)]
mod tests {
    use stint_core::{JobId, RetryChain};

    use super::*;
    use crate::testing::job;

    fn delivery(parameters: &[(&str, &str)]) -> Result<Delivery, String> {
        let mut webhooks = Webhooks::default();
        webhooks.secrets.insert("main".to_owned(), Secret::new(b"0123456789abcdef".to_vec()));
        let job = job("webhook", parameters);
        Delivery::of(&job, job.running_attempt().unwrap(), &webhooks, None)
    }

    fn header<'a>(sent: &'a Delivery, name: &str) -> Option<&'a str> {
        sent.request.headers().get(name).map(|value| value.to_str().unwrap())
    }

    #[test]
    fn a_retry_keeps_the_idempotency_key() {
        let mut retry = Job::clone(&job("webhook", &[("url", "https://a")]));
        let first = JobId::from_bytes([1; 16]);
        retry.extra_mut().retry_chain = Some(RetryChain { first, attempts: 2 });
        let sent =
            Delivery::of(&retry, retry.running_attempt().unwrap(), &Webhooks::default(), None)
                .unwrap();
        assert_eq!(header(&sent, "idempotency-key"), Some(&*first.to_string()));
        assert_eq!(header(&sent, "stint-job-id"), Some(&*retry.id.to_string()));
        assert_eq!(header(&sent, "stint-attempt"), Some("3"));
    }

    #[test]
    fn custom_headers_override_the_defaults() {
        let url = ("url", "https://a");
        let bare = delivery(&[url]).unwrap();
        assert_eq!(header(&bare, "content-length"), Some("0"));
        assert_eq!(header(&bare, "content-type"), None);
        assert!(header(&bare, "user-agent").unwrap().starts_with("stint/"));
        let own = "User-Agent: shop/1\nContent-Type: text/plain";
        let own = delivery(&[url, ("payload", "x"), ("headers", own)]).unwrap();
        assert_eq!(header(&own, "content-length"), Some("1"));
        assert_eq!(header(&own, "user-agent"), Some("shop/1"));
        assert_eq!(header(&own, "content-type"), Some("text/plain"));
    }

    #[test]
    fn a_request_is_built_from_job_parameters() {
        let sent = delivery(&[
            ("url", "https://Hooks.example:8443/a/b?token=x"),
            ("payload", "{}"),
            ("headers", "X-One: 1\nx-two:  2 "),
            ("timeout", "5s"),
        ])
        .unwrap();
        assert_eq!(
            (sent.origin.host.as_str(), sent.origin.port, sent.origin.is_encrypted),
            ("hooks.example", 8443, true)
        );
        assert_eq!(sent.shown, "https://Hooks.example:8443/a/b", "the query may be secret");
        assert_eq!(sent.timeout, Duration::from_secs(5));
        assert_eq!(sent.request.uri(), "/a/b?token=x");
        let header = |name: &str| header(&sent, name).unwrap();
        assert_eq!((header("x-one"), header("x-two")), ("1", "2"));
        assert_eq!(header("host"), "Hooks.example:8443");
        assert_eq!(header("content-type"), "application/json");
        assert_eq!(header("idempotency-key"), header("stint-job-id"));
        assert!(!sent.request.headers().contains_key("stint-signature"));
        let plain = delivery(&[("url", "http://[::1]")]).unwrap();
        assert_eq!(
            (plain.origin.host.as_str(), plain.origin.port, plain.origin.is_encrypted),
            ("::1", 80, false)
        );
    }

    #[test]
    fn invalid_parameters_are_explained() {
        let url = ("url", "https://a");
        for (parameters, expected) in [
            (&[][..], "\"url\" is missing"),
            (&[("url", "")], "\"url\" is missing"),
            (&[("url", "ftp://a")], "does not begin with https://"),
            (&[("url", "/path")], "does not begin with https://"),
            (&[("url", "https://user:secret@a/")], "must not contain credentials"),
            (&[("url", "https://a b/")], "is not a valid URL"),
            (&[url, ("timeout", "11m")], "at most 600s"),
            (&[url, ("timeout", "0s")], "at most 600s"),
            (&[url, ("timeout", "soon")], "\"soon\" is not a duration"),
            (&[url, ("secret", "other")], "no secret named \"other\""),
            (&[url, ("headers", "Host: b")], "is a reserved header"),
            (&[url, ("headers", "Content-Length: 0")], "is a reserved header"),
            (&[url, ("headers", "Stint-Signature: t=1")], "is a reserved header"),
            (&[url, ("headers", "X")], "is not in the form"),
            (&[url, ("headers", "X Y: 1")], "has an invalid header name"),
            (&[url, ("headers", "X: a\u{7}b")], "has an invalid header value"),
            (&[url, ("contentType", "a\nb")], "\"contentType\" is not a valid header value"),
        ] {
            let error = delivery(parameters).unwrap_err();
            assert!(error.contains(expected), "{expected}: {error}");
        }
        let many = "X: 1\n".repeat(WEBHOOK_HEADERS_MAX + 1);
        assert!(delivery(&[url, ("headers", &many)]).unwrap_err().contains("more than"));
    }

    #[test]
    fn a_signature_is_an_hmac_over_time_and_body() {
        // From: printf '1700000000.{"a":1}' | openssl dgst -sha256 -hmac 0123456789abcdef
        let expected = "9eb18f493f8ec135d9eb2dad817c369bb4e9cbfa818657897a7437c1cd8c3a23";
        assert_eq!(mac(b"0123456789abcdef", 1_700_000_000, br#"{"a":1}"#), expected);
        let sent = delivery(&[("url", "https://a"), ("secret", "main"), ("payload", "x")]).unwrap();
        let signature = sent.request.headers()["stint-signature"].to_str().unwrap().to_owned();
        let (time, mac_sent) = signature.split_once(",v1=").unwrap();
        let time: u64 = time.strip_prefix("t=").unwrap().parse().unwrap();
        assert_eq!(mac_sent, mac(b"0123456789abcdef", time, b"x"));
    }
}
