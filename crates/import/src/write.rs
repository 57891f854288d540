//! Formats a plan as a declarations file.

use std::collections::BTreeMap;

use stint_declare::{SourceFile, read, toml_key, toml_string};

use crate::options::Options;
use crate::plan::shared::Shared;
use crate::plan::{Action, Item, Key, Keys, Plan, Schedule, Value};
use crate::{Imported, Warning};

/// The order of keys in the output: the command first, then the user, then the limits.
const ORDER: &[&str] = &[
    "description",
    "tags",
    "name",
    "schedule",
    "everywhere",
    "container",
    "command",
    "shell",
    "interpreter",
    "where",
    "working_dir",
    "environment",
    "environment_file",
    "user",
    "group",
    "umask",
    "nice",
    "memory",
    "pids",
    "open_files",
    "private_pids",
    "wait_for_background",
    "leave_background",
    "deadline",
    "stop_timeout",
    "retries",
    "on_worker_loss",
    "max_running",
    "uses",
    "notify",
    "time_zone",
    "overlap",
    "missed",
    "missed_window",
    "expires",
    "jitter",
    "paused",
];

/// The width at which lines are wrapped.
const WIDTH: usize = 100;

pub(crate) fn imported(plan: &Plan, set: &str, options: &Options) -> Imported {
    let mail_server = options.mail_server.as_deref();
    let mut file = File { sends_mail: mail_server.is_some(), ..File::default() };
    for note in &plan.notes {
        file.wrapped_comment(note);
    }
    file.blank_line();
    // `stint apply` looks for earlier imports of the same jobs only in a file with this key.
    file.line(&format!("set = {}\nexclusive = true", toml_string(set)));
    file.share(Shared::of(plan, options.host.as_deref()), mail_server);
    for part in &plan.parts {
        match part {
            Item::Comment(lines) => {
                file.blank_line();
                file.comment(lines);
            }
            Item::Remark(remark) => {
                file.blank_line();
                file.remark(None, remark);
            }
            Item::Action(action) => file.action(action),
        }
    }
    if plan.actions().next().is_some() {
        file.warn_if_invalid();
    }
    let schedules = plan.actions().map(|action| action.schedules.len()).sum();
    let File { text, warnings, .. } = file;
    let paused = plan.actions().filter(|action| action.needs_pause && !action.schedules.is_empty());
    Imported {
        paused: paused.map(|action| action.name.clone()).collect(),
        text,
        actions: plan.actions().count(),
        schedules,
        notes: plan.notes.clone(),
        warnings,
    }
}

#[derive(Default)]
struct File {
    text: String,
    warnings: Vec<Warning>,
    /// The position of each text in `warnings`.
    positions: BTreeMap<String, usize>,
    shared: Shared,
    /// Whether the mail server is known.
    sends_mail: bool,
}

impl File {
    /// Writes the notifiers and limits that actions refer to.
    fn share(&mut self, shared: Shared, mail_server: Option<&str>) {
        if !shared.notifiers.is_empty() {
            self.blank_line();
            self.remark(None, if self.sends_mail {
                "Mail is sent for failures and recoveries, not for every run with output; add `success` to \
                 `notify` for more. A server with a login needs `mail.password`."
            } else {
                "No mail is sent yet, because the mail server is not known. Import with --mail-server HOST:PORT, \
                 or set it below and uncomment the notifier and each `notify`."
            });
        }
        let prefix = if self.sends_mail { "" } else { "# " };
        for (mail, name) in &shared.notifiers {
            for line in mail.table(name, mail_server.unwrap_or("smtp.example.org:587")) {
                self.line(&format!("{prefix}{line}"));
            }
        }
        for (file, name) in &shared.limits {
            self.blank_line();
            self.wrapped_comment(&format!("Actions that lock {file} run one at a time."));
            self.line(&format!("[limits.{name}]\nmax_running = 1"));
        }
        self.shared = shared;
    }

    /// Writes an empty line, except at the start of the file.
    fn blank_line(&mut self) {
        if !self.text.is_empty() {
            self.text.push('\n');
        }
    }

    fn line(&mut self, line: &str) {
        self.text.push_str(line);
        self.text.push('\n');
    }

    /// Warns about settings that the other scheduler allows but `stint apply` would reject.
    fn warn_if_invalid(&mut self) {
        let problems = read(&[SourceFile::of_text("", &self.text)]).err().unwrap_or_default();
        if !problems.is_empty() {
            self.blank_line();
        }
        for problem in problems {
            let (line, message) = (problem.line, problem.message);
            self.remark(
                None,
                &format!("`stint apply` will refuse line {line} of the output: {message}."),
            );
        }
    }

    /// Writes comment lines from the input, which include their `#`.
    fn comment(&mut self, lines: &[String]) {
        for line in lines {
            // TOML comments may not contain control characters other than tabs.
            let plain: String = line.chars().filter(|c| *c == '\t' || !c.is_control()).collect();
            self.line(plain.trim_end());
        }
    }

