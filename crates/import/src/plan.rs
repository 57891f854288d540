//! The intermediate form that all readers produce: actions in input order, with their comments and warnings.

pub(crate) mod literal;
pub(crate) mod shared;

use std::collections::BTreeMap;

use derive_more::From;
use stint_schedule::ScheduleError;

use crate::shell;
use shared::Mail;

/// The contents of a declarations file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Plan {
    /// Notes about the whole file, as full sentences.
    pub(crate) notes: Vec<String>,
    pub(crate) parts: Vec<Item>,
    /// The user, namespace or job name that distinguishes this import from others of the same tool and host.
    pub(crate) scope: Option<String>,
}

/// A top-level item of the file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Item {
    /// A standalone comment, copied from the input.
    Comment(Vec<String>),
    /// A warning about input that was not imported.
    Remark(String),
    Action(Box<Action>),
}

/// One action with its schedules.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Action {
    pub(crate) name: String,
    /// Comments copied from the input.
    pub(crate) above: Vec<String>,
    pub(crate) keys: Keys,
    /// Warnings about settings that have no equivalent.
    pub(crate) remarks: Vec<String>,
    pub(crate) schedules: Vec<Schedule>,
    /// Whether the job would do something else than before, so that the user has to edit it first.
    pub(crate) needs_pause: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Schedule {
    pub(crate) above: Vec<String>,
    pub(crate) keys: Keys,
    pub(crate) remarks: Vec<String>,
}

/// The keys of a table.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Keys(pub(crate) Vec<Key>);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Key {
    pub(crate) name: &'static str,
    pub(crate) value: Value,
    /// The comments above the key. `beside` is the comment at the end of its line.
    pub(crate) above: Vec<String>,
    pub(crate) beside: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, From)]
pub(crate) enum Value {
    #[from(String, &str)]
    Text(String),
    Words(Vec<String>),
    #[from]
    Number(i64),
    True,
    False,
    Pairs(Vec<(String, String)>),
    /// The recipients of failure mail.
    Mail(Mail),
    /// The shared limit that replaces a lock on this file.
    Lock(String),
}

impl Action {
    /// Drops the schedules that never fire, and pauses the others if the job needs an edit.
    pub(crate) fn finish_schedules(&mut self) {
        let never_fires = |schedule: &mut Schedule| {
            let read = stint_schedule::Schedule::parse(
                schedule.keys.text("schedule").unwrap_or_default(),
                None,
            );
            matches!(read, Err(ScheduleError::NeverFires { .. }))
        };
        for mut dropped in self.schedules.extract_if(.., never_fires) {
            let text = dropped.keys.text("schedule").unwrap_or_default();
            self.above.append(&mut dropped.above);
            self.remarks.push(format!(
                "The schedule {text} never fires, so it is omitted; use `stint job submit`."
            ));
        }
        for schedule in self.schedules.iter_mut().filter(|_| self.needs_pause) {
            schedule.keys.set("paused", Value::True);
        }
    }
}

impl Keys {
    /// Sets a key, replacing any previous value.
    pub(crate) fn set(&mut self, name: &'static str, value: impl Into<Value>) {
        self.remove(name);
        self.0.push(Key { name, value: value.into(), above: Vec::new(), beside: None });
    }

    pub(crate) fn remove(&mut self, name: &str) {
        self.0.retain(|key| key.name != name);
    }

    /// Sets `environment`, unless there are no variables. The last value of a name wins.
    pub(crate) fn environment(&mut self, pairs: impl IntoIterator<Item = (String, String)>) {
        let mut all = BTreeMap::new();
        all.extend(pairs);
        if !all.is_empty() {
            self.set("environment", Value::Pairs(all.into_iter().collect()));
        }
    }

