//! The settings of this host that its cron and systemd jobs depend on.

use std::fs;
use std::path::Path;

use stint_import::{Cron, Options, Tool};

/// Returns the hostname, which is also the `host` label of a worker on this host.
pub(super) fn name() -> Option<String> {
    let name = fs::read_to_string("/proc/sys/kernel/hostname").ok()?;
    Some(name.trim().to_owned()).filter(|name| !name.is_empty())
}

/// Detects the installed cron implementation and the environment variables that cron or systemd passes to
/// jobs.
pub(super) fn add_settings(tool: Tool, options: &mut Options) {
    if tool == Tool::Systemd {
        let mut files = ["/etc/locale.conf", "/etc/default/locale"].into_iter().map(variables);
        options.host_variables = files.find(|found| !found.is_empty()).unwrap_or_default();
        return;
    }
    let daemons = [("/usr/sbin/crond", Cron::Cronie), ("/usr/sbin/cron", Cron::Debian)];
    let Some((_, cron)) = daemons.into_iter().find(|(path, _)| Path::new(path).exists()) else {
        return;
    };
    // SUSE installs cronie as /usr/sbin/cron.
    let cron = if Path::new("/etc/debian_version").exists() { cron } else { Cron::Cronie };
    options.cron.get_or_insert(cron);
    // Cron loads these variables through PAM. It overrides PATH, unless it runs with -P as on Ubuntu.
    let unit = fs::read_to_string("/lib/systemd/system/cron.service").unwrap_or_default();
    let keeps_path =
        unit.lines().any(|line| line.starts_with("ExecStart=") && line.contains(" -P"));
    let all = ["/etc/environment", "/etc/default/locale"].into_iter().flat_map(variables);
    options.host_variables = all.filter(|(name, _)| keeps_path || name != "PATH").collect();
}

/// Reads a file of `NAME=VALUE` lines. A missing file has no variables.
fn variables(file: &str) -> Vec<(String, String)> {
    let variable = |line: &str| {
        let line = line.trim();
        let (name, value) = line.strip_prefix("export ").unwrap_or(line).split_once('=')?;
        let is_name =
            !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        let inside = |quote: char| value.strip_prefix(quote)?.strip_suffix(quote);
        let value = inside('"').or_else(|| inside('\'')).unwrap_or(value);
        (is_name && !name.starts_with("STINT_")).then(|| (name.to_owned(), value.to_owned()))
    };
    fs::read_to_string(file).unwrap_or_default().lines().filter_map(variable).collect()
}
