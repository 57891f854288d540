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
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::crypto::aws_lc_rs::kx_group::{SECP256R1, SECP384R1, X25519, X25519MLKEM768};
use tokio::net::TcpStream;
use tokio_util::either::Either;

pub use accept::Refused;
pub use error::Error;
pub use expiry::{Notice, Urgency};
pub use explain::describe_unsupported_algorithm;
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
pub use server::{READY_NAME, Server};
pub use shared_secret::SharedSecret;
pub use trust::Trust;
pub use trusted::Encrypted;
pub use unverified::connect_unverified;

/// A plaintext or TLS connection.
pub type Stream = Either<TcpStream, Encrypted>;

/// Returns the cryptography of all TLS connections.
pub fn crypto_provider() -> Arc<CryptoProvider> {
    // A client sends key shares for the first two. With the default order, in which P-384 precedes X25519, a server
    // without ML-KEM may ask for another share, which costs a round trip.
    let kx_groups = vec![X25519MLKEM768, X25519, SECP256R1, SECP384R1];
    Arc::new(CryptoProvider { kx_groups, ..default_provider() })
}
