//! The list of pages, with each one's path, title and JavaScript module.

/// A page of the web interface.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Page {
    /// The current activity, the items that need attention, and the last and next 24 hours.
    Attention,
    /// The job list.
    Jobs,
    /// One job with its output.
    Job,
    /// The queue of each action.
    Queues,
    /// The cron list.
    Crons,
    /// One cron.
    Cron,
    /// The action list, or one action.
    Actions,
    /// The list of sets.
    Sets,
    /// The editor for declarations.
    Declare,
    /// Notifiers and checks.
    Alarms,
    /// The workers.
    Workers,
    /// Cluster members and recent activity.
    Cluster,
    /// Retention, tokens and the audit log.
    Settings,
}

impl Page {
    /// All pages, in navigation order.
    pub const ALL: [Self; 13] = [
        Self::Attention,
        Self::Jobs,
        Self::Job,
        Self::Queues,
        Self::Crons,
        Self::Cron,
        Self::Actions,
        Self::Sets,
        Self::Declare,
        Self::Alarms,
        Self::Workers,
        Self::Cluster,
        Self::Settings,
    ];

    /// Returns the page at a path, if there is one.
    pub fn at(path: &str) -> Option<Self> {
        let mut parts = path.strip_prefix('/')?.split('/');
        let page = match (parts.next()?, parts.next()) {
            ("", None) => Self::Attention,
            ("jobs", None) => Self::Jobs,
            ("jobs", Some(id)) if !id.is_empty() => Self::Job,
            ("queues", None) => Self::Queues,
            ("crons", None | Some("")) => Self::Crons,
            ("crons", Some(_)) => Self::Cron,
            ("sets", None) => Self::Sets,
            ("actions", _) => Self::Actions,
            ("declare", None) => Self::Declare,
            ("alarms", None) => Self::Alarms,
            ("workers", None) => Self::Workers,
            ("cluster", None) => Self::Cluster,
            ("settings", None) => Self::Settings,
            _ => return None,
        };
        parts.next().is_none().then_some(page)
    }

    /// Returns the page's path, if it is in the navigation.
    pub const fn path(self) -> Option<&'static str> {
        match self {
            Self::Attention => Some("/"),
            Self::Jobs => Some("/jobs"),
            Self::Job | Self::Cron | Self::Declare => None,
            Self::Sets => Some("/sets"),
            Self::Queues => Some("/queues"),
            Self::Crons => Some("/crons"),
            Self::Actions => Some("/actions"),
            Self::Alarms => Some("/alarms"),
            Self::Workers => Some("/workers"),
            Self::Cluster => Some("/cluster"),
            Self::Settings => Some("/settings"),
        }
    }

    /// Returns the page's title.
    pub const fn title(self) -> &'static str {
        match self {
            Self::Attention => "Overview",
            Self::Jobs => "Jobs",
            Self::Job => "Job",
            Self::Queues => "Queues",
            Self::Crons => "Schedules",
            Self::Cron => "Schedule",
            Self::Sets => "Sets",
            Self::Actions => "Actions",
            Self::Declare => "Declarations",
            Self::Alarms => "Alarms",
            Self::Workers => "Workers",
            Self::Cluster => "Cluster",
            Self::Settings => "Settings",
        }
    }

    /// Returns the JavaScript module that renders the page.
    pub const fn module(self) -> &'static str {
        match self {
            Self::Attention => "attention.js",
            Self::Jobs => "joblist.js",
            Self::Job => "jobpage.js",
            Self::Queues => "queues.js",
            Self::Crons => "crons.js",
            Self::Cron => "schedulepage.js",
            Self::Sets => "setlist.js",
            Self::Actions => "actions.js",
            Self::Declare => "setpage.js",
            Self::Alarms => "alarms.js",
            Self::Workers => "workers.js",
            Self::Cluster => "cluster.js",
            Self::Settings => "settings.js",
        }
    }

    /// Returns the navigation entry to highlight for this page.
    #[must_use]
    pub const fn section(self) -> Self {
        match self {
            Self::Attention => Self::Attention,
            Self::Jobs | Self::Job => Self::Jobs,
            Self::Queues => Self::Queues,
            Self::Crons | Self::Cron => Self::Crons,
            Self::Actions => Self::Actions,
            Self::Sets | Self::Declare => Self::Sets,
            Self::Alarms => Self::Alarms,
            Self::Workers => Self::Workers,
            Self::Cluster => Self::Cluster,
            Self::Settings => Self::Settings,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Asset;

    #[test]
    fn each_page_has_its_path_and_module() {
        for page in Page::ALL {
            assert!(Asset::named(page.module()).is_some(), "{page:?}");
            if let Some(path) = page.path() {
                assert_eq!(Page::at(path), Some(page));
            }
        }
        assert_eq!(Page::at("/jobs/0190"), Some(Page::Job));
        assert_eq!(Page::at("/crons/backup"), Some(Page::Cron));
        assert_eq!(Page::at("/actions/backup"), Some(Page::Actions));
        assert_eq!(Page::at("/declare"), Some(Page::Declare));
        for path in [
            "",
            "/x",
            "/alarms/a",
            "/jobs/",
            "/jobs/a/b",
            "/workers/a",
            "/declare/a",
            "/api/v0/jobs",
            "//",
        ] {
            assert_eq!(Page::at(path), None, "{path}");
        }
    }
}
