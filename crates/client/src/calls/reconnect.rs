//! Opens a server stream, and moves on to the next replica when it fails.

use tokio::time::{Instant, timeout};
use tonic::{Response, Status};

use crate::client::Client;
use crate::error::Error;
use crate::limits;
use crate::transport::bearer::Authorized;
use crate::transport::retry::{AttemptError, Failover};

/// The failover state of a stream.
#[derive(Debug)]
pub(super) struct Reconnect {
    pub(super) client: Client,
    pub(super) failover: Failover,
    /// When the current stream was opened.
    opened_at: Option<Instant>,
    /// Whether the current stream has delivered anything new.
    pub(super) has_progressed: bool,
}

impl Reconnect {
    pub(super) fn new(client: &Client) -> Self {
        let (failover, client) = (client.failover(), client.clone());
        Self { client, failover, opened_at: None, has_progressed: false }
    }

    /// Opens the stream on the current replica.
    pub(super) async fn open<T, F>(
        &mut self,
        rpc: impl Fn(Authorized) -> F,
    ) -> Result<Box<T>, AttemptError>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        (self.opened_at, self.has_progressed) = (None, false);
        let channel =
            self.client.channel_with_heartbeats(self.failover.endpoint(self.client.endpoints()));
        let longest = self.failover.attempt_timeout(self.failover.idle_timeout());
        let response = timeout(longest, rpc(channel)).await;
        let response = response.map_err(|_| AttemptError::timeout(longest))?;
        let stream = response.map_err(|status| AttemptError::of(&status))?.into_inner();
        self.failover.record_response(self.client.endpoints());
        self.opened_at = Some(Instant::now());
        Ok(Box::new(stream))
    }

    /// Returns the next message, which may be an empty heartbeat, or `None` at the end of the stream.
    pub(super) async fn receive<T: Default + PartialEq>(
        &mut self,
        stream: &mut tonic::Streaming<T>,
    ) -> Result<Option<T>, AttemptError> {
        let longest = self.failover.idle_timeout();
        let message =
            timeout(longest, stream.message()).await.map_err(|_| AttemptError::timeout(longest))?;
        let message = message.map_err(|status| AttemptError::of(&status))?;
        if message.as_ref().is_some_and(|it| *it == T::default()) {
            self.failover.reset();
        }
        Ok(message)
    }

    /// Moves to the next replica. A refusal is returned instead.
    pub(super) async fn fail_over(&mut self, failure: AttemptError) -> Result<(), Error> {
        // Reset the deadline only if the stream worked for a while, so that one that always fails is not
        // retried forever.
        let opened_at = self.opened_at.take();
        if opened_at.is_some_and(|at| self.has_progressed || at.elapsed() > limits::BACKOFF_MAX) {
            self.failover.reset();
        }
        match failure {
            AttemptError::Refused(code, message) => {
                let endpoint = self.failover.endpoint(self.client.endpoints()).url.clone();
                Err(Error::Refused { code, message, endpoint, is_repetition: false })
            }
            AttemptError::NoEffect(reason) | AttemptError::Unknown(reason) => {
                self.failover.advance(self.client.endpoints(), reason).await
            }
        }
    }
}
