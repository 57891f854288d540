//! Generates unique, deterministic action names from commands and descriptions.

use std::collections::{BTreeMap, BTreeSet};

use stint_core::{BUILT_IN_ACTIONS, limits};

use crate::options::{Options, Tool};
use crate::shell::{self, Token};

/// Allocates unique names.
#[derive(Debug, Default)]
pub(crate) struct Names {
    taken: BTreeSet<String>,
    /// The last number that was appended to each name.
    numbers: BTreeMap<String, u64>,
    /// The first part of every name.
    host: Option<String>,
    /// The part between the host and the name.
    scope: Option<String>,
}

/// The maximum length of a generated name.
const CHARS_MAX: usize = 40;

/// The longest name of a set, limit or notifier.
const LABEL_BYTES_MAX: usize = 64;

/// Space reserved for the number that makes a name unique.
const NUMBER_BYTES: usize = 8;

/// The words of a command that may become part of its name.
const WORDS_MAX: usize = 8;

/// Shell keywords that are followed by a command.
const KEYWORDS: &[&str] = &["if", "then", "elif", "else", "while", "until", "do", "{"];

/// Programs that start another program, whose name is more descriptive.
const WRAPPERS: &[&str] = &[
    "sudo",
    "env",
    "nice",
    "ionice",
    "nohup",
    "exec",
    "time",
    "command",
    "chronic",
    "setsid",
    "bash",
    "sh",
    "dash",
    "zsh",
    "python",
    "python2",
    "python3",
    "perl",
    "php",
    "ruby",
    "node",
    "java",
    "uv",
    "npx",
    "bundle",
    "flock",
    "timeout",
    "systemd-cat",
];

/// Setup commands that make poor names.
const SETUP_COMMANDS: &[&str] = &[
    "cd", "test", "[", "[[", "sleep", ".", "source", "export", "set", "umask", "echo", "mkdir",
    "exit", "true", ":", "which", "type", "fi", "for", "done", "case", "esac", "}",
];

/// File extensions that are dropped from names.
const EXTENSIONS: &[&str] =
    &["sh", "bash", "py", "pl", "rb", "php", "js", "ts", "jar", "bat", "exe", "timer", "service"];

impl Names {
    /// Creates an allocator for action names. They get the host as a prefix if the jobs are tied to one.
    pub(crate) fn for_actions(options: &Options) -> Self {
        Self { host: options.host.as_deref().map(label), ..Self::default() }
    }

    /// Puts `scope` between the host and all further names. It has no effect without a host.
    pub(crate) fn set_scope(&mut self, scope: Option<&str>) {
        self.scope = scope.map(slug).filter(|scope| !scope.is_empty());
    }

    /// Allocates `name`, with a number appended if it is taken.
    pub(crate) fn allocate(&mut self, name: &str) -> String {
        let is_invalid = |c: char| c.is_whitespace() || c.is_control();
        let name = if name.is_empty()
            || name.len() > limits::NAME_BYTES_MAX
            || name.contains(is_invalid)
        {
            slug(name)
        } else {
            name.to_owned()
        };
        self.allocate_numbered(self.qualified(if name.is_empty() { "job" } else { &name }))
    }

    /// Allocates a name made of the shortest prefix of `words` that is still free.
    pub(crate) fn allocate_from_words(&mut self, words: &[String]) -> String {
        let words: Vec<_> =
            words.iter().map(|word| slug(word)).filter(|word| !word.is_empty()).collect();
        for count in 1..=words.len() {
            let name = slug(&words.iter().take(count).cloned().collect::<Vec<_>>().join("-"));
            let name = self.qualified(&name);
            if self.is_free(&name) {
                self.taken.insert(name.clone());
                return name;
            }
        }
        self.allocate_numbered(self.qualified(words.first().map_or("job", String::as_str)))
    }

    /// Adds the host and the scope, without repeating a scope that the name already has.
    fn qualified(&self, name: &str) -> String {
        let Some(host) = &self.host else { return name.to_owned() };
        let name = match &self.scope {
            Some(scope) if scope.ends_with(&format!("-{name}")) => scope.clone(),
            Some(scope) if !format!("{name}-").starts_with(&format!("{scope}-")) => {
                format!("{scope}-{name}")
            }
            Some(_) | None => name.to_owned(),
        };
        shortened(&format!("{host}-{name}"), limits::NAME_BYTES_MAX - NUMBER_BYTES)
    }

