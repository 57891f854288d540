//! The text form of a cluster's addresses.

use std::net::SocketAddr;

/// Returns whether a host and port refer to this machine's loopback interface.
pub fn is_loopback(address: &str) -> bool {
    address.starts_with("localhost:")
        || address.parse::<SocketAddr>().is_ok_and(|address| address.ip().is_loopback())
}
