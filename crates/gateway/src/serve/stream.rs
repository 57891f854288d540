//! A socket wrapper that records reads and times out stalled writes.

use std::io::{Error, ErrorKind, IoSlice, Result};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use stint_tls::Socket;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Sleep;

use crate::limits;
use crate::serve::connection::Activity;

/// A client socket with a write timeout.
pub(crate) struct ClientStream {
    stream: Socket,
    activity: Arc<Activity>,
    write_timeout: Duration,
    /// Runs while a write is blocked.
    stalled: Option<Pin<Box<Sleep>>>,
    /// Whether the pending write has already yielded once.
    has_yielded: bool,
}

impl ClientStream {
    pub(crate) fn new(stream: Socket, activity: Arc<Activity>, write_timeout: Duration) -> Self {
        Self { stream, activity, write_timeout, stalled: None, has_yielded: false }
    }

    /// Yields once before a small write, so that other ready responses can be batched with it. One commit
    /// completes many requests, and each would otherwise wake the connection for its own system call.
    fn coalesce(&mut self, cx: &Context<'_>, slices: &[IoSlice<'_>]) -> Poll<()> {
        let bytes: usize = slices.iter().map(|slice| slice.len()).sum();
        self.has_yielded = !self.has_yielded
            && self.stalled.is_none()
            && bytes < limits::COALESCE_BYTES_MAX
            && self.activity.is_busy();
        if self.has_yielded {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        for slice in slices {
            self.activity.writes(slice);
        }
        Poll::Ready(())
    }

    /// Fails a write that has been blocked for longer than the timeout.
    fn check_stall<T>(
        &mut self,
        cx: &mut Context<'_>,
        outcome: Poll<Result<T>>,
    ) -> Poll<Result<T>> {
        if outcome.is_ready() {
            self.stalled = None;
            return outcome;
        }
        let timeout = self.write_timeout;
        let timer = self.stalled.get_or_insert_with(|| Box::pin(tokio::time::sleep(timeout)));
        timer.as_mut().poll(cx).map(|()| {
            Err(Error::new(ErrorKind::TimedOut, "the client stopped reading the response"))
        })
    }
}

impl AsyncRead for ClientStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        let before = buffer.filled().len();
        let outcome = Pin::new(&mut self.stream).poll_read(cx, buffer);
        if let Some(new) = buffer.filled().get(before..).filter(|new| !new.is_empty()) {
            self.activity.has_read(new);
        }
        outcome
    }
}

impl AsyncWrite for ClientStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<Result<usize>> {
        ready!(self.coalesce(cx, &[IoSlice::new(bytes)]));
        let outcome = Pin::new(&mut self.stream).poll_write(cx, bytes);
        self.check_stall(cx, outcome)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<Result<usize>> {
        ready!(self.coalesce(cx, slices));
        let outcome = Pin::new(&mut self.stream).poll_write_vectored(cx, slices);
        self.check_stall(cx, outcome)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<()>> {
        // With TLS a write may only fill a buffer, so the flush can be what blocks.
        let outcome = Pin::new(&mut self.stream).poll_flush(cx);
        self.check_stall(cx, outcome)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<()>> {
        let outcome = Pin::new(&mut self.stream).poll_shutdown(cx);
        self.check_stall(cx, outcome)
    }
}