    fn is_free(&self, name: &str) -> bool {
        !self.taken.contains(name) && !BUILT_IN_ACTIONS.contains(&name)
    }

    fn allocate_numbered(&mut self, name: String) -> String {
        let mut free = name.clone();
        let mut number = self.numbers.get(&name).copied().unwrap_or(1);
        while !self.is_free(&free) {
            number += 1;
            free = format!("{name}-{number}");
        }
        self.numbers.insert(name, number);
        self.taken.insert(free.clone());
        free
    }
}

/// Returns the name of the set: the host, the tool, and the reader's `scope` or else the name of the input.
pub(crate) fn set_name(tool: Tool, scope: Option<&str>, options: &Options) -> String {
    let input = options.input_name.as_deref().filter(|name| *name != tool.name());
    let parts = [options.host.as_deref(), Some(tool.name()), scope.or(input)];
    label(&parts.into_iter().flatten().collect::<Vec<_>>().join("-"))
}

/// Converts text to a valid set or limit name. Long texts are truncated with a hash suffix, so they stay
/// distinct.
pub(crate) fn label(text: &str) -> String {
    shortened(&full_slug(text), LABEL_BYTES_MAX - NUMBER_BYTES)
}

/// Replaces the end of a name that is longer than `bytes_max` with a hash.
fn shortened(name: &str, bytes_max: usize) -> String {
    if name.len() <= bytes_max {
        return name.to_owned();
    }
    let end = format!("-{:08x}", hash(name));
    let start = name.get(..name.floor_char_boundary(bytes_max - end.len())).unwrap_or_default();
    format!("{start}{end}")
}

/// Returns the FNV-1a hash of a text. Unlike the standard library's, it is the same in every release.
pub(crate) fn hash(text: &str) -> u32 {
    text.bytes().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193))
}

/// Converts text to a name of lowercase ASCII letters and digits separated by hyphens.
pub(crate) fn slug(text: &str) -> String {
    let cut: String = full_slug(text).chars().take(CHARS_MAX).collect();
    cut.trim_matches(['-', '_']).to_owned()
}

fn full_slug(text: &str) -> String {
    let mut slug = String::new();
    for c in deunicode::deunicode(text).chars() {
        if c.is_ascii_alphanumeric() || c == '_' {
            slug.push(c.to_ascii_lowercase());
        } else if !slug.ends_with('-') && c != '\'' {
            slug.push('-');
        }
    }
    slug.trim_matches(['-', '_']).to_owned()
}

/// Returns the words to name a command by: the program with its subcommand, followed by the arguments.
pub(crate) fn command_words(line: &str) -> Vec<String> {
    let mut words = first_command_words(line, true).unwrap_or_default();
    words.truncate(WORDS_MAX);
    // `certbot renew` is one name, as is `artisan schedule:run`.
    let is_subcommand = |word: &String| {
        word.starts_with(|c: char| c.is_ascii_alphabetic())
            && word.chars().all(|c| c.is_ascii_alphanumeric() || "-_:".contains(c))
    };
    if words.get(1).is_some_and(is_subcommand) {
        let subcommand = words.remove(1);
        if let Some(program) = words.first_mut() {
            *program = format!("{program}-{subcommand}");
        }
    }
    words
}

/// Returns the words of the first command in `line` that is not a setup command. With `is_outer`, a quoted
/// script, as in `sh -c`, is searched too.
fn first_command_words(line: &str, is_outer: bool) -> Option<Vec<String>> {
    let tokens = shell::tokens(line);
    let mut commands = tokens.split(|token| token.is_operator && !token.text.contains(['<', '>']));
    commands.find_map(|command| single_command_words(command, is_outer))
}

