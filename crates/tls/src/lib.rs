//! TLS for all connections: certificates, peer authentication and certificate reloading.
//!
//! This is a separate crate because the peer service, the gateway and their tests share this code. It knows
//! nothing about application protocols. [`Server`] accepts clients and workers, and [`Peers`] provides mutual
//! TLS between replicas. Both reload their files at runtime. Start at [`Peers`]; `name.rs` defines the names
//! in replica certificates. With [`Managed`], a replica signs its certificates itself.
#![deny(missing_docs)]

mod accept;
mod error;
mod expiry;
mod explain;
mod files;
mod keyring;
mod limits;
mod listener;
mod name;
mod outgoing;
mod peers;
mod plain_text;
mod reloadable;
mod server;
mod shared_secret;
mod trust;
mod trusted;
mod unverified;

use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use tokio::net::TcpStream;
use tokio_util::either::Either;

pub use accept::Refused;
pub use error::Error;
pub use expiry::{Notice, Urgency};
pub use files::{Files, PeerFiles, replace_file};
pub use keyring::fingerprint::Fingerprint;
pub use keyring::{KEYRING_FILE, Keyring, Rotation};
pub use listener::{BoundListener, Carrier, Listener, Network, Socket, bind};
pub use name::PeerName;
pub use outgoing::{ClientStream, Outgoing};
pub use peers::Peers;
pub use peers::announcement::KeyringMismatch;
pub use peers::applicant::Applicant;
pub use peers::managed::{CA_FILE, Managed, ManagedConfig};
pub use server::Server;
pub use shared_secret::SharedSecret;
pub use trust::Trust;
pub use trusted::Encrypted;
pub use unverified::connect_unverified;

/// A plaintext or TLS connection.
pub type Stream = Either<TcpStream, Encrypted>;

/// Returns the cryptography of all TLS connections.
#[expect(
    deprecated,
    reason = "ring has no post-quantum key exchange, but stored secrets and certificates use it too"
)]
pub fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}
