//! Tests of replica and client handshakes, with generated certificates.

#![allow(clippy::unwrap_used, reason = "test helpers should panic on any error")]

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::{Duration, SystemTime};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::version::TLS13;
use rustls::{ClientConfig, RootCertStore};
use stint_tls::{Error, Files, PeerFiles, PeerName, Peers, Refused, Server, Stream, Urgency};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsConnector;

const CLUSTER: [u8; 16] = [7; 16];
/// A counter that gives each CA a unique name.
static AUTHORITIES: AtomicU8 = AtomicU8::new(1);
const TIMEOUT: Duration = Duration::from_secs(20);

fn name(replica: u64) -> PeerName {
    PeerName { replica, cluster: CLUSTER }
}

/// A test CA, and the directory for the files that it issues.
struct Authority {
    dir: TempDir,
    issuer: CertifiedIssuer<'static, KeyPair>,
}

impl Authority {
    fn new() -> Self {
        let mut params = CertificateParams::default();
        let number = AUTHORITIES.fetch_add(1, Ordering::Relaxed);
        params.distinguished_name.push(DnType::CommonName, format!("authority {number}"));
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        let issuer = CertifiedIssuer::self_signed(params, key).unwrap();
        let dir = TempDir::new().unwrap();
        fs::write(dir.path().join("ca.pem"), issuer.pem()).unwrap();
        Self { dir, issuer }
    }

    fn path(&self, file: &str) -> PathBuf {
        self.dir.path().join(file)
    }

    /// Issues a certificate for these names, in files named after `stem`.
    fn sign(&self, stem: &str, names: &[&str]) -> Files {
        let names: Vec<String> = names.iter().map(|&name| name.to_owned()).collect();
        let key = KeyPair::generate().unwrap();
        let signed = CertificateParams::new(names).unwrap().signed_by(&key, &self.issuer).unwrap();
        let files = Files {
            certificate: self.path(&format!("{stem}.pem")),
            key: self.path(&format!("{stem}.key")),
        };
        fs::write(&files.certificate, signed.pem()).unwrap();
        write_key(&files.key, &key);
        files
    }

    /// Overwrites `files` with a certificate that expires at `end`.
    fn sign_until(&self, files: &Files, name: &str, end: SystemTime) {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(vec![name.to_owned()]).unwrap();
        params.not_after = end.into();
        let signed = params.signed_by(&key, &self.issuer).unwrap();
        fs::write(&files.certificate, signed.pem()).unwrap();
        write_key(&files.key, &key);
    }

    fn peer_files(&self, names: &[&str]) -> PeerFiles {
        PeerFiles { own: self.sign(names.first().unwrap(), names), ca: self.path("ca.pem") }
    }

    fn peers(&self, replica: u64) -> Peers {
        Peers::load(name(replica), self.peer_files(&[&name(replica).to_string()])).unwrap()
    }
}

/// Returns both ends of a TCP connection.
async fn pair() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (one, other) = tokio::join!(TcpStream::connect(address), listener.accept());
    (one.unwrap(), other.unwrap().0)
}

/// Connects `dialing` to `listening`, expecting replica `to`. Returns the listener's result, and the dialer's
/// result after reading a greeting.
async fn handshake(
    dialing: &Peers,
    to: u64,
    listening: &Peers,
) -> (Result<PeerName, String>, Result<(), String>) {
    let (out, into) = pair().await;
    let listen = async {
        let accepted = listening.accept(into, TIMEOUT).await;
        let (mut stream, name) = accepted.map_err(|error| error.to_string())?;
        stream.write_all(b"hello").await.map_err(|error| error.to_string())?;
        Ok(name)
    };
    let dial = async {
        let mut stream = dialing.connect(out, to).await?;
        stream.read_exact(&mut [0; 5]).await?;
        std::io::Result::Ok(())
    };
    let (listened, dialed) = tokio::join!(listen, dial);
    (listened, dialed.map_err(|error| error.to_string()))
}

#[tokio::test]
async fn replicas_of_one_ca_authenticate_each_other() {
    let authority = Authority::new();
    let (one, two) = (authority.peers(1), authority.peers(2));
    assert_eq!(handshake(&one, 2, &two).await, (Ok(name(1)), Ok(())));
    assert_eq!(handshake(&two, 1, &one).await, (Ok(name(2)), Ok(())));
}

