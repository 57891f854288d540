//! Wraps request bodies with a timeout and a limit on concurrent large bodies.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use thiserror::Error;
use tokio::time::Sleep;
use tonic::Status;

use crate::admission::{Quota, QuotaExceeded, QuotaPermit};
use crate::api::ApiError;
use crate::grpc;
use crate::limits;
use crate::serve::connection::InFlight;

/// A request body that fails if it does not arrive in time.
pub(crate) struct Inbound {
    incoming: Incoming,
    timeout: Duration,
    /// Created on the first wait, because most bodies arrive together with their headers.
    timer: Option<Pin<Box<Sleep>>>,
    bytes: usize,
    /// Whether the body has been polled.
    is_started: bool,
    /// Whether a large-body permit has been requested, successfully or not.
    is_large: bool,
    large_bodies: Arc<Quota>,
    in_flight: Arc<InFlight>,
}

/// A permit to hold a large body until its request ends.
pub(crate) type LargeBody = QuotaPermit;

/// A failure to read a body. tonic finds the gRPC status in its source chain.
#[derive(Debug, Error)]
#[error("{message}")]
pub(crate) struct InboundError {
    message: String,
    /// The status, whose own source is the `ApiError`. `None` if the connection broke, when no response can
    /// be sent.
    #[source]
    status: Option<Box<Status>>,
}

impl InboundError {
    fn refused(refusal: ApiError) -> Self {
        let (message, mut status) = (refusal.to_string(), grpc::status(&refusal));
        status.set_source(Arc::new(refusal));
        Self { message, status: Some(Box::new(status)) }
    }

    fn broken(error: &hyper::Error) -> Self {
        Self { message: format!("failed to read the body: {error}"), status: None }
    }
}

impl Inbound {
    /// Wraps `incoming`. The timeout starts when reading first has to wait.
    pub(crate) fn new(
        incoming: Incoming,
        timeout: Duration,
        large_bodies: Arc<Quota>,
        in_flight: Arc<InFlight>,
    ) -> Self {
        Self {
            incoming,
            timeout,
            timer: None,
            bytes: 0,
            is_started: false,
            is_large: false,
            large_bodies,
            in_flight,
        }
    }

    /// Takes a large-body permit before reading, if the declared length requires one.
    fn begin(&mut self) -> Result<(), InboundError> {
        if std::mem::replace(&mut self.is_started, true) {
            return Ok(());
        }
        let declared = usize::try_from(self.incoming.size_hint().lower()).unwrap_or(usize::MAX);
        self.acquire_permit(declared)
    }

    /// Counts received bytes, and takes a large-body permit once they exceed the threshold.
    fn count(&mut self, bytes: usize) -> Result<(), InboundError> {
        self.bytes = self.bytes.saturating_add(bytes);
        self.acquire_permit(self.bytes)
    }

    fn acquire_permit(&mut self, bytes: usize) -> Result<(), InboundError> {
        if self.is_large || bytes <= limits::SMALL_BODY_BYTES_MAX {
            return Ok(());
        }
        self.is_large = true;
        let client = self.in_flight.client();
        let permit = self.large_bodies.take(client.clone()).map_err(|taken| {
            let message = match taken {
                QuotaExceeded::Total => {
                    "too many large requests are in progress; try again".to_owned()
                }
                QuotaExceeded::PerClient(each) => format!(
                    "{client}: {each} large requests are in progress on this replica, which is the \
                     limit per client; try again when one has finished"
                ),
            };
            InboundError::refused(ApiError::TooManyRequests(message))
        })?;
        self.in_flight.keep(permit);
        Ok(())
    }
}

impl Body for Inbound {
    type Data = Bytes;
    type Error = InboundError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, InboundError>>> {
        let this = &mut *self;
        if let Err(refusal) = this.begin() {
            return Poll::Ready(Some(Err(refusal)));
        }
        match Pin::new(&mut this.incoming).poll_frame(cx) {
            Poll::Ready(Some(Ok(frame))) => {
                let bytes = frame.data_ref().map_or(0, Bytes::len);
                Poll::Ready(Some(this.count(bytes).map(|()| frame)))
            }
            Poll::Ready(Some(Err(error))) => Poll::Ready(Some(Err(InboundError::broken(&error)))),
            Poll::Ready(None) => Poll::Ready(None),
            Poll::Pending => {
                let timeout = this.timeout;
                let timer = this.timer.get_or_insert_with(|| Box::pin(tokio::time::sleep(timeout)));
                timer.as_mut().poll(cx).map(|()| {
                    let slow = ApiError::TooSlow(timeout.as_secs());
                    Some(Err(InboundError::refused(slow)))
                })
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        self.incoming.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.incoming.size_hint()
    }
}
