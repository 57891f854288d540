//! Connects through an HTTP proxy.
//!
//! A tunnel is an upgraded hyper connection. hyper-util's `Tunnel` would discard the status of a refusal, and any
//! bytes that arrive with the proxy's response, such as the first frame of an HTTP/2 server.

use std::io;

use http::header::{HOST, PROXY_AUTHORIZATION};
use http::{HeaderValue, Request, StatusCode};
use hyper_util::rt::TokioIo;

use crate::origin::Origin;
use crate::{Connection, HttpConnection, HttpVersion};

/// The proxy for one destination.
#[derive(Debug)]
pub struct Proxy {
    pub(crate) server: Origin,
    /// Marked as sensitive, so `Debug` omits it.
    pub(crate) authorization: Option<HeaderValue>,
}

impl Proxy {
    /// Opens a connection for an HTTP/1 request whose target is a path. A plain request is readdressed to the proxy,
    /// because most proxies allow tunnels only to port 443.
    pub async fn open<B>(&self, to: &Origin, request: &mut Request<B>) -> io::Result<Connection> {
        if to.is_encrypted {
            return self.tunnel(to).await;
        }
        let absolute = format!("http://{}{}", to.authority(), request.uri());
        *request.uri_mut() = absolute.parse().map_err(io::Error::other)?;
        self.authorize(request);
        self.connect().await
    }

    /// Opens a tunnel with `CONNECT`.
    pub(crate) async fn tunnel(&self, to: &Origin) -> io::Result<Connection> {
        let target = to.authority();
        let request = Request::connect(&target).header(HOST, &target).body(String::new());
        let mut request = request.map_err(io::Error::other)?;
        self.authorize(&mut request);
        let broken = |error: io::Error| self.error(&format!("sent no valid response: {error}"));
        let opening = HttpConnection::open(self.connect().await?, HttpVersion::One);
        let mut connection = opening.await.map_err(broken)?;
        let response = connection.send(request).await.map_err(broken)?;
        if !response.status().is_success() {
            return Err(self.refusal(to, response.status()));
        }
        let upgraded = hyper::upgrade::on(response).await.map_err(io::Error::other).map_err(broken);
        Ok(Box::new(TokioIo::new(upgraded?)))
    }

    /// Describes a status with which the proxy has refused a destination.
    pub fn refusal(&self, to: &Origin, status: StatusCode) -> io::Error {
        let advice = match status.as_u16() {
            401 | 407 => "; check the user name and password in its URL",
            403 => "; allow it there, or add the host to `outbound.no_proxy`",
            _ => "",
        };
        self.error(&format!("answered {status} for {}{advice}", to.authority()))
    }

    fn authorize<B>(&self, request: &mut Request<B>) {
        if let Some(value) = &self.authorization {
            request.headers_mut().insert(PROXY_AUTHORIZATION, value.clone());
        }
    }

    async fn connect(&self) -> io::Result<Connection> {
        self.server.dial().await.map_err(|error| self.error(&format!("is unreachable: {error}")))
    }

    fn error(&self, problem: &str) -> io::Error {
        io::Error::other(format!("the proxy {} {problem}", self.server.authority()))
    }
}