#[tokio::test]
async fn a_replica_of_another_ca_is_rejected() {
    let (one, two) = (Authority::new().peers(1), Authority::new().peers(2));
    let (listened, dialed) = handshake(&one, 2, &two).await;
    let dialed = dialed.unwrap_err();
    assert!(dialed.contains("not signed by a trusted CA"), "{dialed}");
    assert!(listened.unwrap_err().contains("does not trust the CA"));

    // This replica trusts the cluster's CA, but is not signed by it.
    let ours = Authority::new();
    let foreign = Authority::new();
    let own = foreign.sign("own", &[&name(1).to_string()]);
    let mixed = foreign.path("mixed.pem");
    let both = [foreign.path("ca.pem"), ours.path("ca.pem")].map(|ca| fs::read(ca).unwrap());
    fs::write(&mixed, both.concat()).unwrap();
    let one = Peers::load(name(1), PeerFiles { own, ca: mixed }).unwrap();
    let (listened, dialed) = handshake(&one, 2, &ours.peers(2)).await;
    assert!(listened.unwrap_err().contains("not signed by a trusted CA"));
    assert!(dialed.unwrap_err().contains("alert"));
}

#[tokio::test]
async fn dialing_the_wrong_replica_fails() {
    let authority = Authority::new();
    let (listened, dialed) = handshake(&authority.peers(1), 3, &authority.peers(2)).await;
    let dialed = dialed.unwrap_err();
    assert!(dialed.contains(&name(2).to_string()), "{dialed}");
    assert!(dialed.contains(&name(3).to_string()), "{dialed}");
    assert!(listened.unwrap_err().contains("its log says why"));
    let (_, dialed) = handshake(&authority.peers(1), 2, &authority.peers(1)).await;
    assert!(dialed.unwrap_err().contains("this replica itself"), "a wrong address was not noticed");
}

/// A copied replica needs this to detect the original.
#[tokio::test]
async fn a_replica_can_dial_its_own_name() {
    let authority = Authority::new();
    let (listened, dialed) = handshake(&authority.peers(1), 1, &authority.peers(1)).await;
    assert!(listened.is_ok() && dialed.is_ok(), "{listened:?} {dialed:?}");
}

#[tokio::test]
async fn another_cluster_of_the_same_ca_is_rejected() {
    let authority = Authority::new();
    let theirs = PeerName { replica: 1, cluster: [8; 16] };
    let files = authority.peer_files(&[&theirs.to_string()]);
    let (listened, dialed) =
        handshake(&Peers::load(theirs, files).unwrap(), 2, &authority.peers(2)).await;
    assert!(listened.is_err() && dialed.is_err(), "{listened:?} {dialed:?}");
}

/// Connects with a certificate for `names` and a standard verifier. Returns the listener's rejection.
async fn rejection_for(authority: &Authority, names: &[&str], listening: &Peers) -> String {
    let files = authority.sign("shown", names);
    let ca = CertificateDer::from_pem_file(authority.path("ca.pem")).unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(ca).unwrap();
    let chain = vec![CertificateDer::from_pem_file(&files.certificate).unwrap()];
    let key = PrivateKeyDer::from_pem_file(&files.key).unwrap();
    let config = ClientConfig::builder_with_provider(stint_tls::crypto_provider())
        .with_protocol_versions(&[&TLS13])
        .unwrap()
        .with_root_certificates(roots)
        .with_client_auth_cert(chain, key)
        .unwrap();
    let (out, into) = pair().await;
    let server_name = ServerName::try_from(name(2).to_string()).unwrap();
    let connector = TlsConnector::from(Arc::new(config));
    let dial = async {
        let mut stream = connector.connect(server_name, out).await.unwrap();
        drop(stream.read_exact(&mut [0; 1]).await);
    };
    let accept = async { listening.accept(into, TIMEOUT).await.map(|(_, name)| name) };
    let (accepted, ()) = tokio::join!(accept, dial);
    accepted.unwrap_err().to_string()
}

#[tokio::test]
async fn a_client_without_a_valid_replica_name_is_rejected() {
    let authority = Authority::new();
    let two = authority.peers(2);
    let elsewhere = PeerName { replica: 1, cluster: [8; 16] }.to_string();
    let one = name(1).to_string();
    for (names, reason) in [
        (vec![elsewhere.as_str()], "of another cluster"),
        (vec!["db.example.com"], "does not identify a replica"),
        (vec![&one, &elsewhere], "does not identify a replica"),
    ] {
        let message = rejection_for(&authority, &names, &two).await;
        assert!(message.contains(reason), "{names:?}: {message}");
    }
}

