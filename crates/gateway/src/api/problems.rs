//! The one list of a cluster's problems, of its replicas and workers as well as of its jobs.
//!
//! [`KINDS`] has an entry for each kind: the function that finds it, and how each view shows it. The views are
//! `stint status` and the web page (`attention.rs`), the warnings of the cluster status (`issues.rs`), the cluster alerts
//! (`alerts.rs`) and the gauges (`gauges.rs`). None of them finds or words a problem itself.
//!
//! A view pays only for what it shows. It runs only the searches of its own kinds, and a problem is described on demand,
//! because that can take a wait reason or a pass over all workers.

pub(super) mod actions;
mod blocking;
mod cluster;
mod items;
mod kinds;
mod overdue;
pub(super) mod replicas;
mod runs;
mod schedules;
mod search;
#[cfg(test)]
pub(super) mod tests;
mod waiting;
mod workers;

use stint_consensus::WarningKind;
use stint_core::{Subject, WorkerId};
use stint_proto::v0::AttentionItem;

pub(super) use blocking::blocking_runs;
pub(super) use items::in_title;
pub(super) use kinds::{Alert, Gauge, KINDS, Kind, Section, Warn};
pub(crate) use runs::health_message;
pub(super) use search::{Reads, Scope, Search};

type OnDemand<'a, T> = Box<dyn Fn() -> T + 'a>;

/// One occurrence of a [`Kind`].
pub(super) struct Problem<'a> {
    pub(super) about: About,
    /// The value of its gauge, such as the number of jobs.
    pub(super) count: usize,
    /// The title of its alert. That identifies the condition in the state and in incident keys, so it must not contain
    /// values that change over time.
    pub(super) title: Option<String>,
    item: OnDemand<'a, AttentionItem>,
    warning: Option<OnDemand<'a, String>>,
    detail: Option<OnDemand<'a, String>>,
    is_merged: Option<OnDemand<'a, bool>>,
}

/// The subject of a [`Problem`], as far as the views need it.
pub(super) enum About {
    Cluster,
    /// A replica that warns about itself.
    Replica(WorkerId, WarningKind),
    Work(Subject),
}

impl<'a> Problem<'a> {
    fn new(about: About, item: impl Fn() -> AttentionItem + 'a) -> Self {
        let item = Box::new(item);
        Self { about, count: 1, title: None, item, warning: None, detail: None, is_merged: None }
    }

    fn of_cluster(text: String) -> Self {
        Self::new(About::Cluster, move || items::for_cluster(text.clone()))
    }

    fn of_action(action: &str, item: impl Fn() -> AttentionItem + 'a) -> Self {
        Self::new(About::Work(Subject::Action(action.into())), item)
    }

    fn titled(self, title: impl Into<Option<String>>) -> Self {
        Self { title: title.into(), ..self }
    }

    fn with_warning(self, text: impl Fn() -> String + 'a) -> Self {
        Self { warning: Some(Box::new(text)), ..self }
    }

    fn with_detail(self, text: impl Fn() -> String + 'a) -> Self {
        Self { detail: Some(Box::new(text)), ..self }
    }

    fn merged_if(self, is_merged: impl Fn() -> bool + 'a) -> Self {
        Self { is_merged: Some(Box::new(is_merged)), ..self }
    }

    /// Returns the description with its facts, but without the `kind`.
    pub(super) fn item(&self) -> AttentionItem {
        (self.item)()
    }

    /// Returns the text for the cluster status, which is the description unless the kind has another.
    pub(super) fn warning(&self) -> String {
        self.warning.as_ref().map_or_else(|| self.item().description, |text| text())
    }

    /// Returns the text that follows a title or the name of a replica, which is the description unless the kind has
    /// another.
    pub(super) fn detail(&self) -> String {
        self.detail.as_ref().map_or_else(|| self.item().description, |text| text())
    }

    /// Returns whether the item of another problem covers this one, as that of a dead worker covers its replica.
    pub(super) fn is_merged(&self) -> bool {
        self.is_merged.as_ref().is_some_and(|is_merged| is_merged())
    }
}
