//! The commands of a service, with their user, directory and environment.

use std::collections::BTreeMap;

use crate::limits::EXPANSION_BYTES_MAX;
use crate::options::Options;
use crate::plan::{Keys, Unsupported, Value};
use crate::shell;

use super::manager::Manager;
use super::unit::{Entry, Unit};
use super::words::{self, Argument, Piece};

/// The `PATH` of services. Debian 12 has the last two directories; elsewhere they are links to the others.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// One command of a service.
struct Command {
    arguments: Vec<Argument>,
    /// The suffix, such as `|| true`, that keeps a failure of this command from failing the job.
    on_failure: &'static str,
}

/// Reads one service.
struct Reader<'a> {
    name: Option<String>,
    manager: &'a Manager,
    unsupported: &'a mut Unsupported,
    environment: BTreeMap<String, String>,
    /// The environment files, which may set any variable.
    files: Vec<String>,
    /// Whether systemd set `HOME`, `USER`, `LOGNAME` and `SHELL`.
    has_login: bool,
    is_root: bool,
    /// Lines of the script that come before the commands.
    prologue: Vec<String>,
    expanded_bytes: usize,
}

/// Translates the service's commands, user, working directory and environment into action keys.
pub(super) fn run(
    service: &mut Unit,
    manager: &Manager,
    options: &Options,
    keys: &mut Keys,
    unsupported: &mut Unsupported,
) -> Result<(), String> {
    let mut reader = Reader {
        name: service.name.clone(),
        manager,
        unsupported,
        environment: options.host_variables.iter().cloned().collect(),
        files: Vec::new(),
        has_login: manager.is_user_instance,
        is_root: false,
        prologue: Vec::new(),
        expanded_bytes: 0,
    };
    reader.user(service, keys);
    reader.directory(service, keys);
    reader.environment(service);
    let mut commands = Vec::new();
    for key in ["ExecCondition", "ExecStartPre", "ExecStart", "ExecStartPost"] {
        for entry in service.all("Service", key) {
            commands.extend(reader.commands(&entry)?);
        }
    }
    let Reader { environment, files, prologue: mut lines, .. } = reader;
    keys.environment(environment);
    if !files.is_empty() {
        keys.set("environment_file", Value::Words(files));
    }
    match commands.as_slice() {
        [] => return Err(format!("{}: the service has no ExecStart", service.place)),
        [one] if lines.is_empty() && one.is_plain() => {
            keys.run(one.arguments.iter().map(|argument| argument.text.clone()).collect());
        }
        _ => {
            // systemd stops at the first failure, and never expands file name patterns.
            lines.insert(0, "set -ef".to_owned());
            lines.extend(commands.iter().any(Command::needs_eval).then(|| words::SPLIT.to_owned()));
            lines.extend(commands.iter().map(Command::line));
            keys.set("shell", format!("{}\n", lines.join("\n")));
        }
    }
    Ok(())
}

