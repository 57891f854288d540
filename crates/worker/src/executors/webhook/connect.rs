//! Connects to a host with several addresses, some of which may be unreachable.
//!
//! Attempts are staggered as in RFC 8305: a silent address delays the next one only briefly, and a slow one can
//! still win.

use std::net::SocketAddr;

use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::limits::WEBHOOK_NEXT_ADDRESS_AFTER;

/// Returns the first connection that is established, or the last error.
pub(super) async fn connect_any(addresses: Vec<SocketAddr>) -> Result<TcpStream, String> {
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
