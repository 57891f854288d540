//! The built-in action `webhook`, against real listeners.

use std::fs;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::{Value, json};

use crate::support::certificates::Authority;
use crate::support::records::unix_ms;
use crate::support::{Cluster, Options, TIMEOUT, text};

/// Starts one replica that allows webhooks to 127.0.0.1, with `extra` added to `[webhook]`.
fn cluster(extra: &str) -> Cluster {
    let mut cluster = Cluster::prepare(&Options::one_replica());
    cluster.append_config(0, &format!("\n[webhook]\nallow = [\"127.0.0.1\"]\n{extra}\n"));
    cluster.spawn(0);
    cluster.wait_until_healthy();
    cluster
}

/// Starts a server that always sends this response. Returns its address and the requests that it receives.
fn server(response: &'static str) -> (String, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("no port");
    let address = listener.local_addr().expect("no address").to_string();
    let (sender, requests) = mpsc::channel();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            if sender.send(serve_request(stream, response)).is_err() {
                return;
            }
        }
    });
    (address, requests)
}

/// Reads a request with a known content length, and sends the response.
fn serve_request(mut stream: impl Read + Write, response: &str) -> String {
    let mut request = Vec::new();
    let mut buffer = [0; 1_024];
    while !is_complete(&request) {
        match stream.read(&mut buffer) {
            Ok(count @ 1..) => request.extend_from_slice(&buffer[..count]),
            Ok(0) | Err(_) => break,
        }
    }
    stream.write_all(response.as_bytes()).ok();
    stream.flush().ok();
    String::from_utf8_lossy(&request).into_owned()
}

fn is_complete(request: &[u8]) -> bool {
    let text = String::from_utf8_lossy(request);
    let Some((head, body)) = text.split_once("\r\n\r\n") else { return false };
    let length =
        header(head, "content-length").map_or(0, |length| length.parse().expect("invalid number"));
    body.len() >= length
}

fn header<'a>(request: &'a str, name: &str) -> Option<&'a str> {
    let lines = request.lines().filter_map(|line| line.split_once(": "));
    lines.into_iter().find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value)
}

fn submit(cluster: &Cluster, parameters: &Value, extra: &Value) -> String {
    let mut body = json!({"action": "webhook", "parameters": parameters});
    for (key, value) in extra.as_object().into_iter().flatten() {
        body[key] = value.clone();
    }
    cluster.submit(0, &body.to_string())
}

fn output(cluster: &Cluster, id: &str) -> String {
    cluster.get(0, &format!("/api/v0/jobs/{id}/logs")).expect("request failed").body
}

const OK: &str = "HTTP/1.1 200 OK\r\nContent-Length: 8\r\n\r\none\ntwo\n";

#[test]
fn payload_is_signed_and_the_response_becomes_output() {
    let secret = tempfile::NamedTempFile::new().expect("I/O error");
    fs::write(secret.path(), "0123456789abcdef\n").expect("no secret");
    let files = format!("secret_files = {{ main = \"{}\" }}", secret.path().display());
    let cluster = cluster(&files);
    let (address, requests) = server(OK);
    let parameters = json!({"url": format!("http://{address}/hook?x=1"), "payload": r#"{"a":1}"#,
                            "headers": "X-Team: build", "secret": "main"});
    let id = submit(&cluster, &parameters, &json!({}));
    cluster.wait_for_status(0, &id, "done");
    let request = requests.recv_timeout(TIMEOUT).expect("no request");
    assert!(request.starts_with("POST /hook?x=1 HTTP/1.1\r\n"), "{request}");
    assert!(request.ends_with("\r\n\r\n{\"a\":1}"), "{request}");
    assert_eq!(header(&request, "host"), Some(address.as_str()));
    assert_eq!(header(&request, "x-team"), Some("build"));
    assert_eq!(header(&request, "stint-job-id"), Some(id.as_str()));
    assert_eq!(header(&request, "idempotency-key"), Some(id.as_str()));
    let scheduled_at = cluster.job(0, &id)["scheduledAt"].to_string();
    assert_eq!(header(&request, "stint-scheduled-date"), Some(&scheduled_at[1..11]));
    let signature = header(&request, "stint-signature").expect("no signature");
    assert!(signature.starts_with("t=") && signature.len() > 70, "{signature}");
    let lines = output(&cluster, &id);
    assert!(
        lines.contains("200 OK") && lines.contains("\"one\"") && lines.contains("\"two\""),
        "{lines}"
    );
    assert!(!lines.contains("x=1"), "the query string may be a secret: {lines}");
    assert!(!cluster.log(0).contains("0123456789abcdef"));

    let (address, _requests) = server("HTTP/1.1 401 No\r\n\r\nexpected key 0123456789abcdef");
    let parameters = json!({"url": format!("http://{address}/"), "secret": "main"});
    let id = submit(&cluster, &parameters, &json!({}));
    cluster.wait_for_status(0, &id, "error");
    let lines = output(&cluster, &id);
    assert!(lines.contains("expected key ***"), "{lines}");
}

