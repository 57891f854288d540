//! Generates malformed gRPC calls for every method that reflection lists.

use std::thread;
use std::time::Duration;

use h2::client::SendRequest;
use http::{HeaderMap, Method, Request};
use prost::bytes::{BufMut as _, Bytes, BytesMut};

use crate::support::runtime;

/// Longer than any of these calls takes.
const TIMEOUT: Duration = Duration::from_secs(20);

/// A replica takes a second to reject an oversized message, so calls run on several connections at once.
const CONNECTIONS: usize = 6;

/// A malformed call: its path, raw body and headers, and the acceptable status codes.
#[derive(Debug)]
pub(crate) struct Call {
    name: String,
    path: String,
    frame: Bytes,
    headers: Vec<(&'static str, &'static str)>,
    allowed: &'static [&'static str],
}

/// Wraps a message in a gRPC frame.
pub(crate) fn framed(flag: u8, announced: usize, message: &[u8]) -> Bytes {
    let mut frame = BytesMut::new();
    frame.put_u8(flag);
    frame.put_u32(u32::try_from(announced).expect("out of range"));
    frame.put_slice(message);
    frame.freeze()
}

const INVALID: &[&str] = &["3", "13"];
const UNIMPLEMENTED: &[&str] = &["12"];

/// Returns all malformed calls for these methods.
pub(crate) fn all(methods: &[String]) -> Vec<Call> {
    let mut calls = Vec::new();
    let mut call = |name: &str, path: &str, frame: Bytes, headers: &[_], allowed| {
        let (name, path, headers) =
            (format!("{path} with {name}"), path.to_owned(), headers.to_vec());
        calls.push(Call { name, path, frame, headers, allowed });
    };
    for path in methods {
        let garbage = framed(0, 8, b"\xff\xff\xff\xff\xff\xff\xff\xff");
        call("garbage", path, garbage, &[], INVALID);
        // A request without this field ignores it, and may then succeed or fail for another reason.
        let not_utf8 = framed(0, 4, b"\x0a\x02\xff\xfe");
        call("invalid UTF-8", path, not_utf8, &[], &["0", "3", "5", "9", "13"]);
        call("half a message", path, framed(0, 100, b"\x0a"), &[], &["3", "13", "14", "1"]);
        call("undeclared compression", path, framed(1, 1, b"x"), &[], INVALID);
        call("an invalid flag", path, framed(7, 1, b"x"), &[], INVALID);
        let gzip = [("grpc-encoding", "gzip")];
        call("invalid gzip data", path, framed(1, 4, b"nope"), &gzip, INVALID);
        let snappy = [("grpc-encoding", "snappy")];
        call("snappy", path, framed(1, 1, b"x"), &snappy, UNIMPLEMENTED);
        let is_declarations = path.starts_with("/stint.v0.Declarations/");
        let large = vec![0; if is_declarations { 17 << 20 } else { 5 << 20 }];
        call("an oversized message", path, framed(0, large.len(), &large), &[], &["8", "11"]);
        call("an announced 4 GiB", path, framed(0, 0xffff_ffff, b"x"), &[], &["8", "11"]);
        let bad_timeout = [("grpc-timeout", "nonsense")];
        call("an invalid timeout", path, framed(0, 1, b"\xff"), &bad_timeout, INVALID);
        call("an unknown method", &format!("{path}X"), framed(0, 0, b""), &[], UNIMPLEMENTED);
    }
    calls
}

/// Makes all calls and describes each unexpected response.
pub(crate) fn check(address: &str, calls: &[Call]) -> Vec<String> {
    thread::scope(|scope| {
        let parts = calls.chunks(calls.len().div_ceil(CONNECTIONS));
        let checks: Vec<_> =
            parts.map(|part| scope.spawn(|| check_sequentially(address, part))).collect();
        checks.into_iter().flat_map(|check| check.join().expect("wait failed")).collect()
    })
}

/// Makes the calls one after another on a single connection.
fn check_sequentially(address: &str, calls: &[Call]) -> Vec<String> {
    runtime().block_on(async {
        let mut client = connect(address).await;
        let mut errors = Vec::new();
        for call in calls {
            match tokio::time::timeout(TIMEOUT, send_call(&mut client, call)).await {
                Ok(Ok(code)) if call.allowed.contains(&code.as_str()) => {}
                Ok(Ok(code)) => {
                    errors.push(format!("{}: {code}, not {:?}", call.name, call.allowed));
                }
                Ok(Err(error)) => {
                    errors.push(format!("{}: {error}", call.name));
                    client = connect(address).await;
                }
                Err(_) => errors.push(format!("{}: no response", call.name)),
            }
        }
        errors
    })
}

pub(crate) async fn connect(address: &str) -> SendRequest<Bytes> {
    let stream = tokio::net::TcpStream::connect(address).await.expect("connection failed");
    stream.set_nodelay(true).expect("setsockopt failed");
    let (client, connection) = h2::client::handshake(stream).await.expect("handshake failed");
    // The task ends with the connection or with the test's runtime.
    drop(tokio::spawn(connection));
    client.ready().await.expect("connection failed")
}

pub(crate) fn request(path: &str, headers: &[(&'static str, &'static str)]) -> Request<()> {
    let mut request = Request::builder()
        .method(Method::POST)
        .uri(format!("http://x{path}"))
        .header("content-type", "application/grpc")
        .header("te", "trailers");
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    request.body(()).expect("no request")
}

/// Makes one call and returns its `grpc-status`.
async fn send_call(client: &mut SendRequest<Bytes>, call: &Call) -> Result<String, h2::Error> {
    let (response, mut body) = client.send_request(request(&call.path, &call.headers), false)?;
    let mut rest = call.frame.clone();
    while !rest.is_empty() {
        body.reserve_capacity(rest.len());
        let capacity = std::future::poll_fn(|context| body.poll_capacity(context)).await;
        // A server that rejects the call early closes the stream. Only the response matters.
        let Some(Ok(capacity)) = capacity else { break };
        let piece = rest.split_to(capacity.min(rest.len()));
        if body.send_data(piece, false).is_err() {
            break;
        }
    }
    // The stream may already be closed here too.
    let _closed = body.send_data(Bytes::new(), true).is_err();
    let response = response.await?;
    if let Some(code) = status(response.headers()) {
        return Ok(code);
    }
    let mut body = response.into_body();
    while let Some(piece) = body.data().await {
        body.flow_control().release_capacity(piece?.len())?;
    }
    let trailers = body.trailers().await?.unwrap_or_default();
    Ok(status(&trailers).unwrap_or_default())
}

pub(crate) fn status(headers: &HeaderMap) -> Option<String> {
    headers.get("grpc-status").and_then(|code| code.to_str().ok()).map(str::to_owned)
}
