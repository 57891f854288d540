//! Tests of TLS connections over real sockets.

mod handshakes;
mod managed;
