//! Replicas as one cluster: bootstrap, forwarding, restart, hand-over, configuration, both protocols.

mod configuration;
mod founding;
mod protocols;
mod restart;
mod tls;
