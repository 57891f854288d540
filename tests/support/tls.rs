//! A minimal TLS client that exposes the handshake and the raw response.

use std::io::{Read, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};

use super::http::Response;

/// A client connection.
pub(crate) type Client = StreamOwned<ClientConnection, TcpStream>;

/// Read timeout.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Connects to a server and verifies its `name` against `ca`. If `client_cert` is set, presents the client
/// certificate `own.pem` with the key `own.key`.
pub(crate) fn connect(
    address: &str,
    name: &str,
    ca: &Path,
    client_cert: Option<&Path>,
) -> Result<Client, String> {
    let stream = TcpStream::connect(address).map_err(|error| error.to_string())?;
    stream.set_read_timeout(Some(TIMEOUT)).expect("setsockopt failed");
    stream.set_nodelay(true).expect("setsockopt failed");
    handshake(stream, name, ca, client_cert)
}

/// Performs the handshake on an existing connection.
fn handshake(
    mut stream: TcpStream,
    name: &str,
    ca: &Path,
    client_cert: Option<&Path>,
) -> Result<Client, String> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates(ca) {
        roots.add(certificate).map_err(|error| error.to_string())?;
    }
    let config = ClientConfig::builder_with_provider(stint_tls::crypto_provider())
        .with_safe_default_protocol_versions()
        .expect("no TLS versions")
        .with_root_certificates(roots);
    let config = match client_cert {
        Some(stem) => {
            let key =
                PrivateKeyDer::from_pem_file(stem.with_extension("key")).expect("invalid key");
            let chain = certificates(&stem.with_extension("pem"));
            config.with_client_auth_cert(chain, key).map_err(|error| error.to_string())?
        }
        None => config.with_no_client_auth(),
    };
    let name = ServerName::try_from(name.to_owned()).map_err(|error| error.to_string())?;
    let mut connection =
        ClientConnection::new(Arc::new(config), name).map_err(|error| error.to_string())?;
    while connection.is_handshaking() {
        connection.complete_io(&mut stream).map_err(|error| error.to_string())?;
    }
    Ok(StreamOwned::new(connection, stream))
}

/// Reads the certificates in a PEM file.
pub(crate) fn certificates(file: &Path) -> Vec<CertificateDer<'static>> {
    let read = CertificateDer::pem_file_iter(file).expect("no certificate");
    read.collect::<Result<_, _>>().expect("no certificate")
}

/// Returns the certificate that the server at `address` presents.
pub(crate) fn server_certificate(
    address: &str,
    ca: &Path,
) -> Result<CertificateDer<'static>, String> {
    let client = connect(address, host(address), ca, None)?;
    let presented = client.conn.peer_certificates().and_then(<[_]>::first);
    presented.cloned().ok_or_else(|| "no certificate".to_owned())
}

/// Sends an HTTPS request with an optional `Authorization` header.
pub(crate) fn request(
    address: &str,
    ca: &Path,
    method: &str,
    path: &str,
    authorization: Option<&str>,
    body: Option<&str>,
) -> Result<Response, String> {
    let authorization = authorization.map_or_default(|value| format!("Authorization: {value}\r\n"));
    let client = connect(address, host(address), ca, None)?;
    exchange(client, address, method, path, &authorization, body.unwrap_or_default())
}

/// Sends an HTTPS request with a custom timeout and extra header lines.
pub(crate) fn request_with_timeout(
    timeout: Duration,
    address: &str,
    ca: &Path,
    method: &str,
    path: &str,
    header: &str,
    body: &str,
) -> Result<Response, String> {
    let socket_address = address.parse().expect("no address");
    let stream =
        TcpStream::connect_timeout(&socket_address, timeout).map_err(|error| error.to_string())?;
    stream.set_read_timeout(Some(timeout)).expect("setsockopt failed");
    stream.set_write_timeout(Some(timeout)).expect("setsockopt failed");
    exchange(handshake(stream, host(address), ca, None)?, address, method, path, header, body)
}

fn exchange(
    mut client: Client,
    address: &str,
    method: &str,
    path: &str,
    header: &str,
    body: &str,
) -> Result<Response, String> {
    let length = body.len();
    let request = format!(
        "{method} {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n{header}\
         Content-Type: application/json\r\nContent-Length: {length}\r\n\r\n{body}"
    );
    client.write_all(request.as_bytes()).map_err(|error| error.to_string())?;
    let mut text = String::new();
    client.read_to_string(&mut text).map_err(|error| format!("{error}, after {text:?}"))?;
    Response::parse(&text).ok_or(text)
}

fn host(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}
