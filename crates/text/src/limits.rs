//! The size limit for text input.

/// The largest text to read. A configuration with 100,000 actions is smaller, while a device that was named
/// by mistake may never end.
pub(crate) const TEXT_BYTES_MAX: u64 = 64 << 20;
