//! The limits of declared actions, renames and revisions.

/// The most declared actions, including removed ones that still have jobs. Each uses about 1 KiB.
pub const DECLARED_ACTIONS_MAX: usize = 16_384;

/// The total size of all declared actions, which are held on every replica and in every checkpoint.
pub const DECLARED_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// The most former names that an action or schedule keeps. Each adds an index range to a list of its jobs.
pub const FORMER_NAMES_MAX: usize = 8;

/// The most sets whose revisions are numbered, one for each declared action. The least recently changed one is dropped.
pub const REVISED_SETS_MAX: usize = DECLARED_ACTIONS_MAX;

/// The most revisions in one entry: the set as it was before its first revision, and the change.
pub const REVISIONS_PER_ENTRY_MAX: usize = 2;

/// The size limit of a revision's compressed body. Two of them fit into an entry beside the largest usual file.
pub const REVISION_BYTES_MAX: usize = 1024 * 1024;

/// The length limit of a revision's summary, which also goes into its audit record.
pub const REVISION_SUMMARY_BYTES_MAX: usize = 1024;

/// The size limit of the action names in a revision, which fits a thousand usual ones.
pub const REVISION_ACTIONS_BYTES_MAX: usize = 16 * 1024;

/// The most actions and schedules that have ever been renamed. Each keeps an entry of a few hundred bytes.
pub const IDENTITIES_MAX: usize = 65_536;
