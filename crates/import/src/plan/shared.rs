//! Notifiers and limits that several actions share, and that therefore get their own tables.

use std::collections::BTreeMap;

use stint_declare::toml_string;

use crate::names::{Names, label, slug};
use crate::plan::{Plan, Value};

/// The recipients and sender of a job's mail.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Mail {
    to: Vec<String>,
    from: String,
}

impl Mail {
    /// Returns `None` unless all recipients are full addresses. A bare user name only has meaning on one
    /// host.
    pub(crate) fn new(to: &str, from: Option<&str>) -> Option<Self> {
        let to = to.split([',', ';', ' ', '\t']).filter(|one| !one.is_empty());
        let to: Vec<_> = to.map(str::to_owned).collect();
        let (_, domain) = to.first()?.split_once('@')?;
        let from = from.filter(|from| from.contains('@'));
        let from = from.map_or_else(|| format!("stint@{domain}"), str::to_owned);
        to.iter().all(|one| one.contains('@')).then_some(Self { to, from })
    }

    /// Returns the lines of the notifier's table.
    pub(crate) fn table(&self, name: &str, server: &str) -> Vec<String> {
        let to: Vec<_> = self.to.iter().map(|one| toml_string(one)).collect();
        let mut lines = vec![
            format!("[notifiers.{name}]"),
            format!("mail.to = [{}]", to.join(", ")),
            format!("mail.from = {}", toml_string(&self.from)),
            format!("mail.server = {}", toml_string(server)),
        ];
        // The local mail server, which cron used, has no certificate for this name.
        if matches!(server.split(':').next(), Some("localhost" | "127.0.0.1")) {
            lines.push("mail.tls = \"none\"".to_owned());
        }
        lines.iter().flat_map(|text| text.lines()).map(str::to_owned).collect()
    }
}

/// The names of the shared tables. They derive from addresses and paths, so that separate imports agree on
/// them.
#[derive(Debug, Default)]
pub(crate) struct Shared {
    pub(crate) notifiers: BTreeMap<Mail, String>,
    /// Limit names by lock file.
    pub(crate) limits: BTreeMap<String, String>,
}

impl Shared {
    /// A lock file belongs to one host, so `host` is part of the name of its limit.
    pub(crate) fn of(plan: &Plan, host: Option<&str>) -> Self {
        let (mut shared, mut names) = (Self::default(), Names::default());
        for key in plan.actions().flat_map(|action| &action.keys.0) {
            if let Value::Mail(mail) = &key.value {
                let name = || names.allocate(&slug(&mail.to.join("-")));
                shared.notifiers.entry(mail.clone()).or_insert_with(name);
            } else if let Value::Lock(file) = &key.value {
                let name =
                    || names.allocate(&label(&format!("{}-{file}", host.unwrap_or_default())));
                shared.limits.entry(file.clone()).or_insert_with(name);
            }
        }
        shared
    }
}
