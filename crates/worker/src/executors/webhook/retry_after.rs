//! Parses the `Retry-After` header.

use std::time::{Duration, SystemTime};

use http::HeaderMap;
use http::header::{DATE, HeaderName, RETRY_AFTER};

use crate::limits::WEBHOOK_RETRY_AFTER_MAX;

/// Returns the delay that a response to a request for `path` asks for.
pub(super) fn of(path: &str, headers: &HeaderMap) -> Option<Duration> {
    let seconds = |name: &str| headers.get(name)?.to_str().ok()?.parse::<f64>().ok();
    // Discord's webhook URLs have no version, and so get version 6, which counts in milliseconds. It is recognized by
    // the header for the end of its rate limit, which is in seconds in every version.
    let is_in_ms =
        ["/api/webhooks/", "/api/v6/", "/api/v7/"].iter().any(|start| path.starts_with(start));
    let reset = seconds("x-ratelimit-reset-after");
    let is_global = headers.contains_key("x-ratelimit-global");
    match seconds("retry-after").filter(|_| is_in_ms && (reset.is_some() || is_global)) {
        Some(ms) => {
            let wait = Duration::try_from_secs_f64(reset.unwrap_or_default().max(ms / 1_000.0));
            Some(wait.ok()?.min(WEBHOOK_RETRY_AFTER_MAX))
        }
        None => standard(headers),
    }
}

/// Returns the requested delay, or `None` if the header is missing or invalid. A date is compared with the
/// response's `Date` header, if there is one.
fn standard(headers: &HeaderMap) -> Option<Duration> {
    let text = |name: HeaderName| headers.get(name)?.to_str().ok();
    let header = text(RETRY_AFTER)?.trim();
    let wait = if header.bytes().all(|byte| byte.is_ascii_digit()) && !header.is_empty() {
        // A number that overflows is still a long delay.
        Duration::from_secs(header.parse().unwrap_or(u64::MAX))
    } else {
        let until = httpdate::parse_http_date(header).ok()?;
        let now = text(DATE).and_then(|date| httpdate::parse_http_date(date).ok());
        // A date in the past means no delay.
        until.duration_since(now.unwrap_or_else(SystemTime::now)).unwrap_or_default()
    };
    Some(wait.min(WEBHOOK_RETRY_AFTER_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wait(retry_after: &str, date: Option<&str>) -> Option<u64> {
        let mut headers = HeaderMap::new();
        headers.insert(RETRY_AFTER, retry_after.parse().unwrap());
        if let Some(date) = date {
            headers.insert(DATE, date.parse().unwrap());
        }
        of("/api/webhooks/1", &headers).map(|wait| wait.as_secs())
    }

    #[test]
    fn discord_counts_in_milliseconds_without_a_version() {
        let mut headers = HeaderMap::new();
        headers.insert(RETRY_AFTER, "1900".parse().unwrap());
        headers.insert("x-ratelimit-reset-after", "2".parse().unwrap());
        assert_eq!(of("/api/webhooks/1/token", &headers), Some(Duration::from_secs(2)));
        assert_eq!(of("/api/v10/webhooks/1/token", &headers), Some(Duration::from_secs(1_900)));
    }

    #[test]
    fn retry_after_accepts_seconds_or_a_date() {
        assert_eq!(of("/", &HeaderMap::new()), None);
        let now = Some("Fri, 31 Dec 1999 23:59:00 GMT");
        for (header, expected) in [
            ("0", Some(0)),
            (" 120 ", Some(120)),
            ("3601", Some(3_600)),
            ("99999999999999999999999999", Some(3_600)),
            ("Fri, 31 Dec 1999 23:59:59 GMT", Some(59)),
            ("Friday, 31-Dec-99 23:59:59 GMT", Some(59)),
            ("Fri, 31 Dec 1999 23:00:00 GMT", Some(0)),
            ("Sat, 01 Jan 2050 00:00:00 GMT", Some(3_600)),
            ("-1", None),
            ("1.5", None),
            ("soon", None),
            ("", None),
        ] {
            assert_eq!(wait(header, now), expected, "{header:?}");
        }
        // Without a `Date` header, the local clock is used.
        assert_eq!(wait("Fri, 31 Dec 1999 23:59:59 GMT", None), Some(0));
        let soon = httpdate::fmt_http_date(SystemTime::now() + Duration::from_secs(100));
        assert!((90..=100).contains(&wait(&soon, None).unwrap()));
    }
}
