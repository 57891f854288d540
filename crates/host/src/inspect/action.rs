//! `stint action check`: previews how a job would be started under the local configuration.

use std::fmt::Write as _;

use serde_json::json;
use stint_console::args::Output;
use stint_console::args::action::Check;
use stint_console::exit::Exit;
use stint_console::print;
use stint_console::usage::Usage;
use stint_server::config;
use stint_worker::{Confinement, Preview};

use crate::inspect;

/// Runs `stint action check`.
pub(crate) fn run(args: Check, output: Output) -> anyhow::Result<Exit> {
    let layers = crate::layers(&args.layered)?;
    let actions = config::all_actions(&layers)?;
    let file = args.layered.config.display();
    let Some(name) = args.name else {
        inspect::preflight(&layers)?;
        let names: Vec<_> = actions.keys().map(String::as_str).collect();
        print::text(&match output {
            Output::Table => {
                format!("{file}: {}: {}\n", print::counted(names.len(), "action"), names.join(", "))
            }
            Output::Json => format!("{}\n", json!({ "actions": names })),
        })?;
        return Ok(Exit::Done);
    };
    let Some(action) = actions.get(&name) else {
        let names: Vec<_> = actions.keys().map(String::as_str).collect();
        let known = names.join(", ");
        return Err(
            Usage(format!("{file} has no action \"{name}\"; available actions: {known}")).into()
        );
    };
    let parameters = stint_console::args::job_options::parameters(args.params)?;
    let preview = Preview::new(&name, action, parameters.into())
        .map_err(|why| Usage(format!("{file}: action \"{name}\": invalid job: {why}")))?;
    print::text(&match output {
        Output::Table => table(&preview),
        Output::Json => format!("{}\n", to_json(&preview)),
    })?;
    Ok(Exit::Done)
}

fn table(preview: &Preview) -> String {
    let mut text = String::new();
    let mut line = |label: &str, value: String| {
        // Writing to a `String` cannot fail.
        writeln!(text, "{label:<13} {value}").ok();
    };
    if let Some(container) = &preview.container {
        line("container", container.definition());
    }
    line("program", preview.program.display().to_string());
    for (number, argument) in preview.arguments.iter().enumerate() {
        line(&format!("argument {number}"), format!("{argument:?}"));
    }
    line("directory", preview.working_dir.display().to_string());
    for (label, value) in confinement_fields(&preview.confinement) {
        line(label, value);
    }
    for (name, value) in &preview.environment {
        line("environment", format!("{name}={value:?}"));
    }
    text
}

fn to_json(preview: &Preview) -> serde_json::Value {
    let confinement_fields: serde_json::Map<_, _> = confinement_fields(&preview.confinement)
        .into_iter()
        .map(|(label, value)| (label.replace(' ', "_"), value.into()))
        .collect();
    json!({
        "program": preview.program,
        "arguments": preview.arguments,
        "directory": preview.working_dir,
        "environment": preview.environment,
        "confinement": confinement_fields,
    })
}

/// Returns the configured user and resource limits as labelled values.
fn confinement_fields(confinement: &Confinement) -> Vec<(&'static str, String)> {
    let Confinement {
        user,
        group,
        umask,
        nice,
        memory_bytes,
        pids,
        cpu_time,
        open_files,
        private_pids,
    } = confinement.clone();
    [
        ("user", user),
        ("group", group),
        ("umask", umask.map(|mask| format!("{mask:03o}"))),
        ("nice", nice.map(|nice| nice.to_string())),
        ("memory", memory_bytes.map(|bytes| format!("{bytes} bytes"))),
        ("pids", pids.map(|pids| pids.to_string())),
        ("cpu time", cpu_time.map(|time| format!("{} s", time.as_secs()))),
        ("open files", open_files.map(|files| files.to_string())),
        ("private pids", private_pids.map(|is_wanted| is_wanted.to_string())),
    ]
    .into_iter()
    .filter_map(|(label, value)| Some((label, value?)))
    .collect()
}