    fn remark(&mut self, action: Option<&str>, remark: &str) {
        let at = *self.positions.entry(remark.to_owned()).or_insert(self.warnings.len());
        if at == self.warnings.len() {
            self.warnings.push(Warning { actions: Vec::new(), text: remark.to_owned() });
        }
        if let Some(warning) = self.warnings.get_mut(at)
            && warning.actions.last().map(String::as_str) != action
        {
            warning.actions.extend(action.map(str::to_owned));
        }
        self.wrapped_comment(remark);
    }

    /// Writes generated text as a wrapped comment.
    fn wrapped_comment(&mut self, words: &str) {
        let mut line = String::from("#");
        for word in words.split_whitespace() {
            let word: String = word.chars().filter(|c| !c.is_control()).collect();
            if line.len() > 1 && line.chars().count() + 1 + word.chars().count() > WIDTH {
                self.line(&line);
                line = String::from("#");
            }
            line.push(' ');
            line.push_str(&word);
        }
        self.line(&line);
    }

    fn action(&mut self, action: &Action) {
        self.blank_line();
        self.comment(&action.above);
        let name = toml_key(&action.name);
        self.line(&format!("[actions.{name}]"));
        self.keys(&action.keys);
        for remark in &action.remarks {
            self.remark(Some(&action.name), remark);
        }
        for schedule in &action.schedules {
            self.schedule(&action.name, schedule);
        }
    }

    fn schedule(&mut self, action: &str, schedule: &Schedule) {
        self.comment(&schedule.above);
        self.line(&format!("[[actions.{}.schedules]]", toml_key(action)));
        self.keys(&schedule.keys);
        for remark in &schedule.remarks {
            self.remark(Some(action), remark);
        }
    }

    fn keys(&mut self, keys: &Keys) {
        let place = |key: &&Key| ORDER.iter().position(|name| *name == key.name);
        let mut all: Vec<_> = keys.0.iter().collect();
        all.sort_by_key(place);
        for key in all {
            self.comment(&key.above);
            let lines = format_key(key, &self.shared, self.sends_mail);
            let count = lines.len();
            for (i, line) in lines.into_iter().enumerate() {
                match &key.beside {
                    Some(beside) if i + 1 == count => {
                        let plain: String = beside.chars().filter(|c| !c.is_control()).collect();
                        self.line(&format!("{line}  # {plain}"));
                    }
                    Some(_) | None => self.line(&line),
                }
            }
        }
    }
}

/// Formats a key and its value. A table that does not fit on one line gets one dotted key per line.
fn format_key(key: &Key, shared: &Shared, sends_mail: bool) -> Vec<String> {
    let name = key.name;
    let value = match &key.value {
        Value::Text(text) => toml_string(text),
        Value::Number(number) => number.to_string(),
        Value::True => "true".to_owned(),
        Value::False => "false".to_owned(),
        Value::Lock(file) => format!(
            "[\"{}\"]",
            shared.limits.get(file).expect("`Shared::of` names every lock and notifier")
        ),
        Value::Mail(mail) => {
            let to =
                shared.notifiers.get(mail).expect("`Shared::of` names every lock and notifier");
            let prefix = if sends_mail { "" } else { "# " };
            return vec![format!("{prefix}{name} = {{ failure = \"{to}\", recovery = \"{to}\" }}")];
        }
        Value::Words(words) => return vec![format_words(name, words)],
        Value::Pairs(pairs) => {
            let each = |(name, value): &(String, String)| {
                format!("{} = {}", toml_key(name), toml_string(value))
            };
            let pairs: Vec<_> = pairs.iter().map(each).collect();
            let short = format!("{name} = {{ {} }}", pairs.join(", "));
            if short.chars().count() <= WIDTH && !short.contains('\n') {
                return vec![short];
            }
            return pairs.iter().map(|pair| format!("{name}.{pair}")).collect();
        }
    };
    vec![format!("{name} = {value}")]
}

/// Formats an array of strings, wrapped if it does not fit on one line.
fn format_words(name: &str, words: &[String]) -> String {
    let words: Vec<_> = words.iter().map(|word| toml_string(word)).collect();
    let short = format!("{name} = [{}]", words.join(", "));
    if short.chars().count() <= WIDTH && !short.contains('\n') {
        return short;
    }
    let mut text = format!("{name} = [\n");
    let mut line = String::from("   ");
    for word in words {
        if line.len() > 3 && line.chars().count() + word.chars().count() + 2 > WIDTH {
            text.push_str(&line);
            text.push('\n');
            line = String::from("   ");
        }
        line.extend([" ", &word, ","]);
    }
    text.push_str(&line);
    text.push_str("\n]");
    text
}
