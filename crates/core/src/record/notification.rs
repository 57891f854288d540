//! One thing that is told, and how it stands in the parameters of the job that tells it.

use crate::record::{CronKey, JobId, Occasion, Parameters, Subject, Timestamp};

/// What the log knows of something that people are told. The worker adds a job's last lines and a link.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Notification {
    /// The name of the notifier that tells it.
    pub notifier: String,
    /// What has happened.
    pub occasion: Occasion,
    /// To what; of a test it is the action of the notifier.
    pub subject: Subject,
    /// When, in log time.
    pub at: Timestamp,
    /// The job, if it is about one.
    pub job: Option<JobId>,
    /// What its process returned, if it did.
    pub exit_code: Option<i32>,
    /// More about it in a few words, such as `exit code 3` or `not started within 10m`; may be empty.
    pub detail: String,
    /// What a check has sent with its report.
    pub output: String,
    /// How many notifications of a storm it stands for, of which it is the last; 0 if it is just itself.
    pub folded: u64,
    /// Whether the subject was failing or missing when the job that tells it was created.
    pub is_failing: bool,
    /// The host of a job that is tied to one, or the hosts on which a success is missing; otherwise empty.
    pub host: String,
}

/// The notifications of one notifier, action and occasion within one stretch of time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Storm {
    /// When the stretch ends.
    pub until: Timestamp,
    /// How many were sent one by one.
    pub sent: u32,
    /// The latest; its `folded` counts those that were not sent.
    pub last: Notification,
    /// Whether it counts the changes of state of one subject, instead of the notifications of a whole action.
    pub is_of_changes: bool,
}

impl Notification {
    /// The names of the parameters that it stands in. A job that tells it has all of them, some empty.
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

    /// One of which nothing more is known, for no notifier yet.
    pub fn new(occasion: Occasion, subject: Subject, at: Timestamp) -> Self {
        Self {
            notifier: String::new(),
            occasion,
            subject,
            at,
            job: None,
            exit_code: None,
            detail: String::new(),
            output: String::new(),
            folded: 0,
            is_failing: false,
            host: String::new(),
        }
    }

    /// As the parameters of a job.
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
            &self.job.map(|job| job.to_string()).unwrap_or_default(),
            &self.exit_code.map(|code| code.to_string()).unwrap_or_default(),
            &self.detail,
            &self.output,
            &self.folded.to_string(),
            &self.is_failing.to_string(),
        ];
        // Only the sixth level creates these two, so jobs of earlier levels stay as they were.
        let host = (!self.host.is_empty()).then_some(("job_host", self.host.as_str()));
        let condition = if let Subject::Condition(title) = &self.subject {
            Some(("condition", title.as_str()))
        } else {
            None
        };
        let all = Self::PARAMETERS.into_iter().zip(values).chain(host).chain(condition);
        all.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    /// What stands in these parameters; `None` if they are none of a notification.
    pub fn from_parameters(parameters: &Parameters) -> Option<Self> {
        let text = |name: &str| parameters.get(name).map(str::to_owned);
        let subject = match parameters.get("kind")? {
            "action" => Subject::Action(text("action")?),
            "schedule" => {
                let name = text("schedule").filter(|name| !name.is_empty());
                Subject::Schedule(CronKey { action: text("action")?, name })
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
            detail: text("detail")?,
            output: text("output")?,
            folded: parameters.get("folded")?.parse().ok()?,
            is_failing: parameters.get("failing")?.parse().ok()?,
            host: text("job_host").unwrap_or_default(),
        })
    }
}
