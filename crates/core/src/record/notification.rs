//! Notifications, and their encoding as job parameters.

use std::borrow::Cow;

use crate::record::{CronKey, Detail, Job, JobId, Occasion, Parameters, Subject, Timestamp};

/// The replicated content of a notification. The worker adds the job's last output lines and a link.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Notification {
    /// The name of the notifier that sends it.
    pub notifier: String,
    pub occasion: Occasion,
    /// For a test notification, this is the notifier's action.
    pub subject: Subject,
    /// The log time of the event.
    pub at: Timestamp,
    /// The affected job, if any.
    pub job: Option<JobId>,
    /// The exit code, if the job's process exited.
    pub exit_code: Option<i32>,
    /// A short description, such as `exit code 3` or `not started within 10m`. May be empty.
    pub detail: Detail,
    /// The output that a check sent with its report.
    pub output: String,
    /// For a storm summary, the number of notifications that it replaces, of which this is the last.
    /// Otherwise 0.
    pub folded: u64,
    /// Whether the subject was failing or missing when the notification job was created.
    pub is_failing: bool,
    /// The host of a job that is tied to one, or the hosts on which a success is missing; otherwise empty.
    pub host: Detail,
    /// For the recovery of a schedule, whether it also stands for the recovery of its action.
    pub includes_action: bool,
}

/// The notifications for one notifier, action and occasion within one time window.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Storm {
    /// The end of the window.
    pub until: Timestamp,
    /// The number of notifications sent individually.
    pub sent: u32,
    /// The latest notification. Its `folded` field counts those that were held back.
    pub last: Notification,
    /// Whether it counts the changes of state of one subject, instead of the notifications of a whole action.
    pub is_of_changes: bool,
}

impl Notification {
    /// The parameter names that encode a notification. A notification job has all of them, though some may be
    /// empty.
    pub const PARAMETERS: [&str; 13] = [
        "notifier",
        "event",
        "kind",
        "action",
        "schedule",
        "check",
        "at_ms",
        "job",
        "exit_code",
        "detail",
        "output",
        "folded",
        "failing",
    ];

    /// Creates a notification without details or a notifier.
    pub fn new(occasion: Occasion, subject: Subject, at: Timestamp) -> Self {
        Self {
            notifier: String::new(),
            occasion,
            subject,
            at,
            job: None,
            exit_code: None,
            detail: Detail::default(),
            output: String::new(),
            folded: 0,
            is_failing: false,
            host: Detail::default(),
            includes_action: false,
        }
    }

    /// Encodes the notification as job parameters.
    pub fn to_parameters(&self) -> Parameters {
        let (kind, schedule, check) = match &self.subject {
            Subject::Action(_) => ("action", "", ""),
            Subject::Schedule(cron) => ("schedule", cron.name.as_deref().unwrap_or(""), ""),
            Subject::Check(name) => ("check", "", name.as_str()),
            Subject::Condition(_) => ("cluster", "", ""),
        };
        let values: [&str; Self::PARAMETERS.len()] = [
            &self.notifier,
            self.occasion.name(),
            kind,
            self.subject.action().unwrap_or(""),
            schedule,
            check,
            &self.at.as_ms().to_string(),
            &self.job.map_or_default(|job| job.to_string()),
            &self.exit_code.map_or_default(|code| code.to_string()),
            self.detail.as_stored(),
            &self.output,
            &self.folded.to_string(),
            &self.is_failing.to_string(),
        ];
        // Only the sixth level creates these two, so jobs of earlier levels stay as they were.
        let host = Some(("job_host", self.host.as_stored())).filter(|(_, host)| !host.is_empty());
        let condition = if let Subject::Condition(title) = &self.subject {
            Some(("condition", title.as_str()))
        } else {
            None
        };
        let all = Self::PARAMETERS.into_iter().zip(values).chain(host).chain(condition);
        let all = all.chain(self.includes_action.then_some(("includes_action", "true")));
        all.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    /// Decodes a notification from job parameters. Returns `None` if they do not encode one.
    pub fn from_parameters(parameters: &Parameters) -> Option<Self> {
        let text = |name: &str| parameters.get(name).map(str::to_owned);
        let subject = match parameters.get("kind")? {
            "action" => Subject::Action(parameters.get("action")?.into()),
            "schedule" => {
                let name =
                    parameters.get("schedule").filter(|name| !name.is_empty()).map(Into::into);
                Subject::Schedule(CronKey { action: parameters.get("action")?.into(), name })
            }
            "check" => Subject::Check(text("check")?),
            "cluster" => Subject::Condition(text("condition")?),
            _ => return None,
        };
        Some(Self {
            notifier: text("notifier")?,
            occasion: Occasion::named(parameters.get("event")?)?,
            subject,
            at: Timestamp::from_ms(parameters.get("at_ms")?.parse().ok()?),
            job: parameters.get("job")?.parse().ok(),
            exit_code: parameters.get("exit_code")?.parse().ok(),
            detail: Detail::from_stored(text("detail")?),
            output: text("output")?,
            folded: parameters.get("folded")?.parse().ok()?,
            is_failing: parameters.get("failing")?.parse().ok()?,
            host: Detail::from_stored(text("job_host").unwrap_or_default()),
            includes_action: parameters.contains_key("includes_action"),
        })
    }
}

impl Job {
    /// Returns its parameters as clients and workers see them. Those of a notification get their wording here.
    pub fn worded_parameters(&self) -> Option<Cow<'_, Parameters>> {
        let stored = self.spec.parameters.as_ref()?;
        let mut all = Cow::Borrowed(stored);
        if Notification::PARAMETERS.iter().all(|name| stored.contains_key(name)) {
            for name in ["detail", "job_host"] {
                if let Some(Cow::Owned(text)) = stored.get(name).map(Detail::word) {
                    all.to_mut().insert(name.to_owned(), text);
                }
            }
        }
        Some(all)
    }
}
