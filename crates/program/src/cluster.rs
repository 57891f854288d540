//! The text forms of a cluster's ID and addresses.

use std::net::SocketAddr;

/// Formats a cluster ID.
pub fn hex(id: [u8; 16]) -> String {
    format!("{:032x}", u128::from_be_bytes(id))
}

/// Returns whether a host and port refer to this machine's loopback interface.
pub fn is_loopback(address: &str) -> bool {
    address.starts_with("localhost:")
        || address.parse::<SocketAddr>().is_ok_and(|address| address.ip().is_loopback())
}
