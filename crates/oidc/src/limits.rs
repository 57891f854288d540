//! This crate's limits.

use std::time::Duration;

/// The timeout for all requests to the provider in one step of a sign-in. A person is waiting.
pub(crate) const PROVIDER_TIMEOUT: Duration = Duration::from_secs(10);

/// The tolerated difference between the clocks that take part in a sign-in.
pub const CLOCK_SKEW_MAX: Duration = Duration::from_mins(1);

/// The number of sign-in steps that may wait for the provider at once. Anonymous callers can start them, and a
/// provider that hangs must not tie up the requests of callers with tokens.
pub(crate) const CONCURRENT_STEPS_MAX: usize = 32;

/// The maximum size of a provider's response. An ID token with a thousand groups needs a tenth of this.
pub(crate) const RESPONSE_BYTES_MAX: usize = 1024 * 1024;

/// The maximum length of an error message, which may quote the provider.
pub(crate) const ERROR_CHARS_MAX: usize = 400;
