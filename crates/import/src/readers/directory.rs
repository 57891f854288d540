//! Decides which files in a directory are imported, following each scheduler's own rules.

use crate::options::{Cron, Tool};

/// Returns why the file `name` in a directory is not imported, or `None` if it is.
pub fn skip_reason(tool: Tool, cron: Option<Cron>, name: &str) -> Option<&'static str> {
    let extension = name.rsplit_once('.').map_or("", |(_, extension)| extension);
    let unless = |extensions: &[&str], reason| (!extensions.contains(&extension)).then_some(reason);
    match tool {
        _ if name.starts_with('.') => Some("it is hidden"),
        Tool::Crontab => crontab(cron, name, extension),
        Tool::Systemd => unless(&["timer", "service"], "it is not a timer or a service"),
        Tool::Kubernetes => unless(&["yaml", "yml", "json"], "it is not a YAML or JSON file"),
        Tool::Dkron => unless(&["json"], "it is not a JSON file"),
    }
}

fn crontab(cron: Option<Cron>, name: &str, extension: &str) -> Option<&'static str> {
    let is_backup = name.starts_with('#')
        || name.ends_with('~')
        || ["rpmsave", "rpmorig", "rpmnew"].contains(&extension);
    let is_plain = name.chars().all(|c| c.is_ascii_alphanumeric() || "_-".contains(c));
    if is_backup {
        Some("cron ignores backup files")
    } else if is_plain || cron == Some(Cron::Cronie) {
        None
    } else {
        Some(
            "Debian cron reads only names made of letters, digits, \"_\" and \"-\"; if cronie ran it, \
             import with --cron cronie",
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_cron_has_its_own_file_name_rules() {
        for (name, by_debian, by_cronie) in [
            ("report_2-b", true, true),
            ("sync.cron", false, true),
            ("a b", false, true),
            ("report~", false, false),
            ("#report#", false, false),
            ("report.rpmnew", false, false),
            (".placeholder", false, false),
        ] {
            let is_read = |cron| skip_reason(Tool::Crontab, cron, name).is_none();
            assert_eq!(is_read(None), by_debian, "{name}");
            assert_eq!(is_read(Some(Cron::Cronie)), by_cronie, "{name}");
        }
    }
}
