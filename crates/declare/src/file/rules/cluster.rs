//! The `[cluster]` table: alerts about the cluster itself.

use serde::Deserialize;
use stint_core::{ClusterAlerts, Span, limits};
use toml::Spanned;
use toml::de::DeValue;

use super::values::{Names, Period};
use crate::Sender;
use crate::error::KeyError;
use crate::file::tables::table;
use crate::toml_text::{Keys, line, list};

/// Long enough for an election or the restart of a replica, so that a rolling upgrade sends no message.
const GRACE_DEFAULT: Span = Span::from_ms(30_000);

/// The shortest period that heartbeat services commonly offer.
const HEARTBEAT_EVERY_DEFAULT: Span = Span::from_ms(60_000);

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Raw {
    #[serde(default)]
    notify: Names<{ limits::NOTIFY_NAMES_MAX }>,
    grace: Option<Period>,
    heartbeat: Option<Spanned<String>>,
    heartbeat_every: Option<Spanned<Period>>,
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
    let Raw { notify, grace, heartbeat, heartbeat_every } = table("cluster", value, errors)?.value;
    if let Some(url) = &heartbeat
        && let Err(why) = Sender::heartbeat(url.get_ref())
    {
        errors.push(KeyError::new(&url.span(), &format!("cluster.heartbeat: {why}")));
    }
    if let (Some(every), None) = (&heartbeat_every, &heartbeat) {
        let what = "cluster.heartbeat_every: it needs a URL: add `heartbeat = \"https://...\"`";
        errors.push(KeyError::new(&every.span(), what));
    }
    Some(ClusterAlerts {
        notify: notify.0,
        grace: grace.map_or(GRACE_DEFAULT, |period| period.0),
        heartbeat: heartbeat.map(Spanned::into_inner),
        heartbeat_every: heartbeat_every.map_or(HEARTBEAT_EVERY_DEFAULT, |it| it.into_inner().0),
    })
}

/// Writes the keys that differ from their defaults.
pub(super) fn write(keys: &mut Keys, alerts: &ClusterAlerts) {
    let ClusterAlerts { notify, grace, heartbeat, heartbeat_every: every } = alerts;
    keys.add_if(!notify.is_empty(), "notify", || list(notify.iter().map(String::as_str)));
    keys.add_if(*grace != GRACE_DEFAULT, "grace", || format!("\"{grace}\""));
    keys.add_some("heartbeat", heartbeat.as_deref(), line);
    keys.add_if(*every != HEARTBEAT_EVERY_DEFAULT, "heartbeat_every", || format!("\"{every}\""));
}
