//! `stint health`: a readiness probe for container runtimes and service managers.

use std::time::Duration;

use anyhow::{Context as _, anyhow, bail};
use http_body_util::{BodyExt as _, Limited};
use hyper::{Request, StatusCode};
use stint_console::args::Health;
use stint_console::exit::Exit;
use stint_outbound::{HttpConnection, HttpVersion};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use crate::print;

/// The probe's timeout. It is longer than a replica takes to determine that it is not ready.
const TIMEOUT: Duration = Duration::from_secs(4);

/// Maximum response size. The body is only a line or two.
const RESPONSE_BYTES_MAX: usize = 16 * 1024;

pub(crate) async fn run(args: &Health) -> anyhow::Result<Exit> {
    let address = &args.replica;
    let Ok(response) = tokio::time::timeout(TIMEOUT, probe(address)).await else {
        bail!("{address}: no answer within {} s", TIMEOUT.as_secs());
    };
    let (status, body) = response.with_context(|| address.clone())?;
    match status {
        StatusCode::OK => print::line(body.trim())?,
        StatusCode::SERVICE_UNAVAILABLE => {
            bail!("{address}: not ready: {}", body.trim())
        }
        _ => bail!("{address}: not a stint replica: it responded with {status}"),
    }
    Ok(Exit::Done)
}

/// Tries TLS and then plain text. The configuration is not consulted, because it may differ from what the
/// replica is running with.
async fn probe(address: &str) -> anyhow::Result<(StatusCode, String)> {
    let connect = || async { TcpStream::connect(address).await.context("no replica is reachable") };
    let response = match stint_tls::connect_unverified(connect().await?).await {
        Ok(stream) => get_readiness(stream).await,
        Err(_) => get_readiness(connect().await?).await,
    };
    response.context("not a stint replica")
}

async fn get_readiness(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
) -> anyhow::Result<(StatusCode, String)> {
    let mut connection = HttpConnection::open(stream, HttpVersion::One).await?;
    let request =
        Request::get("/readyz").header("host", "localhost").header("user-agent", "stint-health");
    let (head, body) = connection.send(request.body(String::new())?).await?.into_parts();
    let body =
        Limited::new(body, RESPONSE_BYTES_MAX).collect().await.map_err(|error| anyhow!(error))?;
    Ok((head.status, String::from_utf8_lossy(&body.to_bytes()).into_owned()))
}
