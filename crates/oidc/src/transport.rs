//! The HTTP client for requests to the provider. It follows no redirect.

use std::io;
use std::pin::Pin;

use http::{HeaderValue, Uri, header};
use http_body_util::{BodyExt as _, Limited};
use openidconnect::{AsyncHttpClient, HttpRequest, HttpResponse};
use stint_outbound::{Connection, HttpConnection, HttpVersion, Origin, Outbound};
use stint_tls::Outgoing;

use crate::limits::RESPONSE_BYTES_MAX;

/// Sends each request on a connection of its own, because sign-ins are rare.
#[derive(Debug)]
pub(crate) struct Transport {
    pub(crate) tls: Outgoing,
    pub(crate) outbound: Outbound,
}

impl<'c> AsyncHttpClient<'c> for Transport {
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<HttpResponse>> + Send + 'c>>;

    fn call(&'c self, request: HttpRequest) -> Self::Future {
        Box::pin(async move {
            let uri = request.uri().clone();
            let outcome = self.send(request).await;
            outcome.map_err(|error| io::Error::other(format!("{uri}: {error}")))
        })
    }
}

impl Transport {
    async fn send(&self, request: HttpRequest) -> io::Result<HttpResponse> {
        let stream = self.connect(request.uri()).await?;
        let (mut head, body) = request.into_parts();
        let host = head.uri.authority().map_or("", |authority| authority.as_str());
        let host = HeaderValue::from_str(host).map_err(io::Error::other)?;
        head.headers.insert(header::HOST, host);
        head.headers.insert(header::USER_AGENT, HeaderValue::from_static("stint"));
        head.uri = head.uri.path_and_query().cloned().map_or_default(Uri::from);
        let mut connection = HttpConnection::open(stream, HttpVersion::One).await?;
        let (head, body) =
            connection.send(http::Request::from_parts(head, body)).await?.into_parts();
        Ok(HttpResponse::from_parts(head, read_body(body).await?))
    }

    async fn connect(&self, uri: &Uri) -> io::Result<Connection> {
        if !is_https_or_loopback(uri) {
            return Err(io::Error::other("only https is allowed, except on loopback"));
        }
        self.outbound.connect(&Origin::of(uri), &self.tls).await
    }
}

async fn read_body(body: hyper::body::Incoming) -> io::Result<Vec<u8>> {
    let collected = Limited::new(body, RESPONSE_BYTES_MAX).collect().await;
    Ok(collected.map_err(|error| io::Error::other(error.to_string()))?.to_bytes().to_vec())
}

/// Returns whether `uri` uses HTTPS or loopback HTTP, so that requests cannot be read or changed in transit.
pub(crate) fn is_https_or_loopback(uri: &Uri) -> bool {
    let origin = Origin::of(uri);
    origin.is_encrypted || uri.scheme_str() == Some("http") && origin.is_loopback()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_http_is_only_for_loopback() {
        for (uri, expected) in [
            ("https://id.example.org/realm", true),
            ("http://127.0.0.1:9000", true),
            ("http://[::1]:9000", true),
            ("http://localhost", true),
            ("http://id.example.org", false),
            ("http://localhost.example.org", false),
            ("ftp://localhost", false),
            ("/token", false),
        ] {
            assert_eq!(is_https_or_loopback(&uri.parse().unwrap()), expected, "{uri}");
        }
    }
}
