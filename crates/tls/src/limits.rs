//! The limits of this crate, each with its reason.

use std::time::Duration;

/// The size limit of a certificate or key file. A chain takes a few kilobytes, and a full CA bundle about 250
/// KB.
pub(crate) const FILE_BYTES_MAX: u64 = 1024 * 1024;

/// The remaining lifetime at which a certificate gets a warning. A month is enough to have one signed
/// manually.
pub(crate) const EXPIRES_SOON: Duration = Duration::from_hours(30 * 24);

/// The remaining lifetime at which the warning becomes urgent: one full working week.
pub(crate) const EXPIRES_VERY_SOON: Duration = Duration::from_hours(7 * 24);

/// The most bytes discarded after rejecting a plaintext request. Closing a socket with unread data resets the
/// connection, and the client would lose the error response.
pub(crate) const PLAIN_TEXT_DRAINED_BYTES_MAX: usize = 64 * 1024;

/// The timeout for discarding the rest of a rejected plaintext request.
pub(crate) const PLAIN_TEXT_DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

/// The years at whose start a managed authority becomes valid and expires. They depend on no clock, so a replica
/// with a wrong one cannot generate an authority that the others reject. A rotation replaces the authority.
pub(crate) const AUTHORITY_YEARS: (i32, i32) = (2000, 2100);

/// The validity period of a managed certificate. Browsers accept 398 days from public authorities, and Apple's
/// systems 825 from any. The part that the lifetime does not need lies in the past, for clocks that are behind.
pub(crate) const VALIDITY_PERIOD: Duration = Duration::from_hours(397 * 24);

/// How long before an authority's creation the certificates start that older releases sign with it.
pub(crate) const BACKDATING: Duration = Duration::from_hours(31 * 24);

/// The number of removed replicas in an announcement. Each adds 28 bytes to a handshake between replicas.
pub(crate) const ANNOUNCED_REMOVALS_MAX: usize = 64;

/// How long a mismatch of keyrings is reported after the last handshake. Replicas retry every few seconds.
pub(crate) const MISMATCH_AGE_MAX: Duration = Duration::from_secs(30);

/// The lifetime of a joining replica's certificate, within which an interrupted join can be repeated.
pub(crate) const APPLICANT_LIFETIME: Duration = Duration::from_hours(24);

/// Certificates are renewed after a third of their lifetime, which leaves the rest for clock differences.
pub(crate) const RENEWALS_PER_LIFETIME: u32 = 3;

/// The number of replaced client authorities that can still verify the replicas. Each adds an intermediate
/// certificate, and rustls accepts six.
pub(crate) const PREDECESSORS_MAX: usize = 4;

/// The timeout for presenting an announcement to a peer with outdated keys, which has just answered a handshake.
pub(crate) const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(1);

/// The shortest shared secret. A proof allows guessing offline, which 32 random hexadecimal digits withstand.
pub(crate) const SECRET_CHARS_MIN: usize = 32;

/// The most lines of a shared secret. A rotation needs two.
pub(crate) const SECRET_LINES_MAX: usize = 4;
