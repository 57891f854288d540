//! The `[cluster]` table: alerts about the cluster itself.

use std::collections::BTreeSet;

use stint_core::{ClusterAlerts, Span, limits};
use toml::Spanned;
use toml::de::DeValue;

use super::values::Period;
use crate::Sender;
use crate::error::KeyError;
use crate::file::tables::table;
use crate::notify::Names;
use crate::schema::{self, Table as _};

/// Long enough for an election or the restart of a replica, so that a rolling upgrade sends no message.
const GRACE_DEFAULT: Span = Span::from_ms(30_000);

/// The shortest period that heartbeat services commonly offer.
const HEARTBEAT_EVERY_DEFAULT: Span = Span::from_ms(60_000);

const DEFAULT: ClusterAlerts = ClusterAlerts {
    notify: BTreeSet::new(),
    grace: GRACE_DEFAULT,
    heartbeat: None,
    heartbeat_every: HEARTBEAT_EVERY_DEFAULT,
};

schema::table! {
    pub(in crate::file) struct Raw for alerts: ClusterAlerts, default DEFAULT;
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
    Some(raw.read(DEFAULT))
}
