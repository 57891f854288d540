//! The content of a notification, independent of its destination.

use jiff::Timestamp;
use stint_core::{CronKey, Detail, JobId, Notification, Occasion, Parameters, Subject};
use stint_declare::Field;

use super::sanitize;
use crate::limits::{
    MESSAGE_BYTES_MAX, MESSAGE_LINE_BYTES_MAX, MESSAGE_LINES_MAX, SHORTER_DETAIL_BYTES_MIN,
};

/// A notification with the details that the worker adds.
#[derive(Debug, Clone)]
pub(super) struct Message {
    /// The message ID, which is the same for all attempts and retries.
    pub(super) id: JobId,
    /// The notification. Its `output` holds the job's last lines. Both `output` and `detail` are sanitized.
    pub(super) notification: Notification,
    /// The link to the web page.
    pub(super) link: Option<String>,
    /// The cluster's ID.
    pub(super) cluster: Option<String>,
    /// Whether the job is a run of a workflow, which is resumed instead of retried.
    pub(super) is_run: bool,
}

impl Message {
    pub(super) fn new(
        id: JobId,
        notification: Notification,
        output: &str,
        page_url: Option<&str>,
    ) -> Self {
        let cleaned = |text: &str| {
            sanitize::truncate_middle(&sanitize::single_line(text), MESSAGE_LINE_BYTES_MAX)
        };
        let last = output.trim_end().lines().rev().take(MESSAGE_LINES_MAX.into());
        let mut lines: Vec<_> = last.map(cleaned).collect();
        lines.reverse();
        let job = notification.job.or((notification.occasion == Occasion::Test).then_some(id));
        let path = job.map_or_default(|job| format!("jobs/{job}"));
        let link = page_url.map(|page| format!("{page}/{path}"));
        let (output, detail) =
            (lines.join("\n"), Detail::verbatim(&cleaned(&notification.detail.to_string())));
        Self {
            id,
            notification: Notification { detail, output, ..notification },
            link,
            cluster: None,
            is_run: false,
        }
    }

    /// Drops the first lines of the output until it fits into `bytes_max`.
    pub(super) fn keep_output(&mut self, bytes_max: usize) {
        self.notification.output = sanitize::last_lines(&self.notification.output, bytes_max);
    }

    /// Cuts the output and the reason for a destination that refuses more. Returns whether that changed the message.
    pub(super) fn shorten(&mut self, bytes_max: usize) -> bool {
        let detail = self.field(Field::Detail);
        let shorter = sanitize::truncate_middle(&detail, bytes_max.max(SHORTER_DETAIL_BYTES_MIN));
        let is_changed = shorter != detail || self.notification.output.len() > bytes_max;
        self.notification.detail = Detail::verbatim(&shorter);
        self.keep_output(bytes_max);
        is_changed
    }

    /// Gives a test message as much output as a stack trace has, so that it meets the destination's size limit.
    pub(super) fn add_sample_output(&mut self) {
        let text = "sample output, as long as a line of a stack trace, to test the size limit of this destination";
        let lines = (1..=MESSAGE_LINES_MAX).map(|number| format!("line {number}: {text}"));
        self.notification.output = lines.collect::<Vec<_>>().join("\n");
    }

    /// Returns a one-line title. It contains no job output or client input.
    pub(super) fn title(&self) -> String {
        let Notification { notifier, occasion, subject, exit_code, folded, .. } =
            &self.notification;
        let name = match subject {
            Subject::Action(name) | Subject::Schedule(CronKey { action: name, name: None }) => {
                name.to_string()
            }
            Subject::Schedule(CronKey { action, name: Some(name) }) => format!("{action} ({name})"),
            Subject::Check(name) | Subject::Condition(name) => name.clone(),
        };
        let is_condition = matches!(subject, Subject::Condition(_));
        let title = match (occasion, exit_code) {
            (Occasion::Recovery, _) if is_condition => format!("Resolved: {name}"),
            _ if is_condition => format!("Cluster alert: {name}"),
            (Occasion::Failure, Some(code)) if *code != 0 => {
                format!("{name} failed with exit code {code}")
            }
            (Occasion::Failure, _) => format!("{name} failed"),
            (Occasion::Recovery, _) => format!("{name} has recovered"),
            (Occasion::Success, _) => format!("{name} succeeded"),
            (Occasion::Late, _) => format!("{name} is late"),
            (Occasion::Slow, _) => format!("{name} is slow"),
            (Occasion::Missing, _) => format!("{name} has not succeeded in time"),
            (Occasion::Skipped, _) => format!("{name} was skipped"),
            (Occasion::WorkerLost, _) => format!("{name} lost its worker"),
            (Occasion::Approval, _) => format!("{name} needs approval"),
            (Occasion::Test, _) => format!("Test of the notifier {notifier}"),
        };
        let count = if *folded > 1 { format!(" (the last of {folded})") } else { String::new() };
        let host = self.field(Field::Host);
        let on = if host.is_empty() { String::new() } else { format!(" on {host}") };
        // A delayed or retried message must mention the current state, since it may be the last one received.
        let since = match (self.notification.is_failing, is_condition) {
            (false, true) if self.is_failure() => ", resolved since",
            (true, true) if self.is_success() => ", but it is back",
            (false, false) if self.is_failure() => ", and has recovered since",
            (true, false) if self.is_success() => ", but has failed again",
            (false, false) if self.leaves_work() => &format!(", but {}", self.notification.detail),
            _ => "",
        };
        sanitize::single_line(&format!("{title}{on}{count}{since}"))
    }