#[test]
fn an_unusable_own_certificate_fails_at_load() {
    let authority = Authority::new();
    let (own, other) = (name(1).to_string(), name(2).to_string());
    let wildcard = own.replacen("000000000001", "*", 1);
    for (names, expected) in [
        (vec![other.as_str()], "the certificate belongs to 000000000002"),
        (vec![wildcard.as_str()], "no replica name"),
        (vec!["example.org"], "example.org"),
        (vec![own.as_str(), other.as_str()], "two replicas"),
    ] {
        let error = Peers::load(name(1), authority.peer_files(&names)).unwrap_err();
        assert!(matches!(error, Error::Unusable { .. }), "{error:?}");
        assert!(error.to_string().contains(expected), "{names:?}: {error}");
    }
    let mut files = authority.peer_files(&[&own]);
    files.ca = Authority::new().sign("ca", &["x"]).certificate;
    let error = Peers::load(name(1), files.clone()).unwrap_err().to_string();
    assert!(error.contains("cannot be read"), "the directory is gone: {error}");
    let foreign = Authority::new();
    files.ca = foreign.path("ca.pem");
    let error = Peers::load(name(1), files).unwrap_err().to_string();
    assert!(error.contains("would not accept it under peer_ca"), "{error}");
}

fn server(files: &Files) -> Result<Server, String> {
    Server::load(files.clone()).map_err(|error| error.to_string())
}

#[test]
fn errors_name_the_invalid_file() {
    let authority = Authority::new();
    let good = authority.sign("good", &["localhost"]);
    let other = authority.sign("other", &["localhost"]);
    let swapped = Files { certificate: good.key.clone(), key: good.certificate.clone() };
    assert!(server(&swapped).unwrap_err().contains("no certificate"));
    let keyless = Files { key: good.certificate.clone(), ..good.clone() };
    assert!(server(&keyless).unwrap_err().contains("no private key"));
    let foreign = Files { key: other.key, ..good.clone() };
    assert!(server(&foreign).unwrap_err().contains("does not match"));
    let gone = Files { key: PathBuf::from("/nonexistent"), ..good.clone() };
    assert!(server(&gone).unwrap_err().starts_with("/nonexistent: cannot be read"));
    fs::write(authority.path("large"), vec![b'x'; 1024 * 1024 + 1]).unwrap();
    let large = Files { key: authority.path("large"), ..good };
    assert!(server(&large).unwrap_err().contains("more than 1048576 bytes"));
}

#[tokio::test]
async fn reload_uses_valid_files_and_ignores_broken_ones() {
    let authority = Authority::new();
    let two = authority.peers(2);
    let files = authority.peer_files(&[&name(1).to_string()]);
    let one = Peers::load(name(1), files.clone()).unwrap();
    let replace = |text: &str| fs::write(&files.own.certificate, text).unwrap();

    replace("-----BEGIN CERTIFICATE-----\nbroken");
    one.reload(false);
    assert_eq!(handshake(&two, 1, &one).await, (Ok(name(2)), Ok(())), "the old one stays in use");

    // Switch to a new CA and certificate. Peers of the old CA are then rejected.
    let next = Authority::new();
    let fresh = next.sign("fresh", &[&name(1).to_string()]);
    for (from, to) in [
        (&fresh.certificate, &files.own.certificate),
        (&fresh.key, &files.own.key),
        (&next.path("ca.pem"), &files.ca),
    ] {
        fs::copy(from, to).unwrap();
    }
    one.reload(false);
    assert!(handshake(&two, 1, &one).await.1.is_err());
    assert_eq!(handshake(&next.peers(2), 1, &one).await, (Ok(name(2)), Ok(())));
}

#[tokio::test]
async fn only_a_ca_change_closes_connections() {
    let authority = Authority::new();
    let files = authority.peer_files(&[&name(1).to_string()]);
    let (one, two) = (Peers::load(name(1), files.clone()).unwrap(), authority.peers(2));
    let (out, into) = pair().await;
    let (listening, dialing) = tokio::join!(one.accept(into, TIMEOUT), two.connect(out, 1));
    let ((mut inner, _), mut outer) = (listening.unwrap(), dialing.unwrap());

    // Only the replica's own certificate changes, not the trusted CAs.
    let fresh = authority.sign("fresh", &[&name(1).to_string()]);
    fs::copy(&fresh.certificate, &files.own.certificate).unwrap();
    fs::copy(&fresh.key, &files.own.key).unwrap();
    one.reload(false);
    outer.write_all(b"x").await.unwrap();
    assert_eq!(inner.read_u8().await.unwrap(), b'x');

    let next = fs::read(Authority::new().path("ca.pem")).unwrap();
    let both = [fs::read(&files.ca).unwrap(), next].concat();
    // A pending read on an idle connection is woken too.
    let waiting = inner.read_u8();
    fs::write(&files.ca, both).unwrap();
    let (waited, ()) = tokio::join!(waiting, async { one.reload(false) });
    let error = waited.unwrap_err();
    assert_eq!(error.kind(), std::io::ErrorKind::ConnectionAborted, "{error}");
    assert!(inner.write_all(b"x").await.is_err());
    drop(inner);
    assert!(outer.read_u8().await.is_err(), "the other side sees the end");
    assert_eq!(handshake(&two, 1, &one).await, (Ok(name(2)), Ok(())), "reconnecting works");
}

