//! Arguments of `stint audit`.

use clap::Args;
use stint_client::Timestamp;

use crate::local::parse_past_time;

/// `stint audit`.
#[derive(Debug, Args)]
pub struct Audit {
    /// Only changes made by this user.
    #[arg(long, value_name = "NAME", default_value = "", hide_default_value = true)]
    pub user: String,
    /// Only changes since a local time, such as 2026-03-04 05:06, or within a duration, such as 24h.
    #[arg(long, value_name = "TIME", value_parser = parse_past_time)]
    pub since: Option<Timestamp>,
    /// Skip this many of the newest records.
    #[arg(long, value_name = "COUNT", default_value_t = 0)]
    pub start: u32,
    /// Maximum number of records. 0 means the server's page size.
    #[arg(long, value_name = "COUNT", default_value_t = 100)]
    pub limit: u32,
}
