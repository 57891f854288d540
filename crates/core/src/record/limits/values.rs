//! The limits that [`crate::Feature::LargeValues`] has added or raised.

/// [`super::PARAMETER_BYTES_MAX`] for an action with large values: a payload of 1 MiB, its encoding, and some small ones.
pub const LARGE_PARAMETER_BYTES_MAX: usize = (1024 + 128) * 1024;

/// [`super::RESULT_BYTES_MAX`] for an action with large values.
pub const LARGE_RESULT_BYTES_MAX: usize = 1024 * 1024;

/// The highest version of an action's values. A claim inspects one queued job of each version.
pub const CODE_VERSION_MAX: u32 = 1_000;

/// [`super::RUN_RESULTS_BYTES_MAX`] without [`crate::Feature::LargeValues`].
pub const SMALL_RUN_RESULTS_BYTES_MAX: usize = 640 * 1024;

/// [`super::CAPACITY_AMOUNT_MAX`] without [`crate::Feature::LargeValues`].
pub const SMALL_CAPACITY_AMOUNT_MAX: u64 = 1 << 32;