#[cfg(all_tests)]
#[test]
fn redirect_is_a_failure_and_retries_keep_their_key() {
    let cluster = cluster("");
    cluster.wait_for_newest_level();
    let (redirect_target, redirected) = server(OK);
    let redirect = format!(
        "HTTP/1.1 302 Found\r\nLocation: http://{redirect_target}/\r\nContent-Length: 0\r\n\r\n"
    );
    let (address, requests) = server(Box::leak(redirect.into_boxed_str()));
    let parameters = json!({"url": format!("http://{address}/")});
    let id = submit(&cluster, &parameters, &json!({"retries": 1}));
    let job = cluster.wait_for_status(0, &id, "error");
    assert_eq!(job["attempts"][0]["exitCode"], 1, "{job}");
    let first = requests.recv_timeout(TIMEOUT).expect("no request");
    let retry = job["retriedByID"].as_str().expect("no retry");
    assert_ne!(
        cluster.job(0, retry)["scheduledAt"],
        job["lastUpdated"],
        "the retry has no backoff"
    );
    let second = requests.recv_timeout(TIMEOUT).expect("no retry");
    assert_eq!(header(&second, "stint-job-id"), Some(retry));
    for request in [&first, &second] {
        assert_eq!(header(request, "idempotency-key"), Some(id.as_str()), "{request}");
        assert_eq!(header(request, "content-length"), Some("0"), "{request}");
    }
    assert_eq!(header(&second, "stint-attempt"), Some("2"));
    assert!(output(&cluster, &id).contains("302 Found"));
    assert!(redirected.try_recv().is_err(), "the redirect was followed");
}

#[cfg(all_tests)]
#[test]
fn retry_after_is_respected() {
    let cluster = cluster("");
    let busy = "HTTP/1.1 503 Service Unavailable\r\nRetry-After: 1200\r\nContent-Length: 0\r\n\r\n";
    let dated = "HTTP/1.1 429 Too Many Requests\r\nDate: Fri, 31 Dec 1999 23:00:00 GMT\r\n\
                 Retry-After: Fri, 31 Dec 1999 23:30:00 GMT\r\nContent-Length: 0\r\n\r\n";
    for (response, seconds) in [(busy, 1_200), (dated, 1_800)] {
        let (address, requests) = server(response);
        let parameters = json!({"url": format!("http://{address}/")});
        let id = submit(&cluster, &parameters, &json!({"retries": 1}));
        let failed = cluster.wait_for_status(0, &id, "error");
        requests.recv_timeout(TIMEOUT).expect("no request");
        let message = output(&cluster, &id);
        assert!(
            message.contains(&format!("the server asks to wait {seconds} s before a retry")),
            "{message}"
        );
        let retry = failed["retriedByID"].as_str().unwrap_or_else(|| panic!("{failed}"));
        let retry = cluster.job(0, retry);
        let wait = unix_ms(text(&retry["scheduledAt"])) - unix_ms(text(&failed["lastUpdated"]));
        assert_eq!(wait, seconds * 1_000, "{retry}");
        assert!(requests.try_recv().is_err(), "the request was retried too early");
    }
}

