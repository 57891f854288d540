//! Size limits of the encodings.

/// The size at which a checkpoint chunk is closed. With one more maximum-size job, a chunk is still far below
/// the storage limit of 4 MiB. With a typical job it stays below 1 MiB, which matters because storage rounds
/// each chunk up to a power of two.
pub(crate) const CHUNK_BYTES: usize = 960 * 1024;

/// The size limit of an encoded command. It guarantees that an output line fits a storage batch (1 MiB), and
/// all other commands that the core accepts are smaller.
pub(crate) const PROPOSAL_BYTES_MAX: usize = 1000 * 1024;

/// The size limit of a declaration or a job batch. 10,000 actions with 50,000 crons take about 9 MB, and an
/// entry including its log ID may take 16 MiB.
pub const DECLARATIONS_BYTES_MAX: usize = 15 * 1024 * 1024;
