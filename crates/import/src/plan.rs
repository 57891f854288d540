//! What all readers make: actions in the order of the input, with what was said beside them.

use std::collections::BTreeMap;

use crate::shared::Mail;
use crate::shell;

/// A whole file of declarations.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Plan {
    /// What holds for all of it, in whole sentences.
    pub(crate) notes: Vec<String>,
    pub(crate) parts: Vec<Part>,
    /// What distinguishes this input from others of the same tool and host: a user, namespace or job.
    pub(crate) scope: Option<String>,
}

/// What stands in a file, from top to bottom.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Part {
    /// Lines of a comment that belongs to no action, as their owner has written them.
    Comment(Vec<String>),
    /// What is to be said of lines that became nothing.
    Remark(String),
    Action(Box<Action>),
}

/// One action with its schedules.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Action {
    pub(crate) name: String,
    /// Comments of its owner.
    pub(crate) above: Vec<String>,
    pub(crate) keys: Keys,
    /// What of it has no equal, and why.
    pub(crate) remarks: Vec<String>,
    pub(crate) schedules: Vec<Schedule>,
}

/// When it runs by itself.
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
    /// Comments that stood above it, and behind it.
    pub(crate) above: Vec<String>,
    pub(crate) beside: Option<String>,
}

/// The values that keys have.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Value {
    Text(String),
    Words(Vec<String>),
    Number(i64),
    True,
    False,
    Pairs(Vec<(String, String)>),
    /// Who is told of failures.
    Mail(Mail),
    /// The limit that stands for the lock on this file.
    Lock(String),
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Self::Text(text.to_owned())
    }
}

impl From<i64> for Value {
    fn from(number: i64) -> Self {
        Self::Number(number)
    }
}

impl From<String> for Value {
    fn from(text: String) -> Self {
        Self::Text(text)
    }
}

impl Keys {
    /// Sets a key, in place of what it was.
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

    /// Sets what runs: as a script if that reads better, or if it has braces, which are placeholders in a
    /// command.
    pub(crate) fn run(&mut self, words: Vec<String>) {
        if let [shell, flag, script] = words.as_slice()
            && flag == "-c"
            && let Some(interpreter) = interpreter(shell)
        {
            self.set("shell", script.as_str());
            if interpreter != USUAL_SHELL {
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

    /// The text of a key, if it has one.
    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        if let Value::Text(text) = self.get(name)? { Some(text) } else { None }
    }
}

/// What reads a script of which nothing else is said.
pub(crate) const USUAL_SHELL: &str = "/bin/sh";

/// The shell that a name means, if it is one.
pub(crate) fn interpreter(shell: &str) -> Option<&str> {
    match (shell, shell::base_name(shell)) {
        (_, "sh") => Some(USUAL_SHELL),
        ("bash", _) => Some("/bin/bash"),
        (_, "bash" | "dash" | "zsh" | "ksh" | "ash") if shell.starts_with('/') => Some(shell),
        _ => None,
    }
}

/// What was left out, by the reasons for it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct LeftOut {
    /// The settings of each reason, after the position at which the reason first occurred.
    reasons: BTreeMap<String, (usize, Vec<String>)>,
    /// Whether the job must not run before the user has edited it.
    pub(crate) needs_pause: bool,
}

impl LeftOut {
    pub(crate) fn add(&mut self, what: impl Into<String>, why: &str) {
        let position = self.reasons.len();
        let (_, all) = self.reasons.entry(why.to_owned()).or_insert((position, Vec::new()));
        let what = what.into();
        if all.last() != Some(&what) {
            all.push(what);
        }
    }

    /// Adds a setting without which the job could do harm, such as a part of a path.
    pub(crate) fn add_and_pause(&mut self, what: impl Into<String>, why: &str) {
        self.needs_pause = true;
        self.add(what, &format!("{why}. The schedules are paused until you remove `paused`"));
    }

    /// One remark for each reason.
    pub(crate) fn into_remarks(self) -> impl Iterator<Item = String> {
        let mut reasons: Vec<_> = self.reasons.into_iter().collect();
        reasons.sort_by_key(|(_, (position, _))| *position);
        reasons.into_iter().map(|(why, (_, all))| format!("{}: {why}.", all.join(", ")))
    }
}

impl Plan {
    /// Returns the name of the action if there is exactly one.
    pub(crate) fn only_action(&self) -> Option<&str> {
        let mut actions = self.actions();
        actions.next().filter(|_| actions.next().is_none()).map(|action| action.name.as_str())
    }

    pub(crate) fn actions(&self) -> impl Iterator<Item = &Action> {
        self.parts.iter().filter_map(|part| match part {
            Part::Action(action) => Some(&**action),
            Part::Comment(_) | Part::Remark(_) => None,
        })
    }

    pub(crate) fn actions_mut(&mut self) -> impl Iterator<Item = &mut Action> {
        self.parts.iter_mut().filter_map(|part| match part {
            Part::Action(action) => Some(&mut **action),
            Part::Comment(_) | Part::Remark(_) => None,
        })
    }
}
