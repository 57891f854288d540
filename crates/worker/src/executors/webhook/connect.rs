//! Connects to the destination of a request, if the address rules allow it.
//!
//! Attempts to several addresses are staggered as in RFC 8305: a silent address delays the next one only briefly, and
//! a slow one can still win.

use std::net::SocketAddr;
use std::sync::Arc;

use stint_outbound::{Connection, Proxy};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::request::Delivery;
use crate::config::webhooks::{Webhooks, check_proxied, reachable};
use crate::limits::WEBHOOK_NEXT_ADDRESS_AFTER;

/// Opens the connection for a request, which may be readdressed to the proxy.
pub(super) async fn open(
    delivery: &mut Delivery,
    proxy: Option<&Proxy>,
    webhooks: Arc<Webhooks>,
) -> Result<Connection, String> {
    let Delivery { origin, request, .. } = delivery;
    let connection: Connection = if let Some(proxy) = proxy {
        check_proxied(origin, &webhooks.allow).await?;
        proxy.open(origin, request).await.map_err(|error| error.to_string())?
    } else {
        let with_hint = |why: String| format!("{why}{}", webhooks.outbound.hint());
        let addresses =
            reachable(&origin.host, origin.port, &webhooks.allow).await.map_err(with_hint)?;
        Box::new(connect_any(addresses).await.map_err(with_hint)?)
    };
    if !origin.is_encrypted {
        return Ok(connection);
    }
    // Loading the system's CA certificates reads the disk.
    let loading = tokio::task::spawn_blocking(move || webhooks.connector()).await;
    let tls = loading.map_err(|error| error.to_string())??;
    origin.secure(connection, &tls).await.map_err(|error| error.to_string())
}

/// Returns the first connection that is established, or the last error.
async fn connect_any(addresses: Vec<SocketAddr>) -> Result<TcpStream, String> {
    let (mut remaining, mut attempts, mut failure) =
        (addresses.into_iter(), JoinSet::new(), String::new());
    loop {
        if let Some(address) = remaining.next() {
            attempts.spawn(async move {
                TcpStream::connect(address).await.map_err(|error| format!("{address}: {error}"))
            });
        }
        tokio::select! {
            ended = attempts.join_next() => match ended {
                Some(Ok(Ok(stream))) => return Ok(stream),
                Some(Ok(Err(why))) => failure = why,
                Some(Err(error)) => failure = error.to_string(),
                None => return Err(failure),
            },
            () = sleep(WEBHOOK_NEXT_ADDRESS_AFTER), if remaining.len() > 0 => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    #[tokio::test]
    async fn a_silent_address_does_not_block_the_next() {
        // A listener with a full backlog drops every further SYN.
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let silent = socket.listen(0).unwrap();
        let _queued = TcpStream::connect(silent.local_addr().unwrap()).await.unwrap();
        let good = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addresses = [&silent, &good].map(|listener| listener.local_addr().unwrap());
        let connecting =
            tokio::time::timeout(Duration::from_secs(30), connect_any(addresses.into()));
        assert_eq!(connecting.await.unwrap().unwrap().peer_addr().unwrap(), addresses[1]);
    }
}
