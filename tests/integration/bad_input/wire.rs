//! Sends raw bytes over a socket and reads whatever response arrives.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use crate::support::http::Response;

/// Longer than any response to a complete request takes. Slow requests get a 408 only after 30 s.
const TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) fn connect(address: &str) -> TcpStream {
    let stream = TcpStream::connect(address).expect("connection failed");
    stream.set_read_timeout(Some(TIMEOUT)).expect("setsockopt failed");
    stream.set_write_timeout(Some(TIMEOUT)).expect("setsockopt failed");
    stream
}

/// Sends the bytes and reads one response. A server that rejects the request early may close before reading
/// all of it, so write errors are ignored.
pub(crate) fn exchange(address: &str, bytes: &[u8]) -> Result<Response, String> {
    let mut stream = connect(address);
    let sent = stream.write_all(bytes);
    let mut response = Vec::new();
    let mut buffer = [0; 8192];
    loop {
        match stream.read(&mut buffer) {
            Ok(0) => break,
            Ok(count) => response.extend(buffer.iter().take(count)),
            // A reset after the response means that the server discarded the rest of the request.
            Err(_) if !response.is_empty() => break,
            Err(error) => return Err(format!("no response: {error} (sent: {sent:?})")),
        }
    }
    let text = String::from_utf8_lossy(&response);
    Response::parse(&text).ok_or_else(|| format!("incomplete response: {text:?}"))
}

/// Sends the bytes and reads only the response headers, because the body may be endless.
pub(crate) fn head(address: &str, bytes: &[u8]) -> Result<String, String> {
    let mut stream = connect(address);
    let sent = stream.write_all(bytes);
    let (mut response, mut buffer) = (Vec::new(), [0; 8192]);
    loop {
        let text = String::from_utf8_lossy(&response);
        if let Some((head, _)) = text.split_once("\r\n\r\n") {
            return Ok(head.to_owned());
        }
        match stream.read(&mut buffer) {
            Ok(count) if count > 0 => response.extend(buffer.iter().take(count)),
            other => {
                return Err(format!("incomplete response: {text:?}, {other:?} (sent: {sent:?})"));
            }
        }
    }
}
