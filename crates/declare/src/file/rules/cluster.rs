//! The `[cluster]` table: alerts about the cluster itself.

use stint_core::{ClusterAlerts, limits};
use toml::Spanned;
use toml::de::DeValue;

use super::values::Period;
use crate::Sender;
use crate::error::KeyError;
use crate::file::tables::table;
use crate::notify::Names;
use crate::schema::{self, Table as _};

schema::table! {
    pub(in crate::file) struct Raw for alerts: ClusterAlerts, default ClusterAlerts::DEFAULT;
    notify: Option<Names<{ limits::NOTIFY_NAMES_MAX }>> => notify,
    grace: Option<Period> => grace,
    heartbeat: Option<Spanned<String>> => heartbeat,
    heartbeat_every: Option<Spanned<Period>> => heartbeat_every,
    /// Read by `file/backup.rs`, and listed here for the error about an unknown key.
    #[serde(rename = "backup")]
    _backup: Option<serde::de::IgnoredAny>,
}

/// Reads the table.
pub(in crate::file) fn read(
    value: Spanned<DeValue<'_>>,
    errors: &mut Vec<KeyError>,
) -> Option<ClusterAlerts> {
    let is_of_replica = ["id", "members"].iter().any(|key| value.get_ref().get(*key).is_some());
    if is_of_replica {
        let what = "cluster: this key belongs in a replica's own configuration, not in a jobs file";
        errors.push(KeyError::new(&value.span(), what));
        return None;
    }
    let raw: Raw = table("cluster", value, errors)?.value;
    if let Some(url) = &raw.heartbeat
        && let Err(why) = Sender::heartbeat(url.get_ref())
    {
        errors.push(KeyError::new(&url.span(), &format!("cluster.heartbeat: {why}")));
    }
    if let (Some(every), None) = (&raw.heartbeat_every, &raw.heartbeat) {
        let what = "cluster.heartbeat_every: it needs a URL: add `heartbeat = \"https://...\"`";
        errors.push(KeyError::new(&every.span(), what));
    }
    Some(raw.read(ClusterAlerts::DEFAULT))
}
