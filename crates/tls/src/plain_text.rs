//! Answers a plaintext request on a TLS port with an error in the client's own protocol, instead of just
//! closing the connection.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::limits;

/// The first byte of a TLS handshake record, which no text protocol starts with.
pub(crate) const HANDSHAKE_RECORD: u8 = 0x16;

/// The error message for both HTTP versions. Released Python and TypeScript clients match on "speaks TLS only".
const MESSAGE: &str = "this port speaks TLS only: use https:// instead of http://";

/// The empty SETTINGS frame that starts an HTTP/2 server's connection (RFC 9113, sections 3.4 and 6.5).
const SETTINGS: [u8; 9] = [0, 0, 0, 4, 0, 0, 0, 0, 0];

/// The GOAWAY frame type (section 6.8), and the `INADEQUATE_SECURITY` error code (section 7).
const GOAWAY: u8 = 7;
const INADEQUATE_SECURITY: u8 = 12;

/// Builds the HTTP/1.1 response, an error in the API's format.
fn http1() -> Vec<u8> {
    let body = format!(
        "{{\"errors\":[{{\"code\":\"TLS_REQUIRED\",\"message\":\"{MESSAGE}\",\"detail\":null}}]}}\n"
    );
    let length = body.len();
    let head = "HTTP/1.1 400 Bad Request\r\nContent-Type: application/json; charset=utf-8\r\n";
    format!("{head}Content-Length: {length}\r\nConnection: close\r\n\r\n{body}").into_bytes()
}

/// Builds the HTTP/2 response.
fn http2() -> Vec<u8> {
    let length = u8::try_from(8 + MESSAGE.len()).expect("the message is short");
    let mut bytes = SETTINGS.to_vec();
    bytes.extend([0, 0, length, GOAWAY, 0, 0, 0, 0, 0]);
    // The last stream ID is 0, because no stream was processed.
    bytes.extend([0, 0, 0, 0, 0, 0, 0, INADEQUATE_SECURITY]);
    bytes.extend(MESSAGE.as_bytes());
    bytes
}

/// Tells the client to use TLS, and closes the connection.
pub(crate) async fn refuse(mut stream: TcpStream, first: u8) {
    let answer = match first {
        // The HTTP/2 preface `PRI` shares its first letter with POST, PUT, PATCH and some rare methods.
        b'P' if is_http2(&stream).await => http2(),
        b'A'..=b'Z' => http1(),
        _ => Vec::new(),
    };
    let respond = async {
        stream.write_all(&answer).await?;
        stream.shutdown().await?;
        let (mut buffer, mut drained) = ([0; 1_024], 0);
        while drained < limits::PLAIN_TEXT_DRAINED_BYTES_MAX {
            match stream.read(&mut buffer).await? {
                0 => break,
                count => drained += count,
            }
        }
        std::io::Result::Ok(())
    };
    // Delivery is best effort.
    drop(tokio::time::timeout(limits::PLAIN_TEXT_DRAIN_TIMEOUT, respond).await);
}

async fn is_http2(stream: &TcpStream) -> bool {
    let mut start = [0; 3];
    // The three bytes normally arrive together. If not, the HTTP/1.1 response is good enough.
    stream.peek(&mut start).await.is_ok_and(|_| &start == b"PRI")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn released_clients_recognize_the_http2_response() {
        assert!(String::from_utf8_lossy(&http2()).contains("speaks TLS only"));
    }

    #[test]
    fn the_http1_response_is_an_api_error() {
        let answer = String::from_utf8(http1()).unwrap();
        let (head, body) = answer.split_once("\r\n\r\n").unwrap();
        assert!(head.starts_with("HTTP/1.1 400 "), "{head}");
        assert!(head.contains(&format!("Content-Length: {}\r\n", body.len())), "{head}");
        let expected = concat!(
            r#"{"errors":[{"code":"TLS_REQUIRED","message":"this port speaks TLS only: "#,
            r#"use https:// instead of http://","detail":null}]}"#,
            "\n"
        );
        assert_eq!(body, expected);
    }
}