/// Returns the words of one command, starting with the program, or `None` for a setup command.
fn single_command_words(command: &[Token<'_>], is_outer: bool) -> Option<Vec<String>> {
    let mut words = Vec::new();
    let mut wrapper = None;
    // Whether the next word is the lock file of `flock` or the user of `sudo -u`.
    let mut is_operand = false;
    // The words after an operator are redirection targets.
    for token in command.iter().take_while(|token| !token.is_operator) {
        let text = token.text.trim_matches(['"', '\'']);
        let base = shell::base_name(text);
        if text.starts_with(['-', '$', '!']) && !text.contains('/') {
            is_operand |= wrapper == Some("sudo") && text == "-u";
            continue;
        }
        if words.is_empty() {
            let is_setting = text.split_once('=').is_some_and(|(name, _)| shell::is_name(name));
            let is_number = base.trim_end_matches(['s', 'm', 'h', 'd']).parse::<f64>().is_ok();
            if is_setting
                || is_number
                || KEYWORDS.contains(&text)
                || std::mem::take(&mut is_operand)
            {
                continue;
            }
            if is_outer && wrapper.is_some() && text.contains(' ') {
                let is_shell = matches!(wrapper, Some("sh" | "bash" | "dash" | "zsh" | "flock"));
                if is_shell || text.starts_with("sleep ") {
                    return first_command_words(&shell::unquoted(token.text), false)
                        .filter(|_| is_shell);
                }
                continue;
            }
            if SETUP_COMMANDS.contains(&base) {
                return None;
            }
            if WRAPPERS.contains(&base) {
                (wrapper, is_operand) = (Some(base), base == "flock");
                continue;
            }
        }
        words.push(without_extension(base).to_owned());
    }
    if words.is_empty() {
        words.extend(wrapper.filter(|wrapper| *wrapper != "exec").map(str::to_owned));
    }
    (!words.is_empty()).then_some(words)
}

fn without_extension(name: &str) -> &str {
    match name.rsplit_once('.') {
        Some((stem, ending)) if !stem.is_empty() && EXTENSIONS.contains(&ending) => stem,
        Some(_) | None => name,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn actions_are_named_after_their_program() {
        for (line, name) in [
            ("/usr/local/bin/backup.sh --all > /dev/null 2>&1", "backup"),
            ("cd /srv && ./manage.py clearsessions", "manage-clearsessions"),
            ("/usr/bin/php /app/artisan schedule:run >> /dev/null", "artisan-schedule-run"),
            (
                "test -x /usr/sbin/anacron || ( cd / && run-parts --report /etc/cron.daily )",
                "run-parts",
            ),
            ("PATH=/bin python3 -u /a/report.py", "report"),
            ("certbot -q renew", "certbot-renew"),
            ("echo hello", "job"),
            ("if [ -x /opt/alpha ]; then /opt/alpha; fi", "alpha"),
            ("for d in /a /b; do prune $d; done", "prune"),
            ("[ -x /opt/a ] || exit 0; { /opt/a; }", "a"),
            ("perl -e 'sleep int(rand(60))' && certbot -q renew", "certbot-renew"),
            ("flock -w 5 /tmp/a.lock timeout 5m /opt/sync.sh", "sync"),
            ("flock -n /tmp/a.lock -c 'cd /a && ./b.sh'", "b"),
            ("sudo -u shop nice -n 5 /opt/dump", "dump"),
        ] {
            assert_eq!(Names::default().allocate_from_words(&command_words(line)), name, "{line}");
        }
    }

    #[test]
    fn names_are_unique_and_avoid_built_in_actions() {
        let mut names = Names::default();
        let mut name = |line: &str| names.allocate_from_words(&command_words(line));
        assert_eq!(name("run-parts /etc/cron.daily"), "run-parts");
        assert_eq!(name("run-parts /etc/cron.weekly"), "run-parts-cron-weekly");
        assert_eq!(name("run-parts /etc/cron.weekly"), "run-parts-2");
        assert_eq!(name("/opt/noop.sh"), "noop-2");
        assert_eq!(names.allocate("a.b"), "a.b");
        assert_eq!(names.allocate("a.b"), "a.b-2");
        assert_eq!(names.allocate("Fichier propriétés"), "fichier-proprietes");
    }
}
