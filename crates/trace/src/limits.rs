//! Limits on trace export, so that a slow or unreachable collector cannot affect a replica.

use std::time::Duration;

/// The capacity of the span queue, about 2 MiB. Further spans are dropped.
pub(crate) const SPANS_QUEUED_MAX: usize = 4096;

/// The maximum number of spans in one export request.
pub(crate) const EXPORT_BATCH_MAX: usize = 512;

/// How long spans wait to be batched.
pub(crate) const EXPORT_INTERVAL: Duration = Duration::from_secs(1);

/// The timeout for connecting, including the tunnel and the TLS handshake.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);

/// The timeout of one export request.
pub(crate) const EXPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// The pauses before the retries of an export, unless the collector asks for longer ones.
pub(crate) const EXPORT_RETRY_PAUSES: [Duration; 3] =
    [Duration::from_millis(150), Duration::from_millis(300), Duration::from_millis(600)];

/// How much of the cause of a loss is kept. The collector chooses a part of that text.
pub(crate) const REASON_CHARS_MAX: usize = 300;

/// How long a shutdown waits for the final export.
pub(crate) const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);
