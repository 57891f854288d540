//! Size limits of the encodings. `consensus/limits/stored.rs` asserts that each fits its storage limit.

use stint_core::{Stats, limits};

const KIB: usize = 1024;

/// The size at which a checkpoint chunk is closed. With a typical job it stays below 1 MiB, which matters because
/// storage rounds each chunk up to a power of two.
pub(crate) const CHUNK_BYTES: usize = 960 * KIB;

/// The size limit of a checkpoint chunk. A larger one is cut into fragments, so its records can have any size.
pub const CHUNK_BYTES_MAX: usize = 4 * KIB * KIB;

/// The size limit of the workers in a checkpoint header. If they exceed it, they are stored in the chunks.
pub(crate) const HEADER_WORKERS_BYTES_MAX: usize = 896 * KIB;

/// The size limit of a checkpoint header without its membership: the workers, the invitations, the removed
/// replicas, and the fields of a fixed size.
pub const HEADER_BYTES_MAX: usize = HEADER_WORKERS_BYTES_MAX
    + limits::INVITATIONS_MAX * NUMBERS_BYTES
    + limits::REPLICAS_REMOVED_MAX * ITEM_BYTES
    + 8 * KIB;

/// The size limit of an encoded command. It guarantees that an output line fits a storage batch (1 MiB).
pub const PROPOSAL_BYTES_MAX: usize = 1000 * KIB;

/// The size limit of a command with the parameters or results of a job. The largest resumes a run.
pub(crate) const VALUES_BYTES_MAX: usize = limits::RUN_RESULTS_BYTES_MAX + PROPOSAL_BYTES_MAX;

/// The size limit of the text in a chunk of output, which bounds decompression. It is several batches of a worker.
pub(crate) const OUTPUT_CHUNK_TEXT_BYTES_MAX: usize = 512 * KIB;

/// The size from which lines are compressed. Less is not worth initializing the compressor.
pub(crate) const COMPRESSED_BYTES_MIN: usize = 512;

/// The zlib level for output. On log text, level 1 takes 30% more space, and level 3 takes 50% more time to save 8%.
pub(crate) const COMPRESSION_LEVEL: i32 = 2;

/// The size limit of a declaration or a job batch. 10,000 actions with 50,000 crons take about 9 MB, and an
/// entry including its log ID may take 16 MiB.
pub const DECLARATIONS_BYTES_MAX: usize = 15 * KIB * KIB;

/// The size limit of a revision's body before compression, which bounds decompression.
pub(crate) const REVISION_TEXT_BYTES_MAX: usize = 32 * KIB * KIB;

/// The size limit of an encoded refusal. A larger one quotes a long list or name, which is then truncated.
pub(crate) const REFUSAL_BYTES_MAX: usize = 2 * KIB;

/// The length limit of each text in an audit record's origin. Valid users, addresses and request IDs are shorter.
pub(crate) const ORIGIN_TEXT_BYTES_MAX: usize = 512;

/// The length limit of an audit record's object, which fits the job IDs of a full bulk change.
pub(crate) const OBJECT_BYTES_MAX: usize = limits::BULK_MAX * 40;

/// The length to which the description of a log entry truncates its object.
pub(crate) const DESCRIBED_BYTES_MAX: usize = 160;

/// The size limit of an audit record.
pub const AUDIT_BYTES_MAX: usize =
    3 * ORIGIN_TEXT_BYTES_MAX + OBJECT_BYTES_MAX + REFUSAL_BYTES_MAX + NUMBERS_BYTES;

/// The size limit of an encoded job, which follows from the limits of the core. The last term is for its single
/// names, reasons and numbers.
pub const JOB_BYTES_MAX: usize = SPEC_BYTES_MAX
    + limits::SUBMITS_MAX * (limits::NAME_BYTES_MAX + ITEM_BYTES)
    + limits::ENCODING_BYTES_MAX
    + ROLE_BYTES_MAX
    + INPUTS_BYTES_MAX
    + 2 * limits::FAILED_STEPS_BYTES_MAX
    + 3 * limits::DETAIL_BYTES_MAX
    + 32 * KIB;

