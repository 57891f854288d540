//! The limits of loading and checking an application's code.

use std::time::Duration;

/// The most programs of applications that one worker asks for their description, and then watches.
pub(crate) const CODES_MAX: usize = 256;

/// The most of them that load at once. Admission control does not see these processes.
pub(crate) const CODE_LOADS_AT_ONCE_MAX: usize = 4;

/// How long a load may take. A large application without bytecode needs minutes on a busy host.
pub(crate) const CODE_LOAD_TIMEOUT: Duration = Duration::from_mins(5);

/// The first and the longest pause after a failed load. Its cause may be a database that is down.
pub(crate) const CODE_RETRY_MIN: Duration = Duration::from_secs(5);
pub(crate) const CODE_RETRY_MAX: Duration = Duration::from_mins(1);

/// The pause between two checks of a program's files.
pub(crate) const CODE_CHECK_PAUSE: Duration = Duration::from_secs(1);

/// The most files of one program in that check, which then takes about 2 % of a core.
pub(crate) const CODE_FILES_MAX: usize = 5_000;

/// The size of a description with that many files and thousands of actions.
pub(crate) const DESCRIPTION_BYTES_MAX: u64 = 4 << 20;

/// The output that is kept from each stream of a load. Both fit into the smallest pipe, so writing them cannot block.
pub(crate) const CODE_OUTPUT_BYTES_MAX: usize = 2_048;

/// The time to read what a load has printed before its description.
pub(crate) const CODE_OUTPUT_WAIT: Duration = Duration::from_millis(20);

/// The length of a load's error, which the offer repeats for each action.
pub(crate) const CODE_ERROR_CHARS_MAX: usize = 200;

/// The delay of a claimed job that the code cannot run. The worker's new offer arrives within that time.
pub(crate) const CODE_SNOOZE: Duration = Duration::from_secs(2);
