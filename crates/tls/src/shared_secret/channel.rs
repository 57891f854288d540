//! An encrypted connection between two hosts that have only a shared secret.
//!
//! The TLS handshake verifies no certificate. Both sides then prove the secret over keying material of this session
//! (RFC 5705), which differs on the two sides of a relay. The caller goes first, so a port scan collects no proof.

use std::io;
use std::sync::{Arc, LazyLock};

use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::version::TLS13;
use rustls::{ConnectionCommon, ProtocolVersion, ServerConfig};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;

use super::SharedSecret;
use crate::listener::Carrier;
use crate::unverified::connect_unverified;

const CALLER: &str = "channel caller";
const LISTENER: &str = "channel listener";

impl SharedSecret {
    /// Authenticates an outbound connection. Fails with `PermissionDenied` if the other side has another secret.
    pub async fn connect(&self, stream: TcpStream) -> io::Result<Box<dyn Carrier>> {
        let mut stream = connect_unverified(stream).await?;
        let session = session_of(stream.get_ref().1)?;
        send_proof(&mut stream, &self.prove(CALLER, &session)).await?;
        if !self.verify(LISTENER, &session, &receive_proof(&mut stream).await?) {
            return Err(mismatch());
        }
        Ok(Box::new(stream))
    }

    /// Authenticates an inbound connection, like [`Self::connect`].
    pub async fn accept(&self, stream: TcpStream) -> io::Result<Box<dyn Carrier>> {
        let mut stream = acceptor()?.accept(stream).await?;
        let session = session_of(stream.get_ref().1)?;
        if !self.verify(CALLER, &session, &receive_proof(&mut stream).await?) {
            send_proof(&mut stream, &[]).await?;
            return Err(mismatch());
        }
        send_proof(&mut stream, &self.prove(LISTENER, &session)).await?;
        Ok(Box::new(stream))
    }
}

fn session_of<Side>(connection: &ConnectionCommon<Side>) -> io::Result<[u8; 32]> {
    // With older versions, a relay can give two sessions the same keys.
    if connection.protocol_version() != Some(ProtocolVersion::TLSv1_3) {
        return Err(io::Error::other("it does not use TLS 1.3"));
    }
    connection.export_keying_material([0; 32], b"EXPORTER-stint", None).map_err(io::Error::other)
}

async fn send_proof(stream: &mut dyn Carrier, proof: &[u8]) -> io::Result<()> {
    stream.write_u8(u8::try_from(proof.len()).map_err(io::Error::other)?).await?;
    stream.write_all(proof).await?;
    stream.flush().await
}

async fn receive_proof(stream: &mut dyn Carrier) -> io::Result<Vec<u8>> {
    let mut proof = vec![0; stream.read_u8().await?.into()];
    stream.read_exact(&mut proof).await?;
    Ok(proof)
}

fn mismatch() -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, "it has another secret")
}

fn acceptor() -> io::Result<TlsAcceptor> {
    static CONFIG: LazyLock<Result<Arc<ServerConfig>, String>> =
        LazyLock::new(|| self_signed().map(Arc::new).map_err(|error| error.to_string()));
    CONFIG.clone().map(TlsAcceptor::from).map_err(io::Error::other)
}

fn self_signed() -> Result<ServerConfig, Box<dyn std::error::Error>> {
    let key = rcgen::KeyPair::generate()?;
    let chain = vec![rcgen::CertificateParams::default().self_signed(&key)?.der().clone()];
    let mut config = ServerConfig::builder_with_provider(crate::crypto_provider())
        .with_protocol_versions(&[&TLS13])?
        .with_no_client_auth()
        .with_single_cert(chain, PrivatePkcs8KeyDer::from(key.serialize_der()).into())?;
    config.send_tls13_tickets = 0;
    Ok(config)
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    fn secret(letter: &str) -> SharedSecret {
        SharedSecret::parse(&letter.repeat(32)).unwrap()
    }

    async fn pair() -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let outbound = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        (outbound, listener.accept().await.unwrap().0)
    }

    #[tokio::test]
    async fn only_the_same_secret_connects() {
        let own = secret("a");
        for (other, is_accepted) in [(secret("a"), true), (secret("b"), false)] {
            let (outbound, inbound) = pair().await;
            let (called, accepted) = tokio::join!(own.connect(outbound), other.accept(inbound));
            assert_eq!([called.is_ok(), accepted.is_ok()], [is_accepted; 2]);
        }
    }

    #[tokio::test]
    async fn a_proxy_that_ends_tls_is_rejected() {
        let own = secret("a");
        let (outbound, front) = pair().await;
        let (back, inbound) = pair().await;
        let proxy = async {
            let mut front = acceptor().unwrap().accept(front).await.unwrap();
            let mut back = connect_unverified(back).await.unwrap();
            send_proof(&mut back, &receive_proof(&mut front).await.unwrap()).await.unwrap();
            send_proof(&mut front, &receive_proof(&mut back).await.unwrap()).await.unwrap();
        };
        let (called, accepted, ()) =
            tokio::join!(own.connect(outbound), own.accept(inbound), proxy);
        for outcome in [called, accepted] {
            assert_eq!(outcome.err().unwrap().kind(), io::ErrorKind::PermissionDenied);
        }
    }
}