/// A run or a fan-out has no process, and so no attempts, large parameters or large result.
const ROLE_BYTES_MAX: usize = {
    let process =
        ATTEMPTS_BYTES_MAX + limits::LARGE_RESULT_BYTES_MAX + limits::LARGE_PARAMETER_BYTES_MAX
            - DEFAULTS_BYTES_MAX;
    assert!(
        process <= RUN_BYTES_MAX + limits::ITEM_LIST_BYTES_MAX
            && FAN_OUT_BYTES_MAX <= RUN_BYTES_MAX
    );
    RUN_BYTES_MAX + limits::ITEM_LIST_BYTES_MAX
};

/// A blocked step has the parameters of its action config and the defaults of its action. Expanding their
/// placeholders less than doubles them.
const DEFAULTS_BYTES_MAX: usize = 2 * (limits::PARAMETER_BYTES_MAX + limits::OFFERS_BYTES_MAX);

/// The names of defaults are stored twice.
const SPEC_BYTES_MAX: usize = DEFAULTS_BYTES_MAX
    + (limits::PARAMETERS_MAX + limits::DECLARATIONS_MAX)
        * (limits::NAME_BYTES_MAX + 2 * ITEM_BYTES)
    + limits::CAPACITY_NAMES_MAX * (limits::NAME_BYTES_MAX + ITEM_BYTES);

/// Each attempt has the name of its host.
#[expect(clippy::as_conversions, reason = "`try_from` is not const")]
const ATTEMPTS_BYTES_MAX: usize =
    limits::ATTEMPTS_MAX as usize * (limits::LABEL_BYTES_MAX + NUMBERS_BYTES);

/// The encoding of the shortest names and templates is less than three times their counted size. A run also has the
/// names of its own parameters.
const RUN_BYTES_MAX: usize = 3 * limits::WORKFLOW_BYTES_MAX
    + limits::RUN_RESULTS_BYTES_MAX
    + limits::PARAMETERS_MAX * (limits::NAME_BYTES_MAX + ITEM_BYTES)
    + limits::STEPS_MAX * NUMBERS_BYTES;

/// Each item has a job ID and, while it is pending, a value.
const FAN_OUT_BYTES_MAX: usize = limits::ITEM_LIST_BYTES_MAX + limits::ITEMS_MAX * 2 * ITEM_BYTES;

/// The jobs that a job waits for, and those whose results it gathers. A job ID is less than twice as long as the
/// template that it replaces.
const INPUTS_BYTES_MAX: usize =
    limits::PREDECESSORS_MAX * ITEM_BYTES + 2 * limits::WORKFLOW_BYTES_MAX;

/// The size limit of a row of statistics. Each period has three histograms of at most 1,024 bins, and a bin with
/// the runs of one day takes at most 8 bytes.
#[expect(
    clippy::as_conversions,
    clippy::cast_possible_truncation,
    reason = "`try_from` is not const"
)]
pub const STATS_BYTES_MAX: usize = Stats::RUNS_MAX * NUMBERS_BYTES
    + (Stats::HOURS_MAX + Stats::DAYS_MAX) as usize * (3 * 1024 * 8 + NUMBERS_BYTES);

/// The size limit of the names of all secrets, each with its team, in a backup's first block.
#[expect(
    clippy::as_conversions,
    clippy::cast_possible_truncation,
    reason = "`try_from` is not const"
)]
pub const SECRET_NAMES_BYTES_MAX: usize =
    limits::SECRETS_MAX as usize * (2 * limits::NAME_BYTES_MAX + ITEM_BYTES);

/// The most bytes that one item of a list or map takes besides its texts: tags, lengths, and an ID or a number.
const ITEM_BYTES: usize = 24;

/// The most bytes that the numbers and IDs of a small message take, such as an attempt or an invitation.
const NUMBERS_BYTES: usize = 256;