    /// Sets the command. Uses `shell` if that is more readable or if the words contain braces, which are
    /// placeholders in `command`.
    pub(crate) fn run(&mut self, words: Vec<String>) {
        if let [shell, flag, script] = words.as_slice()
            && flag == "-c"
            && let Some(interpreter) = interpreter(shell)
        {
            self.set("shell", script.as_str());
            if interpreter != DEFAULT_SHELL {
                self.set("interpreter", interpreter);
            }
        } else if words.iter().any(|word| word.contains(['\n', '{', '}'])) {
            self.set("shell", shell::joined(&words));
        } else {
            self.set("command", Value::Words(words));
        }
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Value> {
        self.0.iter().find(|key| key.name == name).map(|key| &key.value)
    }

    pub(crate) fn get_mut(&mut self, name: &str) -> Option<&mut Value> {
        self.0.iter_mut().find(|key| key.name == name).map(|key| &mut key.value)
    }

    /// Returns the value of a key if it is a string.
    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        if let Value::Text(text) = self.get(name)? { Some(text) } else { None }
    }
}

/// The default interpreter of `shell`.
pub(crate) const DEFAULT_SHELL: &str = "/bin/sh";

/// Returns the `interpreter` value for a program if it is a known shell.
pub(crate) fn interpreter(shell: &str) -> Option<&str> {
    match (shell, shell::base_name(shell)) {
        (_, "sh") => Some(DEFAULT_SHELL),
        ("bash", _) => Some("/bin/bash"),
        (_, "bash" | "dash" | "zsh" | "ksh" | "ash") if shell.starts_with('/') => Some(shell),
        _ => None,
    }
}

/// The settings that were not imported, grouped by reason.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Unsupported {
    /// For each reason, the position of its first occurrence and its settings.
    reasons: BTreeMap<String, (usize, Vec<String>)>,
    /// Whether the job must not run before the user has edited it.
    needs_pause: bool,
}

impl Unsupported {
    pub(crate) fn add(&mut self, what: impl Into<String>, why: &str) {
        let position = self.reasons.len();
        let (_, all) = self.reasons.entry(why.to_owned()).or_insert((position, Vec::new()));
        let what = what.into();
        if all.last() != Some(&what) {
            all.push(what);
        }
    }

    /// Records an unsupported setting and pauses the schedules, because the job does something else without it.
    pub(crate) fn add_and_pause(&mut self, what: impl Into<String>, why: &str) {
        self.needs_pause = true;
        self.add(what, &format!("{why}. The schedules are paused until you set `paused = false`"));
    }

    /// Like [`Self::add`], but pauses the schedules if the setting `matters`.
    pub(crate) fn add_or_pause(&mut self, what: String, why: &str, matters: bool) {
        if matters { self.add_and_pause(what, why) } else { self.add(what, why) }
    }

    /// Gives the action one warning per reason.
    pub(crate) fn report(self, action: &mut Action) {
        action.needs_pause |= self.needs_pause;
        let mut reasons: Vec<_> = self.reasons.into_iter().collect();
        reasons.sort_by_key(|(_, (position, _))| *position);
        action.remarks.extend(
            reasons.into_iter().map(|(why, (_, all))| format!("{}: {why}.", all.join(", "))),
        );
    }
}

impl Plan {
    /// Returns the name of the first action. It tells imports apart, unlike a file name such as `cronjob.yaml`.
    pub(crate) fn first_action(&self) -> Option<&str> {
        self.actions().next().map(|action| action.name.as_str())
    }

    pub(crate) fn actions(&self) -> impl Iterator<Item = &Action> {
        self.parts.iter().filter_map(|part| match part {
            Item::Action(action) => Some(&**action),
            Item::Comment(_) | Item::Remark(_) => None,
        })
    }

    pub(crate) fn actions_mut(&mut self) -> impl Iterator<Item = &mut Action> {
        self.parts.iter_mut().filter_map(|part| match part {
            Item::Action(action) => Some(&mut **action),
            Item::Comment(_) | Item::Remark(_) => None,
        })
    }
}
