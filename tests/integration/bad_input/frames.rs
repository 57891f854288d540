//! Clients that send slowly, stop halfway, reset their streams or send huge messages.

use std::io::Write as _;
use std::net::TcpStream;

use prost::bytes::Bytes;

use super::calls::{connect, request};
use super::wire;
use crate::support::runtime;

/// Number of connections that the slow client holds open.
const SLOW_CONNECTIONS: usize = 200;

/// Number of streams that are opened and immediately reset on each connection.
const RESETS: usize = 2_000;
const RESET_CONNECTIONS: usize = 4;

const SUBMIT: &str = "/stint.v0.Jobs/SubmitJob";

/// Sends a partial request on each connection and leaves it open.
pub(crate) fn slow_senders(address: &str) -> Vec<TcpStream> {
    let parts = [
        "P",
        "POST /api/v0/jobs HTTP/1.1\r\nHo",
        "POST /api/v0/jobs HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\n{\"act",
        "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
    ];
    (0..SLOW_CONNECTIONS)
        .zip(parts.iter().cycle())
        .map(|(_, part)| {
            let mut stream = wire::connect(address);
            stream.write_all(part.as_bytes()).expect("I/O error");
            stream
        })
        .collect()
}

/// Closes the write side in the middle of an HTTP request and of a gRPC call.
pub(crate) fn half_closed(address: &str) {
    for part in ["POST /api/v0/jobs HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\n{", "GET /"] {
        let mut stream = wire::connect(address);
        stream.write_all(part.as_bytes()).expect("I/O error");
        stream.shutdown(std::net::Shutdown::Write).expect("I/O error");
        let mut rest = Vec::new();
        // The server closes the connection, with or without a response.
        let _reset = std::io::Read::read_to_end(&mut stream, &mut rest).is_err();
    }
    runtime().block_on(async {
        let mut client = connect(address).await;
        let (response, mut body) =
            client.send_request(request(SUBMIT, &[]), false).expect("no stream");
        body.send_data(Bytes::from_static(&[0, 0, 0]), true).expect("I/O error");
        let response = response.await.expect("request failed");
        assert!(response.headers().contains_key("grpc-status"), "{response:?}");
    });
}

/// CVE-2023-44487: opens and resets streams faster than the server can respond.
pub(crate) fn rapid_resets(address: &str) {
    runtime().block_on(async {
        for _ in 0..RESET_CONNECTIONS {
            let mut client = connect(address).await;
            for _ in 0..RESETS {
                // The server may disconnect such a client.
                let Ok(ready) = client.clone().ready().await else { break };
                client = ready;
                let Ok((response, mut body)) = client.send_request(request(SUBMIT, &[]), false)
                else {
                    break;
                };
                body.send_reset(h2::Reason::CANCEL);
                drop(response);
            }
        }
    });
}

/// Announces a 4 GiB message and sends zeros until the server stops it.
pub(crate) fn giant_messages(address: &str) {
    runtime().block_on(async {
        for _ in 0..8 {
            let mut client = connect(address).await;
            let (response, mut body) =
                client.send_request(request(SUBMIT, &[]), false).expect("no stream");
            body.send_data(Bytes::from_static(&[0, 0xff, 0xff, 0xff, 0xff]), false)
                .expect("I/O error");
            for _ in 0..1_024 {
                body.reserve_capacity(64 << 10);
                let capacity = std::future::poll_fn(|context| body.poll_capacity(context)).await;
                let Some(Ok(capacity)) = capacity else { break };
                if body.send_data(Bytes::from(vec![0; capacity]), false).is_err() {
                    break;
                }
            }
            let response = response.await.expect("request failed");
            assert!(response.headers().contains_key("grpc-status"), "{response:?}");
        }
    });
}
