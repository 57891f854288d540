//! Label selectors, such as `gpu && (zone != us || !spot)`.
//!
//! The log stores a selector as text, so changing the grammar or its meaning needs a new feature level.

use std::str::FromStr;
use std::sync::Arc;

use derive_more::Display;

use crate::record::{Labels, Worker};

mod parse;

pub use parse::ParseSelectorError;

/// A condition on worker labels. It is displayed and compared by its source text.
///
/// `gpu` matches if the label exists, with any value. `zone != us` also matches if there is no `zone` label.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Display, derive_more::Debug, GetSize)]
#[display("{}", self.text())]
#[debug("{:?}", self.text())]
pub struct Selector(Arc<(Box<str>, Condition)>);

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, GetSize)]
enum Condition {
    Has(String),
    Is(String, String),
    Not(Box<Self>),
    All(Vec<Self>),
    Any(Vec<Self>),
}

impl Selector {
    /// Returns the source text.
    pub fn text(&self) -> &str {
        &self.0.0
    }

    /// Checks whether these labels match.
    pub fn matches(&self, labels: &Labels) -> bool {
        self.0.1.holds(&|name| labels.get(name).map(String::as_str))
    }

    /// Checks whether this worker's labels match.
    pub fn selects(&self, worker: &Worker) -> bool {
        self.0.1.holds(&|name| worker.label(name))
    }

    /// Checks whether it repeats a team's `workers`, in an alternative that this worker matches. The other alternatives
    /// do not count, so `pool == data && gpu || zone == eu` names only the hosts of `pool == data` that have a GPU.
    pub(crate) fn names(&self, workers: &Self, worker: &Worker) -> bool {
        self.0.1.requires(&workers.0.1, &|it| it.holds(&|name| worker.label(name)), worker)
    }

    /// Like [`Self::names`], for any labels that the worker may give itself.
    pub(crate) fn may_name(&self, workers: &Self, worker: &Worker) -> bool {
        self.0.1.requires(&workers.0.1, &|_| true, worker)
    }

    /// Checks whether it requires `label == VALUE`, alone or in a conjunction.
    pub(crate) fn fixes(&self, label: &str) -> bool {
        self.0.1.fixes(label)
    }

    /// Returns the first required label that none of these workers has, formatted as `gpu` or `zone=eu`.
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

    /// Checks whether an alternative that passes `counts` has all terms of an alternative of `other` that the worker's
    /// invitation matches.
    fn requires(&self, other: &Self, counts: &dyn Fn(&Self) -> bool, worker: &Worker) -> bool {
        let requires = |own: &Self, other| own.requires(other, counts, worker);
        let invited = |name: &str| worker.remote.as_ref()?.labels.get(name).map(String::as_str);
        match (self, other) {
            (Self::Any(own), _) => own.iter().any(|one| counts(one) && requires(one, other)),
            (_, Self::All(all)) => all.iter().all(|one| requires(self, one)),
            (_, Self::Any(all)) => all.iter().any(|one| one.holds(&invited) && requires(self, one)),
            (Self::All(own), _) => own.iter().any(|one| requires(one, other)),
            (Self::Is(name, _), Self::Has(label)) => name == label,
            (Self::Has(_) | Self::Is(..) | Self::Not(_), _) => self == other,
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
