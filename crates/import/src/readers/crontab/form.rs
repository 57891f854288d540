//! Detects whether a crontab is in system form, with a user column before each command.

/// Common user names that are not also commands.
const USERS: &[&str] = &[
    "root",
    "www-data",
    "nobody",
    "postgres",
    "mysql",
    "apache",
    "nginx",
    "daemon",
    "ubuntu",
    "debian",
    "admin",
    "ec2-user",
    "pi",
    "vagrant",
    "deploy",
    "operator",
    "_apt",
    "munin",
    "smmsp",
    "list",
    "logcheck",
    "amavis",
    "httpd",
    "jenkins",
    "gitlab",
    "zabbix",
    "nagios",
    "prometheus",
    "grafana",
    "redis",
    "mongodb",
    "tomcat",
];

/// Common commands that look like user names.
const COMMANDS: &[&str] = &[
    "php",
    "python",
    "python2",
    "python3",
    "perl",
    "ruby",
    "node",
    "npm",
    "java",
    "bash",
    "sh",
    "zsh",
    "curl",
    "wget",
    "docker",
    "podman",
    "cd",
    "test",
    "echo",
    "sudo",
    "su",
    "env",
    "nice",
    "ionice",
    "flock",
    "timeout",
    "find",
    "rm",
    "cp",
    "mv",
    "cat",
    "tar",
    "rsync",
    "rclone",
    "restic",
    "borg",
    "certbot",
    "git",
    "make",
    "sleep",
    "date",
    "touch",
    "kill",
    "killall",
    "mail",
    "source",
    "exec",
    "export",
    "run-parts",
    "systemctl",
    "service",
    "apt",
    "apt-get",
    "dnf",
    "yum",
    "aws",
    "gcloud",
    "kubectl",
    "psql",
    "pg_dump",
    "mysqldump",
    "ntpdate",
    "logrotate",
    "sync",
    "man",
    "uv",
    "poetry",
    "rake",
    "bundle",
    "artisan",
    "drush",
    "wp",
    "composer",
    "chronic",
    "backup",
];

/// The kind of the first word after the schedule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Word {
    User,
    Command,
    Either,
}

/// Returns a warning if the entries could also be read in the other form.
pub(super) fn ambiguity_warning(entry_texts: &[&str], is_system: bool) -> Option<String> {
    let mut words = entry_texts.iter().filter_map(|rest| rest.split_whitespace().next());
    let first = words.clone().next()?;
    if is_system {
        return (!words.any(|user| USERS.contains(&user))).then(|| {
            format!("{first} was read as a user; if it is the program, import with --user NAME.")
        });
    }
    entry_texts
        .iter()
        .all(|rest| word(rest) == Word::Either)
        .then(|| format!("{first} was read as a program; if it is a user, import with --system."))
}

/// Returns whether the entries have a user column. `entry_texts` holds the text after each entry's schedule.
///
/// # Errors
/// Fails if only some entries have a user.
pub(super) fn is_system(text: &str, entry_texts: &[&str]) -> Result<bool, String> {
    let words: Vec<_> = entry_texts.iter().map(|rest| (word(rest), *rest)).collect();
    let first =
        |wanted: Word| words.iter().find(|(word, _)| *word == wanted).map(|(_, rest)| *rest);
    let columns = text.lines().filter(|line| line.starts_with('#')).any(has_user_column);
    match (first(Word::User), first(Word::Command)) {
        (Some(user), Some(command)) => Err(format!(
            "`{user}` starts with a user but `{command}` does not; choose the form with --system or --user NAME"
        )),
        (Some(_), None) => Ok(true),
        (None, Some(_)) => Ok(false),
        // Only a column header can distinguish `rsync alice` from `alice rsync`.
        (None, None) => Ok(columns && !entry_texts.is_empty()),
    }
}

fn word(rest: &str) -> Word {
    let (first, after) = rest.split_once([' ', '\t']).unwrap_or((rest, ""));
    let next = after.trim_start();
    let is_name = first.starts_with(|c: char| c.is_ascii_lowercase() || c == '_')
        && first.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || "_-".contains(c));
    if !is_name || next.is_empty() {
        return Word::Command;
    }
    if USERS.contains(&first) {
        return Word::User;
    }
    let second = next.split_whitespace().next().unwrap_or_default();
    let is_command = |word: &str| COMMANDS.contains(&word) || word.starts_with(['/', '[']);
    match (COMMANDS.contains(&first), is_command(second)) {
        (true, false) => Word::Command,
        (false, true) => Word::User,
        (false, false) if next.starts_with(['-', '>', '<', '|', '&', ';']) => Word::Command,
        (true, true) | (false, false) => Word::Either,
    }
}

/// Returns whether a comment is a column header with a user column.
fn has_user_column(line: &str) -> bool {
    let words: Vec<_> = line.split_whitespace().map(str::to_ascii_lowercase).collect();
    let is_user =
        |word: &String| matches!(word.as_str(), "user" | "user-name" | "username" | "who");
    words.iter().any(is_user)
        && words.iter().any(|word| word == "command" || word == "cmd")
        && words.len() >= 6
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_the_user_column() {
        for (entry_texts, is_system) in [
            (
                &["root cd / && run-parts /etc/cron.hourly", "operator /usr/libexec/save-entropy"]
                    [..],
                true,
            ),
            (&["scheduler ruby /home/a.rb"], true),
            (&["php /app/cron.php"], false),
            (&["/usr/bin/a", "cd /a && b"], false),
            (&["backup.sh"], false),
            (&["mycommand --all"], false),
            (&["rsync alice /a"], false),
        ] {
            assert_eq!(super::is_system("", entry_texts), Ok(is_system), "{entry_texts:?}");
        }
        let head = "# m h dom mon dow user command";
        assert_eq!(is_system(head, &["alice sync-all now"]), Ok(true));
        assert!(is_system("", &["root /a", "/b"]).unwrap_err().contains("--system"));
    }
}
