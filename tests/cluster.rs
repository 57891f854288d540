//! Cluster basics: bootstrap, forwarding, restart, leadership transfer, configuration, both protocols and
//! TLS.

mod configuration;
mod founding;
mod protocols;
mod restart;
mod tls;
