//! Validates the log filter. An unchecked typo would be treated as a target name and silently disable
//! logging.

use tracing_subscriber::EnvFilter;

/// The log targets of stint's crates.
const TARGETS: &[&str] = &[
    "stint",
    "stint_client",
    "stint_codec",
    "stint_consensus",
    "stint_core",
    "stint_declare",
    "stint_dispatch",
    "stint_drill",
    "stint_failpoint",
    "stint_gateway",
    "stint_guardian",
    "stint_import",
    "stint_oidc",
    "stint_outbound",
    "stint_pause",
    "stint_proto",
    "stint_schedule",
    "stint_storage",
    "stint_text",
    "stint_tls",
    "stint_top",
    "stint_trace",
    "stint_web",
    "stint_worker",
    "stint_worker_api",
];

/// Validates and normalizes a log filter.
pub(super) fn filter(raw: &str) -> Result<String, String> {
    let advice = "expected error, warn, info, debug, trace, off, or a filter like \
         info,stint_consensus=debug";
    // Span and field filters contain their own commas.
    let filter = if raw.contains(['[', '{']) {
        raw.to_owned()
    } else {
        let parts = raw.split(',').map(str::trim).filter(|target| !target.is_empty());
        let parts: Result<Vec<_>, _> = parts.map(directive).collect();
        parts.map_err(|invalid| format!("{invalid}; {advice}"))?.join(",")
    };
    if filter.is_empty() {
        return Err(format!("the filter is empty, so nothing would be logged; {advice}"));
    }
    match EnvFilter::builder().parse(&filter) {
        Ok(_) => Ok(filter),
        Err(error) => Err(format!("{error}; {advice}")),
    }
}

/// Validates one directive: a level, a target, or `target=level`.
fn directive(text: &str) -> Result<String, String> {
    let Some((target, raw)) = text.split_once('=') else {
        return match level(text) {
            Some(level) => Ok(level),
            None if is_known(text) => Ok(text.to_owned()),
            None => Err(format!("\"{text}\" is not a log level or a stint target")),
        };
    };
    // Only stint's own targets are checked, because the dependencies have hundreds.
    if crate_name(target).starts_with("stint") && !is_known(target) {
        return Err(format!(
            "unknown target \"{}\"; the targets are {}",
            crate_name(target),
            TARGETS.join(", ")
        ));
    }
    let level = level(raw).ok_or_else(|| format!("\"{raw}\" is not a log level"))?;
    Ok(format!("{target}={level}"))
}

fn is_known(target: &str) -> bool {
    let name = crate_name(target);
    TARGETS.contains(&name)
}

fn crate_name(target: &str) -> &str {
    target.split("::").next().unwrap_or(target)
}

fn level(word: &str) -> Option<String> {
    let word = word.trim().to_ascii_lowercase();
    match word.as_str() {
        "warning" => Some("warn".to_owned()),
        "off" | "error" | "warn" | "info" | "debug" | "trace" => Some(word),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_filters_are_normalized() {
        for (raw, expected) in [
            ("warning", "warn"),
            ("INFO", "info"),
            (" info , stint_gateway=Warning,", "info,stint_gateway=warn"),
            ("info,openraft=error", "info,openraft=error"),
            ("stint_consensus", "stint_consensus"),
            ("debug,stint_consensus::raft=off", "debug,stint_consensus::raft=off"),
            ("info,stint_gateway[request{id=a}]=debug", "info,stint_gateway[request{id=a}]=debug"),
        ] {
            assert_eq!(filter(raw).as_deref(), Ok(expected), "{raw}");
        }
    }

    #[test]
    fn filters_that_would_log_nothing_are_rejected() {
        for (raw, expected) in [
            ("wran", "\"wran\" is not a log level or a stint target"),
            ("info,verbose", "\"verbose\" is not a log level"),
            ("info,stint_consensu=debug", "unknown target \"stint_consensu\""),
            ("stint=loud", "\"loud\" is not a log level"),
            ("a=b=c", "is not a log level"),
            (" , ", "the filter is empty"),
            ("info,a[b=", "expected error, warn"),
        ] {
            let error = filter(raw).unwrap_err();
            assert!(error.contains(expected), "{raw}: {error}");
        }
    }

    #[test]
    fn the_server_logs_as_stint() {
        assert_eq!(crate_name(module_path!()), "stint");
    }

    #[test]
    fn every_crate_is_a_known_target() {
        let crates = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        for dir in std::fs::read_dir(crates).unwrap() {
            let name = dir.unwrap().file_name().into_string().unwrap().replace('-', "_");
            let target = if name == "stint" { name } else { format!("stint_{name}") };
            // The server logs as `stint`, and the others never log.
            let is_exempt = [
                "stint_server",
                "stint_bench",
                "stint_cli",
                "stint_console",
                "stint_credentials",
                "stint_host",
                "stint_program",
            ]
            .contains(&target.as_str());
            assert!(
                is_exempt || TARGETS.contains(&target.as_str()),
                "{target} is missing from TARGETS"
            );
        }
    }
}
