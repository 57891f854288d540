//! Variables of a crontab, which hold for the entries below them.

use crate::duration;
use crate::plan::{Keys, USUAL_SHELL, Value, interpreter};
use crate::shared::Mail;

/// What has been set so far.
#[derive(Debug, Default)]
pub(super) struct Variables(Vec<Variable>);

#[derive(Debug)]
struct Variable {
    name: String,
    value: String,
    place: String,
    /// An entry has come below it.
    is_used: bool,
}

impl Variable {
    /// What is said of one that no entry has got.
    fn unused(&self) -> Option<String> {
        let Self { name, value, place, is_used } = self;
        (!is_used).then(|| {
            format!("{place}: {name}={value}: no entry that could have it stands below it.")
        })
    }
}

/// Those that cron itself reads, and commands do not see.
const OF_CRON: [&str; 6] = ["MAILTO", "MAILFROM", "SHELL", "HOME", "CRON_TZ", "RANDOM_DELAY"];

impl Variables {
    /// Sets one, and says what there is to know of it.
    pub(super) fn set(&mut self, name: &str, value: &str, place: &str) -> Vec<String> {
        let why = match name {
            "MAILTO" if value.is_empty() => "output is kept, and `stint job logs` prints it",
            "MAILTO" if Mail::new(value, None).is_none() => {
                "nobody is told of failures, since a cluster knows no users of one machine: write whole mail \
                 addresses, and import again"
            }
            "MAILFROM" if value.contains('@') => "it is the sender wherever MAILTO has addresses",
            "MAILFROM" => "a sender has to be a whole mail address",
            "CONTENT_TYPE" | "CONTENT_TRANSFER_ENCODING" => "mail is always plain text in UTF-8",
            "TZ" => {
                "commands see it, and schedules go by the clock of the machine, as in cron; only CRON_TZ is for \
                 them"
            }
            _ if name.starts_with("STINT_") => "names that begin with STINT_ are set by the worker",
            _ => "",
        };
        let remark = (!why.is_empty()).then(|| format!("{place}: {name}={value}: {why}."));
        if remark.is_some() && !matches!(name, "TZ" | "MAILTO" | "MAILFROM") {
            return remark.into_iter().collect();
        }
        let former: Vec<_> = self.0.extract_if(.., |other| other.name == name).collect();
        let (name, value, place) = (name.to_owned(), value.to_owned(), place.to_owned());
        self.0.push(Variable { name, value, place, is_used: false });
        former.iter().filter_map(Variable::unused).chain(remark).collect()
    }

    /// What is said at the end of the crontab.
    pub(super) fn unused(&self) -> impl Iterator<Item = String> {
        self.0.iter().filter_map(Variable::unused)
    }

    fn get(&self, name: &str) -> Option<&str> {
        let found = self.0.iter().find(|variable| variable.name == name);
        found.map(|variable| variable.value.as_str()).filter(|value| !value.is_empty())
    }

    /// The time zone of schedules.
    pub(super) fn time_zone(&self) -> Option<&str> {
        self.get("CRON_TZ")
    }

    /// By how much each entry is put off at most.
    pub(super) fn jitter(&self) -> Option<String> {
        let minutes =
            self.get("RANDOM_DELAY")?.parse::<u64>().ok().filter(|minutes| *minutes > 0)?;
        Some(duration::written(minutes.saturating_mul(60)))
    }

    /// Whether commands start in another directory than the home of their user.
    pub(super) fn has_home(&self) -> bool {
        self.get("HOME").is_some()
    }

    /// Gives an entry what it has of them.
    pub(super) fn put(&mut self, keys: &mut Keys) {
        for variable in &mut self.0 {
            variable.is_used = true;
        }
        if let Some(shell) = self.get("SHELL") {
            let shell = interpreter(shell).unwrap_or(shell);
            if shell != USUAL_SHELL {
                keys.set("interpreter", shell);
            }
        }
        if let Some(home) = self.get("HOME") {
            keys.set("working_dir", home);
        }
        if let Some(mail) = self.get("MAILTO").and_then(|to| Mail::new(to, self.get("MAILFROM"))) {
            keys.set("notify", Value::Mail(mail));
        }
        let is_seen = |variable: &&Variable| {
            variable.name == "HOME" || !OF_CRON.contains(&variable.name.as_str())
        };
        let seen = self.0.iter().filter(is_seen);
        let pairs: Vec<_> = seen.map(|one| (one.name.clone(), one.value.clone())).collect();
        if !pairs.is_empty() {
            keys.set("environment", Value::Pairs(pairs));
        }
    }
}