impl Reader<'_> {
    /// Expands the `%` specifiers in `text`, which is all or part of the value of `entry`.
    fn expand(&mut self, text: &str, entry: &Entry, home: Option<&str>) -> String {
        self.manager.expand(text, self.name.as_deref(), home).unwrap_or_else(|partly| {
            let why = "the value of a % specifier is unknown; replace it with a literal value";
            self.unsupported.add_and_pause(entry.display(), why);
            partly
        })
    }

    fn user(&mut self, service: &mut Unit, keys: &mut Keys) {
        let named = service.last("Service", "User");
        let mut user = named.map(|entry| self.expand(&entry.value, &entry, None));
        self.has_login |= user.is_some();
        if let Some(entry) = service.last("Service", "DynamicUser").filter(Entry::is_true) {
            let why = "there are no temporary users; the job runs as `user`, which must exist";
            self.unsupported.add(entry.display(), why);
            user.get_or_insert_with(|| "nobody".to_owned());
        }
        match user.or_else(|| self.manager.user.clone()) {
            Some(user) => {
                self.is_root = user == "root" || user == "0";
                keys.set("user", user);
            }
            None => self.unsupported.add_and_pause(
                format!("A user unit ({})", service.place),
                "its user is not known; import with --user NAME, or set `user`",
            ),
        }
        if let Some(entry) = service.last("Service", "Group") {
            keys.set("group", self.expand(&entry.value, &entry, None));
        }
    }

    fn directory(&mut self, service: &mut Unit, keys: &mut Keys) {
        let entry = service.last("Service", "WorkingDirectory");
        let value = match &entry {
            Some(entry) => self.expand(&entry.value, entry, Some("~")),
            None if self.manager.is_user_instance => {
                self.manager.home.clone().unwrap_or("~".to_owned())
            }
            None => return,
        };
        // With a `-`, a missing directory is not a failure.
        let optional = value.strip_prefix('-');
        let path = optional.unwrap_or(&value);
        let target = match path.strip_prefix('~') {
            Some("") => "~".to_owned(),
            Some(below) => format!("~/{}", shell::quoted(below.trim_start_matches('/'))),
            None if optional.is_some() => shell::quoted(path),
            None => return keys.set("working_dir", path),
        };
        let fallback = if optional.is_some() { " 2>/dev/null || cd /" } else { "" };
        self.prologue.push(format!("cd {target}{fallback}"));
    }

    fn environment(&mut self, service: &mut Unit) {
        self.environment.insert("PATH".to_owned(), PATH.to_owned());
        for entry in service.all("Service", "Environment") {
            let Some(words) = words::split(&entry.value) else {
                self.unsupported.add(entry.display(), "ignored, because it has an unclosed quote");
                continue;
            };
            if words.unknown_escape.is_some() {
                let why = "systemd ignored this line from the word with an unknown escape onwards";
                self.unsupported.add(entry.display(), why);
            }
            for word in
                words.commands.iter().flatten().take(words.unknown_escape.unwrap_or(usize::MAX))
            {
                let word = self.expand(word, &entry, None);
                match word.split_once('=').filter(|(name, _)| shell::is_name(name)) {
                    Some((name, value)) => drop(self.environment.insert(name.into(), value.into())),
                    None => self
                        .unsupported
                        .add(entry.display(), "systemd ignored words that are not NAME=VALUE"),
                }
            }
        }
        for entry in service.all("Service", "EnvironmentFile") {
            let file = self.expand(&entry.value, &entry, None);
            if file.contains('{') || file.contains("**") {
                self.unsupported.add_and_pause(
                    entry.display(),
                    "braces and ** are not supported; name each directory",
                );
            }
            self.files.push(file);
        }
    }

    /// Reads the commands of one `Exec` setting.
    fn commands(&mut self, entry: &Entry) -> Result<Vec<Command>, String> {
        let invalid = |why: &str| format!("{}: {why}", entry.display());
        let words = words::split(&entry.value)
            .ok_or_else(|| invalid("a quote is not closed, or an escape is not UTF-8"))?;
        let mut commands = Vec::new();
        for words in &words.commands {
            let Some((first, mut rest)) = words.split_first() else { continue };
            let program = first.trim_start_matches(['-', '@', ':', '+', '!', '|']);
            let prefixes = first.strip_suffix(program).unwrap_or_default();
            self.check(entry, prefixes, program);
            if prefixes.contains('@') {
                rest = rest.get(1..).unwrap_or_default();
            }
            let mut arguments = Vec::new();
            for word in [program].into_iter().chain(rest.iter().map(String::as_str)) {
                if prefixes.contains(':') {
                    arguments.push(Argument::of_text(self.expand(word, entry, None)));
                } else {
                    let word = self.expand(word, entry, Some("${HOME}"));
                    arguments.extend(self.substitute(&word, entry));
                }
            }
            if self.expanded_bytes > EXPANSION_BYTES_MAX {
                let limit = EXPANSION_BYTES_MAX >> 20;
                let place = &entry.place;
                return Err(format!(
                    "{place}: variables expand to more than the limit of {limit} MiB"
                ));
            }
            let on_failure = match entry.key.as_str() {
                _ if prefixes.contains('-') => " || true",
                "ExecCondition" => " || exit $(($? == 255))",
                _ => "",
            };
            commands.push(Command { arguments, on_failure });
        }
        Ok(commands)
    }

    /// Warns of the prefixes and program names whose effect is not reproduced.
    fn check(&mut self, entry: &Entry, prefixes: &str, program: &str) {
        let has_own_path = self.environment.get("PATH").is_some_and(|path| path != PATH);
        if prefixes.contains(['+', '!']) && !self.is_root {
            let why = "systemd ran this command as root; it would run as `user`";
            self.unsupported.add_and_pause(entry.display(), why);
        }
        for (applies, why) in [
            (prefixes.contains('@'), "the program gets its path as its name (argv[0])"),
            (prefixes.contains('|'), "the user's login shell does not read this command"),
            (
                has_own_path && !program.contains(['/', '%']),
                "the program is now looked up in the unit's PATH, not in systemd's",
            ),
        ] {
            if applies {
                self.unsupported.add(entry.display(), why);
            }
        }
    }

    /// Expands the variables in one word, which may become any number of arguments.
    fn substitute(&mut self, word: &str, entry: &Entry) -> Vec<Argument> {
        if let Some(name) = words::split_variable(word) {
            let Some(value) = self.value(name, entry) else {
                return vec![Argument::of_words(name)];
            };
            // systemd splits the value into words. Quotes group words, and a backslash escapes the next
            // character.
            return shell::split(&value).into_iter().map(Argument::of_text).collect();
        }
        let mut argument = Argument::default();
        for piece in words::pieces(word) {
            match piece {
                Piece::Text(text) => argument.text.push_str(text),
                Piece::Variable(name) => match self.value(name, entry) {
                    Some(value) => argument.text.push_str(&value),
                    None => argument.push_variable(name),
                },
            }
        }
        vec![argument]
    }

    /// Returns the value of a variable, or `None` if only the running job knows it.
    fn value(&mut self, name: &str, entry: &Entry) -> Option<String> {
        if self.expanded_bytes > EXPANSION_BYTES_MAX {
            return Some(String::new());
        }
        let known = self.environment.get(name);
        if known.is_none() && (name.ends_with("_DIRECTORY") || name.starts_with("XDG_")) {
            let why = format!("systemd may have set {name}; add it to `environment`");
            self.unsupported.add_and_pause(&entry.place, &why);
            return (!shell::is_name(name)).then(String::new);
        }
        let is_login_variable =
            self.has_login && ["HOME", "USER", "LOGNAME", "SHELL"].contains(&name);
        if !self.files.is_empty() && shell::is_name(name) || is_login_variable && known.is_none() {
            return None;
        }
        if known.is_none() {
            let why = format!("the unit does not set `{name}`, so it is empty, as under systemd");
            self.unsupported.add(&entry.place, &why);
        }
        self.expanded_bytes += known.map_or(0, String::len);
        Some(known.cloned().unwrap_or_default())
    }
}

impl Command {
    /// Returns whether the command can run without a shell.
    fn is_plain(&self) -> bool {
        self.on_failure.is_empty() && self.arguments.iter().all(|one| one.dynamic.is_empty())
    }

    /// Formats the command as a line of a shell script.
    fn line(&self) -> String {
        let needs_eval = self.needs_eval();
        let word = |argument: &Argument| {
            let word = argument.for_shell();
            if needs_eval && !argument.is_split { shell::quoted(&word) } else { word }
        };
        let words: Vec<_> = self.arguments.iter().map(word).collect();
        // The shell's own `echo` and `kill` differ from the programs.
        let is_built_in =
            words.first().is_some_and(|program| program == "echo" || program == "kill");
        let [eval, env] = [(needs_eval, "eval "), (is_built_in, "env ")]
            .map(|(is, word)| if is { word } else { "" });
        format!("{eval}{env}{}{}", words.join(" "), self.on_failure)
    }

    fn needs_eval(&self) -> bool {
        self.arguments.iter().any(|one| one.is_split)
    }
}
