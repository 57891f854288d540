//! `stint health`: a readiness probe for container runtimes and service managers.

use std::io;
use std::time::Duration;

use anyhow::{Context as _, bail};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::args::Health;
use crate::exit::Exit;
use crate::print;

/// Longer than a replica takes to determine that it is not ready.
const TIMEOUT: Duration = Duration::from_secs(4);

/// Maximum response size. The body is only a line or two.
const RESPONSE_BYTES_MAX: u64 = 16 * 1024;

const REQUEST: &[u8] =
    b"GET /readyz HTTP/1.1\r\nhost: localhost\r\nuser-agent: stint-health\r\nconnection: close\r\n\r\n";

pub(crate) async fn run(args: &Health) -> anyhow::Result<Exit> {
    let address = &args.replica;
    let response = match tokio::time::timeout(TIMEOUT, probe(address)).await {
        Ok(response) => response.with_context(|| format!("{address}: no replica is reachable"))?,
        Err(_) => bail!("{address}: no answer within {} s", TIMEOUT.as_secs()),
    };
    let (head, body) = response.split_once("\r\n\r\n").unwrap_or((&response, ""));
    match head.split(' ').nth(1) {
        Some("200") => print::line(body.trim())?,
        Some("503") => bail!("{address}: the replica is not ready: {}", body.trim()),
        _ => bail!("{address}: not a stint replica: {:?}", head.lines().next().unwrap_or_default()),
    }
    Ok(Exit::Done)
}

/// Tries TLS and then plain text. The configuration is not consulted, because it may differ from what the
/// replica is running with.
async fn probe(address: &str) -> io::Result<String> {
    let stream = TcpStream::connect(address).await?;
    match stint_tls::connect_unverified(stream).await {
        Ok(stream) => exchange(stream).await,
        Err(_) => exchange(TcpStream::connect(address).await?).await,
    }
}

async fn exchange(mut stream: impl AsyncRead + AsyncWrite + Unpin) -> io::Result<String> {
    stream.write_all(REQUEST).await?;
    let mut response = Vec::new();
    let read = stream.take(RESPONSE_BYTES_MAX).read_to_end(&mut response).await;
    // Ignore an unclean close after a response.
    if response.is_empty() {
        read?;
    }
    Ok(String::from_utf8_lossy(&response).into_owned())
}
