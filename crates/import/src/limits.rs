//! Limits of an import, each with its reason.

/// Nesting depth of YAML and JSON values, aliases included. Each level uses stack, and real files stay far below.
pub(crate) const DEPTH_MAX: usize = 64;

/// The most values in one YAML or JSON file. A `CronJob` has about a hundred.
pub(crate) const NODES_MAX: usize = 1_000_000;

/// The memory limit for expanding the anchors and aliases of one YAML file. A few lines can expand to
/// gigabytes.
pub(crate) const ALIAS_BYTES_MAX: usize = 32 * 1024 * 1024;

/// The size limit for variable expansion in one service or container. Nested references can double the size
/// with each line. Linux gives a process 2 MiB for its arguments and environment by default.
pub(crate) const EXPANSION_BYTES_MAX: usize = 2 * 1024 * 1024;

/// The total size of crontab variables, counted once per entry that inherits them. It matches the cluster's
/// storage limit for crons.
pub(crate) const ENVIRONMENT_BYTES_MAX: usize = 64 * 1024 * 1024;

/// The most Dkron jobs to sample when inferring the server's time zone. Each is tested against about 35
/// zones.
pub(crate) const ZONE_SAMPLES_MAX: usize = 200;