    /// Returns a line such as `Action: backup` for each known detail.
    pub(super) fn facts(&self) -> Vec<String> {
        let Notification { occasion, subject, folded, is_failing, .. } = &self.notification;
        let text_if = |condition: bool, text: &str| if condition { text } else { "" }.to_owned();
        let is_unnamed = matches!(subject, Subject::Schedule(CronKey { name: None, .. }));
        let (exit_code, detail) = (self.field(Field::ExitCode), self.field(Field::Detail));
        let count = format!("{folded} similar messages were suppressed; this is the latest");
        let facts = [
            ("Action", text_if(*occasion != Occasion::Test, &self.field(Field::Action))),
            ("Schedule", self.field(Field::Schedule) + &text_if(is_unnamed, "(unnamed)")),
            ("Check", self.field(Field::Check)),
            ("Host", self.field(Field::Host)),
            ("When", self.at().strftime("%F %T UTC").to_string()),
            (
                "Reason",
                text_if(detail != format!("exit code {exit_code}") && !self.leaves_work(), &detail),
            ),
            (
                "Left to do",
                text_if(self.leaves_work(), &format!("{detail}; see: stint job failures")),
            ),
            ("Exit code", exit_code),
            ("Count", text_if(*folded > 1, &count)),
            ("Since then", text_if(self.is_failure() && !is_failing, "it has recovered")),
            ("Since then", text_if(self.is_success() && *is_failing, "it has failed again")),
            ("Job", self.field(Field::Job)),
            ("Retry", self.field(Field::Retry)),
        ];
        let known = facts.into_iter().filter(|(_, value)| !value.is_empty());
        known.map(|(name, value)| format!("{name}: {}", sanitize::single_line(&value))).collect()
    }

    /// Returns the body, cut to `bytes_max`. Output lines get a prefix, so that they cannot pose as details.
    pub(super) fn text(&self, bytes_max: usize) -> String {
        let mut lines = self.facts();
        lines.extend(self.link.iter().map(|link| format!("Page: {link}")));
        let mut text = lines.join("\n");
        if !self.notification.output.is_empty() {
            text.push_str("\n\nLast lines of output:\n");
            let marked: Vec<_> =
                self.notification.output.lines().map(|line| format!("| {line}")).collect();
            text += &sanitize::last_lines(&marked.join("\n"), bytes_max.saturating_sub(text.len()));
        }
        sanitize::truncate_middle(&text, bytes_max)
    }

    /// Returns one field, or an empty string if it does not apply.
    pub(super) fn field(&self, field: Field) -> String {
        let notification = &self.notification;
        let (schedule, check) = match &notification.subject {
            Subject::Action(_) | Subject::Condition(_) => (None, None),
            Subject::Schedule(cron) => (cron.name.as_ref(), None),
            Subject::Check(name) => (None, Some(name)),
        };
        let failed = notification.job.filter(|_| notification.occasion == Occasion::Failure);
        match field {
            Field::Id => self.id.to_string(),
            Field::Notifier => notification.notifier.clone(),
            Field::Event => notification.occasion.name().to_owned(),
            Field::Title => self.title(),
            Field::Text => self.text(MESSAGE_BYTES_MAX),
            Field::Action => notification.subject.action().unwrap_or_default().to_owned(),
            Field::Schedule => schedule.map_or_default(String::from),
            Field::Check => check.cloned().unwrap_or_default(),
            Field::At => format!("{:.3}", self.at()),
            Field::Job => notification.job.map_or_default(|job| job.to_string()),
            Field::ExitCode => notification.exit_code.map_or_default(|code| code.to_string()),
            Field::Detail => notification.detail.to_string(),
            Field::Output => notification.output.clone(),
            Field::Link => self.link.clone().unwrap_or_default(),
            Field::Retry => match failed {
                Some(job) if self.is_run => format!("stint job resume {job}"),
                Some(job) => format!("stint job retry {job} --failed"),
                None => String::new(),
            },
            Field::Folded => notification.folded.to_string(),
            Field::Failing => notification.is_failing.to_string(),
            Field::Host => notification.host.to_string(),
        }
    }

    /// Adds the output, link and retry command to the parameters of a notifier's job.
    pub(super) fn add_to(&self, parameters: &mut Parameters) {
        let added = [("output", Field::Output), ("link", Field::Link), ("retry", Field::Retry)];
        for (name, field) in added {
            parameters.insert(name.to_owned(), self.field(field));
        }
    }

    /// Returns whether the message reports a problem that a later success resolves.
    pub(super) fn is_failure(&self) -> bool {
        matches!(self.notification.occasion, Occasion::Failure | Occasion::Missing)
    }

    /// Returns whether this is a recovery whose detail counts the unresolved jobs of its action.
    fn leaves_work(&self) -> bool {
        let Notification { occasion, subject, detail, .. } = &self.notification;
        *occasion == Occasion::Recovery
            && subject.action().is_some()
            && !detail.as_stored().is_empty()
    }

    pub(super) fn is_success(&self) -> bool {
        matches!(self.notification.occasion, Occasion::Recovery | Occasion::Success)
    }

    pub(super) fn at(&self) -> Timestamp {
        let ms = i64::try_from(self.notification.at.as_ms()).ok();
        ms.and_then(|ms| Timestamp::from_millisecond(ms).ok()).unwrap_or_default()
    }
}
