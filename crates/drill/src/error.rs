//! The reasons why a drill cannot run.

/// A failure of the drill itself. A broken promise is a [`crate::Verdict`] instead.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A call to the cluster failed.
    #[error(transparent)]
    Client(#[from] stint_client::Error),
    /// The CA certificate is unusable.
    #[error(transparent)]
    Tls(#[from] stint_tls::Error),
    /// The port for the canaries' reports cannot be opened.
    #[error("cannot listen for the canaries; choose an address with --listen")]
    Listen(#[source] std::io::Error),
    /// The cluster does not work even without a fault.
    #[error("the drill cannot start: {0}")]
    NotReady(String),
}