#[test]
fn a_world_accessible_key_is_rejected() {
    use std::os::unix::fs::PermissionsExt as _;

    let authority = Authority::new();
    let files = authority.sign("own", &["localhost"]);
    for (mode, is_accepted) in [(0o600, true), (0o640, true), (0o644, false), (0o601, false)] {
        fs::set_permissions(&files.key, fs::Permissions::from_mode(mode)).unwrap();
        let loaded = server(&files);
        assert_eq!(loaded.is_ok(), is_accepted, "{mode:o}");
        if let Err(error) = loaded {
            assert!(
                error.contains(&format!("{mode:04o}")) && error.contains("chmod 600"),
                "{error}"
            );
        }
    }
}

#[test]
fn expiry_warnings_last_until_renewal() {
    let authority = Authority::new();
    let files = authority.peer_files(&[&name(1).to_string()]);
    let peers = Peers::load(name(1), files.clone()).unwrap();
    let now = SystemTime::now();
    assert_eq!(peers.notices(now), []);
    authority.sign_until(&files.own, &name(1).to_string(), now + Duration::from_hours(5 * 24));
    peers.reload(false);
    let notices = peers.notices(now);
    let [notice] = &notices[..] else { panic!("{notices:?}") };
    assert_eq!((notice.urgency, &notice.file), (Urgency::VerySoon, &files.own.certificate));
    assert!(notice.text.contains("expires in 4 days"), "{notice:?}");
    let later = now + Duration::from_hours(6 * 24);
    assert_eq!(peers.notices(later)[0].urgency, Urgency::Expired);
    authority.sign_until(&files.own, &name(1).to_string(), now + Duration::from_hours(60 * 24));
    peers.reload(false);
    assert_eq!(peers.notices(now), []);
}

/// Sends raw bytes to a server. Returns its response and its reason for rejecting the connection.
async fn send_plaintext(bytes: &[u8], timeout: Duration) -> (String, Refused) {
    let authority = Authority::new();
    let server = server(&authority.sign("own", &["localhost"])).unwrap();
    let (mut out, into) = pair().await;
    let accept = async { server.accept(into, timeout).await.map(|_: Stream| ()).unwrap_err() };
    let ask = async {
        out.write_all(bytes).await.unwrap();
        let mut answer = Vec::new();
        out.read_to_end(&mut answer).await.unwrap();
        String::from_utf8_lossy(&answer).into_owned()
    };
    let both = async { tokio::join!(ask, accept) };
    tokio::time::timeout(TIMEOUT, both).await.expect("the server closes the connection")
}

#[tokio::test]
async fn plaintext_gets_an_error_in_its_own_protocol() {
    let (message, reason) = send_plaintext(b"GET / HTTP/1.1\r\nHost: x\r\n\r\n", TIMEOUT).await;
    assert!(message.starts_with("HTTP/1.1 400 "), "{message}");
    assert!(message.contains("https://"), "{message}");
    assert!(matches!(reason, Refused::PlainText), "{reason}");
    let (message, _) = send_plaintext(b"POST / HTTP/1.1\r\nHost: x\r\n\r\n", TIMEOUT).await;
    assert!(message.starts_with("HTTP/1.1 400 "), "{message}");
    let (message, _) = send_plaintext(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", TIMEOUT).await;
    assert!(message.contains("this port speaks TLS"), "{message}");
    let (message, _) = send_plaintext(b"\0\0\0", TIMEOUT).await;
    assert_eq!(message, "");
}

#[tokio::test]
async fn a_stalled_handshake_times_out() {
    let short = Duration::from_millis(100);
    for beginning in [&b""[..], b"\x16\x03\x01\x02\x00\x01"] {
        let (message, reason) = send_plaintext(beginning, short).await;
        assert_eq!(message, "");
        assert!(matches!(reason, Refused::TimedOut(_)), "{reason}");
    }
}

/// Writes a key with mode 0600, since replicas reject keys that others can read.
fn write_key(file: &Path, key: &KeyPair) {
    use std::os::unix::fs::PermissionsExt as _;

    fs::write(file, key.serialize_pem()).expect("a file");
    fs::set_permissions(file, fs::Permissions::from_mode(0o600)).expect("a file");
}
