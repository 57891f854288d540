//! Buffers a request message before it is decoded. Decoding a large or compressed message costs as much as
//! building a page, so it runs in a page slot and without blocking the runtime's other tasks.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::Router;
use axum::body::{Body, HttpBody};
use bytes::{Bytes, BytesMut};
use http::{HeaderMap, Request, Response};
use hyper::body::{Frame, SizeHint};
use stint_consensus::in_place;
use tower::Service as _;

use crate::admission::Slot;
use crate::api::{Api, ApiError, Call, Caller};
use crate::limits;
use crate::operation::Operation;

/// The size of a gRPC message's prefix: the compression flag and the length.
const PREFIX_BYTES: usize = 5;

/// A fully buffered body that holds the caller's page slot. Decoding drops it, which releases the slot.
struct BufferedBody {
    bytes: Option<Bytes>,
    _slot: Slot,
}

/// Begins the call of an operation, buffers its request message if it has only one, and passes it to the router.
pub(crate) async fn forward(
    api: &Arc<Api>,
    caller: Caller,
    operation: Operation,
    request: Request<Body>,
    mut router: Router,
) -> Result<Response<Body>, ApiError> {
    let call = Call::begin(Arc::clone(api), caller, operation).await?;
    let may_be_compressed = may_be_compressed(request.headers());
    let (mut head, body) = request.into_parts();
    if head.uri.path() == Operation::STREAM_WAITS_PATH {
        head.extensions.insert(call);
        let Ok(response) = router.call(Request::from_parts(head, body)).await;
        return Ok(response);
    }
    let max = if operation == Operation::Declare {
        limits::DECLARATIONS_BYTES_MAX
    } else {
        limits::GRPC_MESSAGE_BYTES_MAX
    };
    let bytes = read(body, max).await?;
    if bytes.len() <= limits::SMALL_BODY_BYTES_MAX && !may_be_compressed {
        head.extensions.insert(call);
        let response = router.call(Request::from_parts(head, Body::from(bytes))).await;
        return Ok(response.unwrap_or_else(|never| match never {}));
    }
    let slot = Box::pin(call.acquire_page_slot()).await?;
    head.extensions.insert(call);
    if operation == Operation::SubmitJobs {
        in_place(|| super::batch::check_count(&bytes))?;
    }
    let buffered = Body::new(BufferedBody { bytes: Some(bytes), _slot: slot });
    let mut response = pin!(router.call(Request::from_parts(head, buffered)));
    let response = poll_fn(|cx| in_place(|| response.as_mut().poll(cx))).await;
    Ok(response.unwrap_or_else(|never| match never {}))
}

/// Returns whether the message may be compressed.
fn may_be_compressed(headers: &HeaderMap) -> bool {
    headers.get("grpc-encoding").is_some_and(|encoding| encoding != "identity")
}

/// Reads the whole body, unless its message exceeds `max` bytes.
async fn read(mut body: Body, max: usize) -> Result<Bytes, ApiError> {
    let mut first = Bytes::new();
    let mut joined = BytesMut::new();
    while let Some(frame) = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await {
        let frame = frame.map_err(|error| ApiError::from_body_error(&error))?;
        let Ok(data) = frame.into_data() else { continue };
        if first.is_empty() && joined.is_empty() {
            // Most messages arrive in one frame, which needs no copy.
            first = data;
        } else {
            joined.extend_from_slice(&std::mem::take(&mut first));
            joined.extend_from_slice(&data);
        }
        if is_too_long(if joined.is_empty() { &first } else { &joined }, max) {
            return Err(ApiError::TooLarge { what: "the message", limit: max });
        }
    }
    Ok(if joined.is_empty() { first } else { joined.freeze() })
}

/// Returns whether the bytes so far, or the length in their prefix, exceed `max`.
fn is_too_long(bytes: &[u8], max: usize) -> bool {
    let announced = bytes.get(1..PREFIX_BYTES).and_then(|length| length.try_into().ok());
    let announced = announced.map_or(0, u32::from_be_bytes);
    bytes.len() > max + PREFIX_BYTES || usize::try_from(announced).is_ok_and(|length| length > max)
}

impl HttpBody for BufferedBody {
    type Data = Bytes;
    type Error = std::convert::Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        Poll::Ready(self.bytes.take().map(|bytes| Ok(Frame::data(bytes))))
    }

    fn is_end_stream(&self) -> bool {
        self.bytes.is_none()
    }

    fn size_hint(&self) -> SizeHint {
        let remaining = self.bytes.as_ref().map_or(0, Bytes::len);
        SizeHint::with_exact(u64::try_from(remaining).unwrap_or(u64::MAX))
    }
}
