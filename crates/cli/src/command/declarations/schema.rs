//! `stint schema`. The descriptions that an editor shows come from the tables of the manual, which lists every key.

use serde_json::Value;
use stint_console::exit::Exit;

use crate::print;

const REFERENCE: &str = include_str!("../../../../../docs/reference/jobs-file.md");

pub(crate) fn run() -> anyhow::Result<Exit> {
    let mut schema = stint_declare::json_schema();
    add_descriptions(&mut schema, &["Top level"]);
    if let Some(action) = schema.pointer_mut("/definitions/action") {
        add_descriptions(action, &["Action"]);
    }
    print::line(&format!("{schema:#}"))?;
    Ok(Exit::Done)
}

/// Describes the keys of the tables in a schema, each from the first of these sections that has it.
fn add_descriptions(schema: &mut Value, sections: &[&str]) {
    for (keyword, part) in schema.as_object_mut().into_iter().flatten() {
        match (keyword.as_str(), part) {
            ("items" | "additionalProperties", inner) => add_descriptions(inner, sections),
            ("anyOf", Value::Array(forms)) => {
                for form in forms {
                    add_descriptions(form, sections);
                }
            }
            ("properties", Value::Object(keys)) => {
                for (key, value) in keys {
                    add_descriptions(value, sections_below(sections, key));
                    let text = sections.iter().find_map(|section| description(section, key));
                    if let Some((value, text)) = value.as_object_mut().zip(text) {
                        value.insert("description".to_owned(), text.into());
                    }
                }
            }
            (_, _) => {}
        }
    }
}

/// Returns the sections about the table under a key.
fn sections_below(sections: &[&str], key: &str) -> &'static [&'static str] {
    match key {
        "defaults" if sections.contains(&"Top level") => &["Defaults"],
        "defaults" => &["Action"],
        "sets" => &["Top level"],
        "steps" => &["Step", "Action"],
        "parameters" => &["Parameter"],
        "backoff" => &["Backoff"],
        "container" => &["Container"],
        "schedules" => &["Schedule"],
        "calendars" => &["Calendar"],
        "action_configs" => &["Action config"],
        "limits" => &["Limit"],
        "notify" => &["Notify"],
        "notifiers" => &["Notifier", "Action notifier"],
        "mail" => &["Mail"],
        "webhook" => &["Webhook"],
        "storm" => &["Storm"],
        "checks" => &["Check"],
        "cluster" => &["Cluster alerts"],
        "backup" => &["Cluster backup"],
        "teams" => &["Team"],
        _ => &[],
    }
}

/// Returns the description of a key with its default and an example.
fn description(section: &str, key: &str) -> Option<String> {
    let lines = REFERENCE.lines().skip_while(|line| line.strip_prefix("## ") != Some(section));
    let mut lines = lines.skip(1).take_while(|line| !line.starts_with("## "));
    let row =
        lines.find_map(|line| line.strip_prefix("| `")?.strip_prefix(key)?.strip_prefix("` |"))?;
    let mut cells = row.split(" |").map(str::trim).skip(1);
    let default = cells.next()?;
    let default = if default.is_empty() { String::new() } else { format!("Default: {default}. ") };
    let example = cells.next()?.split("<br>").next()?;
    Some(without_links(format!("{}\n\n{default}Example: {example}", cells.next()?).trim()))
}

/// Replaces Markdown links, which are relative to the manual, with their text.
fn without_links(mut text: &str) -> String {
    let mut plain = String::new();
    while let Some((before, target)) = text.split_once("](")
        && let Some((start, label)) = before.rsplit_once('[')
        && let Some((_, rest)) = target.split_once(')')
    {
        plain.extend([start, label]);
        text = rest;
    }
    plain + text
}
