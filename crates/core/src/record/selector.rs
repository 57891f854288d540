//! Which workers may run a job, by their labels: `gpu && (zone != us || !spot)`.
//!
//! The log holds the text, so what a text means is part of the feature level.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use crate::record::{Labels, Worker};

mod parse;

pub use parse::ParseSelectorError;

/// A condition on labels. It is shown and compared as it was written.
///
/// `gpu` holds if there is such a label, whatever its value. `zone != us` also holds without a zone.
#[derive(Clone)]
pub struct Selector(Arc<(Box<str>, Condition)>);

#[derive(Debug)]
enum Condition {
    Has(String),
    Is(String, String),
    Not(Box<Self>),
    All(Vec<Self>),
    Any(Vec<Self>),
}

impl Selector {
    /// As it was written.
    pub fn text(&self) -> &str {
        &self.0.0
    }

    /// Whether these labels meet it.
    pub fn matches(&self, labels: &Labels) -> bool {
        self.0.1.holds(&|name| labels.get(name).map(String::as_str))
    }

    /// Whether the labels of this worker meet it.
    pub fn selects(&self, worker: &Worker) -> bool {
        self.0.1.holds(&|name| worker.label(name))
    }

    /// Checks whether it requires `label == VALUE`, alone or in a conjunction.
    pub(crate) fn fixes(&self, label: &str) -> bool {
        self.0.1.fixes(label)
    }

    /// The first label that it requires and none of these workers has, as `gpu` or `zone=eu`.
    pub(crate) fn missing(&self, workers: &[&Worker]) -> Option<String> {
        self.0.1.missing(workers)
    }
}

impl Condition {
    fn holds<'a>(&self, label: &impl Fn(&str) -> Option<&'a str>) -> bool {
        match self {
            Self::Has(name) => label(name).is_some(),
            Self::Is(name, value) => label(name) == Some(value),
            Self::Not(other) => !other.holds(label),
            Self::All(all) => all.iter().all(|one| one.holds(label)),
            Self::Any(all) => all.iter().any(|one| one.holds(label)),
        }
    }

    fn fixes(&self, label: &str) -> bool {
        match self {
            Self::Is(name, _) => name == label,
            Self::All(all) => all.iter().any(|one| one.fixes(label)),
            Self::Has(_) | Self::Not(_) | Self::Any(_) => false,
        }
    }

    fn missing(&self, workers: &[&Worker]) -> Option<String> {
        let is_missing = || !workers.iter().any(|worker| self.holds(&|name| worker.label(name)));
        match self {
            Self::Has(name) => is_missing().then(|| name.clone()),
            Self::Is(name, value) => is_missing().then(|| format!("{name}={value}")),
            Self::All(all) => all.iter().find_map(|one| one.missing(workers)),
            Self::Not(_) | Self::Any(_) => None,
        }
    }
}

impl FromStr for Selector {
    type Err = ParseSelectorError;

    fn from_str(text: &str) -> Result<Self, ParseSelectorError> {
        parse::parse(text).map(|condition| Self(Arc::new((text.into(), condition))))
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.text())
    }
}

impl fmt::Debug for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.text(), f)
    }
}

impl PartialEq for Selector {
    fn eq(&self, other: &Self) -> bool {
        self.text() == other.text()
    }
}

impl Eq for Selector {}

impl PartialOrd for Selector {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Selector {
    fn cmp(&self, other: &Self) -> Ordering {
        self.text().cmp(other.text())
    }
}
