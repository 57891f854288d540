//! Recognizes the file formats of other schedulers.

/// A file format of another tool.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Foreign {
    /// The `stint import` subcommand that reads it, if any.
    pub import: Option<&'static str>,
    /// A description of the format and how to import it, for error messages.
    pub words: &'static str,
}

const CRONTAB: Foreign = by("crontab", "a crontab, which `stint import crontab` reads");
const SYSTEMD: Foreign = by("systemd", "a systemd unit, which `stint import systemd` reads");
const KUBERNETES: Foreign =
    by("kubernetes", "a Kubernetes manifest, which `stint import kubernetes` reads");
const DKRON: Foreign = by("dkron", "Dkron-style JSON, which `stint import dkron` reads");
const NOMAD: Foreign = Foreign { import: None, words: "a Nomad job, which cannot be imported" };
const GITHUB: Foreign =
    Foreign { import: None, words: "a GitHub workflow, which cannot be imported" };
const MARKUP: Foreign =
    Foreign { import: None, words: "XML or a web page, which cannot be imported" };

const fn by(import: &'static str, words: &'static str) -> Foreign {
    Foreign { import: Some(import), words }
}

/// Returns the format of `text` if it clearly belongs to another tool.
pub fn foreign(text: &str) -> Option<Foreign> {
    let lines = || {
        text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with(['#', ';']))
    };
    let has = |start: &str| lines().any(|line| line.starts_with(start));
    let is = |word: &str| lines().any(|line| line == word);
    let in_json = |name: &str| text.contains(&format!("\"{name}\""));
    let first = lines().next()?;
    if has("apiVersion:") && has("kind:") || in_json("apiVersion") && in_json("kind") {
        Some(KUBERNETES)
    } else if first.starts_with(['{', '[']) && in_json("schedule") {
        Some(DKRON)
    } else if ["[Timer]", "[Service]", "[Unit]"].into_iter().any(is) {
        Some(SYSTEMD)
    } else if has("job \"") && has("periodic {") {
        Some(NOMAD)
    } else if has("jobs:") && has("on:") {
        Some(GITHUB)
    } else if ["<?xml", "<!DOCTYPE", "<html"].into_iter().any(|start| first.starts_with(start)) {
        Some(MARKUP)
    } else {
        lines().any(is_entry).then_some(CRONTAB)
    }
}

/// Checks whether a line starts like a crontab entry.
fn is_entry(line: &str) -> bool {
    let names =
        ["reboot", "hourly", "daily", "midnight", "weekly", "monthly", "yearly", "annually"];
    let words: Vec<_> = line.split_whitespace().take(6).collect();
    let is_field = |word: &&&str| {
        word.starts_with(|c: char| c.is_ascii_digit() || c == '*')
            && !word.contains([':', '"', '='])
    };
    match words.as_slice() {
        [first, _, ..] if first.starts_with('@') => names.contains(&first.trim_start_matches('@')),
        // Check only the first three fields, because months and weekdays may be names.
        [fields @ .., _] if fields.len() >= 5 => {
            fields.iter().take(3).filter(is_field).count() == 3
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_files_of_other_schedulers() {
        for (text, import) in [
            ("# nightly\nMAILTO=a\n0 3 * * MON-FRI /bin/a\n", "crontab"),
            ("@daily /bin/a", "crontab"),
            ("[Unit]\nDescription=a\n[Timer]\n", "systemd"),
            ("---\napiVersion: batch/v1\nkind: CronJob\n", "kubernetes"),
            ("{\"kind\": \"List\",\n\"apiVersion\": \"v1\"}", "kubernetes"),
            ("[{\"name\": \"a\", \"schedule\": \"@daily\"}]", "dkron"),
        ] {
            let found = foreign(text).unwrap();
            assert!(found.words.contains(&format!("stint import {import}")), "{text}");
            assert_eq!(found.import, Some(import));
        }
        assert_eq!(foreign("job \"a\" {\n  periodic {\n"), Some(NOMAD));
        for text in ["", "# 0 3 * * * a\n", "[actions.a]\ncommand = [\"a\"", "a b c d e f g"] {
            assert_eq!(foreign(text), None, "{text}");
        }
    }
}