#[cfg(all_tests)]
#[test]
fn private_addresses_are_blocked_unless_allowed() {
    let cluster = cluster("");
    let (address, requests) = server(OK);
    let port = address.rsplit_once(':').expect("no port").1;
    // Use only loopback addresses, in case the guard fails. Its unit tests cover other networks.
    for (host, problem) in [
        ("127.0.0.2", "the internal address 127.0.0.2;"),
        ("[::1]", "the internal address ::1;"),
        ("[::ffff:127.0.0.2]", "the internal address"),
        ("0.0.0.0", "the internal address 0.0.0.0;"),
        ("0x7f000002", "the internal address"),
    ] {
        let parameters = json!({"url": format!("http://{host}:{port}/")});
        let id = submit(&cluster, &parameters, &json!({}));
        cluster.wait_for_status(0, &id, "error");
        let message = output(&cluster, &id);
        // If this machine's resolver rejects the hex form, the request fails too.
        assert!(
            message.contains(problem) || (host.starts_with("0x") && message.contains(host)),
            "{message}"
        );
    }
    assert!(requests.try_recv().is_err());
}

#[cfg(all_tests)]
#[test]
fn timeout_deadline_and_cancel_end_a_request() {
    let cluster = cluster("");
    // A server that accepts connections and never responds.
    let silent = TcpListener::bind("127.0.0.1:0").expect("no port");
    let url = format!("http://{}/", silent.local_addr().expect("no address"));
    let timed_out = submit(&cluster, &json!({"url": url, "timeout": "100ms"}), &json!({}));
    cluster.wait_for_status(0, &timed_out, "error");
    assert!(output(&cluster, &timed_out).contains("no complete response within 100ms"));
    let past_deadline =
        submit(&cluster, &json!({"url": url, "timeout": "10m"}), &json!({"deadline": "100ms"}));
    let job = cluster.wait_for_status(0, &past_deadline, "error");
    assert_eq!(job["attempts"][0]["end"], "deadline", "{job}");
    let canceled = submit(&cluster, &json!({"url": url, "timeout": "10m"}), &json!({}));
    cluster.wait_for_status(0, &canceled, "running");
    cluster.post(0, &format!("/api/v0/jobs/{canceled}/cancel"), "").expect("request failed");
    cluster.wait_for_status(0, &canceled, "cancel");
}

/// Starts a TLS server with a certificate for `host` from this authority.
fn tls_server(authority: &Authority, host: &str, base: &Path) -> String {
    authority.sign(host, base);
    let read = |ending: &str| fs::read(format!("{}{ending}", base.display())).expect("I/O error");
    let chain = CertificateDer::pem_slice_iter(&read(".pem")).collect::<Result<Vec<_>, _>>();
    let key = PrivateKeyDer::from_pem_slice(&read(".key")).expect("invalid key");
    let provider = stint_tls::crypto_provider();
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("no TLS versions")
        .with_no_client_auth()
        .with_single_cert(chain.expect("no certificate"), key)
        .expect("invalid key");
    let config = Arc::new(config);
    let listener = TcpListener::bind("127.0.0.1:0").expect("no port");
    let address = listener.local_addr().expect("no address").to_string();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            stream.set_read_timeout(Some(Duration::from_secs(10))).expect("setsockopt failed");
            let connection = ServerConnection::new(Arc::clone(&config)).expect("connection failed");
            let stream: StreamOwned<ServerConnection, TcpStream> =
                StreamOwned::new(connection, stream);
            serve_request(stream, OK);
        }
    });
    address
}

#[cfg(all_tests)]
#[test]
fn certificates_are_checked() {
    let dir = tempfile::tempdir().expect("I/O error");
    let trusted = Authority::new(dir.path());
    let cluster = cluster(&format!("ca = \"{}\"", trusted.certificate.display()));
    let good = tls_server(&trusted, "127.0.0.1", &dir.path().join("good"));
    let id = submit(&cluster, &json!({"url": format!("https://{good}/")}), &json!({}));
    cluster.wait_for_status(0, &id, "done");
    let other = Authority::new(dir.path());
    let untrusted = tls_server(&other, "127.0.0.1", &dir.path().join("stranger"));
    let misnamed = tls_server(&trusted, "127.0.0.9", &dir.path().join("misnamed"));
    for address in [untrusted, misnamed] {
        let id = submit(&cluster, &json!({"url": format!("https://{address}/")}), &json!({}));
        cluster.wait_for_status(0, &id, "error");
        assert!(
            output(&cluster, &id).contains("TLS handshake failed"),
            "{}",
            output(&cluster, &id)
        );
    }
}
