//! Limits of an import, each with its reason.

/// Nesting depth of YAML and JSON values, aliases included. Each level uses stack, and real files stay far below.
pub(crate) const DEPTH_MAX: usize = 64;

/// Values written in one YAML or JSON file. A `CronJob` has about a hundred.
pub(crate) const NODES_MAX: usize = 1_000_000;

/// Memory for the copies that the anchors and aliases of one YAML file stand for. A few lines can expand to
/// gigabytes.
pub(crate) const ALIAS_BYTES_MAX: usize = 32 * 1024 * 1024;

/// Text that the variables of one service or container may expand to. A variable that repeats the previous one
/// twice doubles with each line. Linux gives a process 2 MiB for its arguments and environment by default.
pub(crate) const EXPANSION_BYTES_MAX: usize = 2 * 1024 * 1024;

/// Crontab variables, counted once for each entry below them. This is all that a cluster keeps of its crons.
pub(crate) const ENVIRONMENT_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Dkron jobs that are used to find the server's time zone. Each is tested against about 35 zones.
pub(crate) const ZONE_SAMPLES_MAX: usize = 200;
