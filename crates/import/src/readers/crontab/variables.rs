//! Crontab variables, which apply to the entries below them.

use std::collections::BTreeMap;

use crate::options::Cron;
use crate::plan::shared::Mail;
use crate::plan::{DEFAULT_SHELL, Keys, Value};
use crate::readers::duration;

use super::line::unquoted;

/// The variables that have been set so far.
#[derive(Debug)]
pub(super) struct Variables {
    cron: Cron,
    all: BTreeMap<String, Variable>,
}

#[derive(Debug)]
struct Variable {
    value: String,
    /// The location of the assignment. Cleared once an entry uses the variable.
    unused_at: Option<String>,
}

impl Variable {
    fn unused(&self, name: &str) -> Option<String> {
        let place = self.unused_at.as_ref()?;
        Some(format!("{place}: {name}={}: no imported entry uses this value.", self.value))
    }
}

impl Variables {
    /// Starts with the variables that cron gives every command. Host variables override its `PATH`.
    pub(super) fn new(cron: Cron, host_variables: &[(String, String)]) -> Self {
        let path = match cron {
            Cron::Debian => "/usr/bin:/bin",
            Cron::Cronie => "/usr/bin:/bin:/usr/sbin:/sbin",
        };
        let host_variables =
            host_variables.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let host_variables = host_variables.filter(|(name, _)| !["HOME", "LOGNAME"].contains(name));
        let all =
            [("PATH", path)].into_iter().chain(host_variables).chain([("SHELL", DEFAULT_SHELL)]);
        let variable = |value: &str| Variable { value: value.to_owned(), unused_at: None };
        Self { cron, all: all.map(|(name, value)| (name.to_owned(), variable(value))).collect() }
    }

    /// Sets a variable and returns the remarks about it.
    pub(super) fn set(&mut self, name: &str, value: &str, place: &str) -> Vec<String> {
        // Inside the quotes, Debian cron removes trailing spaces and then a second pair of quotes.
        let value = if self.cron == Cron::Debian { unquoted(value.trim_end()) } else { value };
        let remark = |why: &str| format!("{place}: {name}={value}: {why}.");
        if name.starts_with("STINT_") {
            return vec![remark("ignored, because the worker sets names that begin with STINT_")];
        }
        if name == "LOGNAME" || name == "USER" && self.cron == Cron::Cronie {
            return vec![remark("ignored, because cron always sets it to the user's name")];
        }
        let why = match name {
            "MAILTO" | "MAILFROM" if value.contains('$') => None,
            "MAILTO" if !value.is_empty() && Mail::new(value, None).is_none() => Some(
                "failures are not mailed, because a cluster cannot deliver to local users; write full \
                 addresses and import again",
            ),
            "MAILFROM" if !value.contains('@') => Some("the sender must be a full mail address"),
            "CONTENT_TYPE" | "CONTENT_TRANSFER_ENCODING" => Some("mail is always plain UTF-8 text"),
            "TZ" => Some("commands see it, but schedules use the host's time zone, as in cron"),
            "CRON_TZ" | "RANDOM_DELAY" if self.cron == Cron::Debian => Some(
                "Debian cron ignores it, so it does not change the schedules; import with --cron cronie \
                 to apply it",
            ),
            "CRON_TZ" => Some(
                "the schedules below use this zone, as in cronie; Debian cron ignores the variable",
            ),
            _ => None,
        };
        let variable = Variable { value: value.to_owned(), unused_at: Some(place.to_owned()) };
        let previous = self.all.insert(name.to_owned(), variable);
        let unused = previous.and_then(|previous| previous.unused(name));
        unused.into_iter().chain(why.map(remark)).collect()
    }

    /// Returns remarks about variables that no entry has used.
    pub(super) fn unused(&self) -> impl Iterator<Item = String> {
        self.all.iter().filter_map(|(name, variable)| variable.unused(name))
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.all.get(name).map(|variable| variable.value.as_str()).filter(|value| !value.is_empty())
    }

    fn cronie_variable(&self, name: &str) -> Option<&str> {
        self.get(name).filter(|_| self.cron == Cron::Cronie)
    }

    /// Returns the time zone of schedules, if the crontab sets one.
    pub(super) fn time_zone(&self) -> Option<&str> {
        self.cronie_variable("CRON_TZ")
    }

    /// Returns the longest random delay of an entry.
    pub(super) fn jitter(&self) -> Option<String> {
        let minutes = self.cronie_variable("RANDOM_DELAY")?.parse::<u64>().ok();
        Some(duration::format(minutes.filter(|minutes| *minutes > 0)?.saturating_mul(60)))
    }

    /// Returns the directory that commands start in, if the crontab names it.
    pub(super) fn home(&self) -> Option<&str> {
        self.get("HOME").filter(|home| home.starts_with('/'))
    }

    /// Returns the shell that runs commands.
    pub(super) fn shell(&self) -> &str {
        self.get("SHELL").unwrap_or(DEFAULT_SHELL)
    }

    /// Adds the notifier to an action of `user`. Returns remarks about addresses with variables.
    pub(super) fn put_mail(&self, keys: &mut Keys, user: Option<&str>, place: &str) -> Vec<String> {
        let mut remarks = Vec::new();
        let [to, from] = ["MAILTO", "MAILFROM"].map(|name| {
            let value = self.get(name)?;
            if !value.contains('$') {
                return Some(value.to_owned());
            }
            let expanded = self.expand(value, user).filter(|it| Mail::new(it, None).is_some());
            if expanded.is_none() {
                remarks.push(format!(
                    "{place}: {name}={value} is ignored, because it does not expand to a full address \
                     (only cronie expands variables); write the address and import again."
                ));
            }
            expanded
        });
        if let Some(mail) = to.and_then(|to| Mail::new(&to, from.as_deref())) {
            keys.set("notify", Value::Mail(mail));
        }
        remarks
    }

    /// Expands `$NAME` and `${NAME}` in an address, as cronie does. Returns `None` if a value is unknown.
    fn expand(&self, address: &str, user: Option<&str>) -> Option<String> {
        let mut parts = address.split('$');
        let mut expanded = parts.next().filter(|_| self.cron == Cron::Cronie)?.to_owned();
        for part in parts {
            let end = part.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
            let (name, rest) = match part.strip_prefix('{') {
                Some(braced) => braced.split_once('}')?,
                None => part.split_at(end.unwrap_or(part.len())),
            };
            // Other names come from the environment of the cron daemon.
            expanded.extend([user.filter(|_| ["USER", "LOGNAME"].contains(&name))?, rest]);
        }
        Some(expanded)
    }

    /// Adds the environment to an action. Returns the memory that it takes.
    pub(super) fn put(&mut self, keys: &mut Keys) -> usize {
        let (mut pairs, mut bytes) = (Vec::new(), 0);
        for (name, variable) in &mut self.all {
            variable.unused_at = None;
            bytes += name.len() + variable.value.len() + size_of::<(String, String)>();
            pairs.push((name.clone(), variable.value.clone()));
        }
        keys.set("environment", Value::Pairs(pairs));
        bytes
    }
}
