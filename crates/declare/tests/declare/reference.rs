//! Checks `docs/reference/jobs-file.md` against the parser.
//!
//! The parser's error for an unknown key lists the keys that it accepts, so a new key fails these tests until
//! the page documents it.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use stint_declare::{SourceFile, read};

/// A section of the page, which documents one TOML table.
struct Section {
    heading: &'static str,
    /// The start of a jobs file, up to and including the table's header.
    prefix: &'static str,
    /// The lines that make the table valid. An example overrides them.
    required: &'static [&'static str],
}

const fn section(
    heading: &'static str,
    prefix: &'static str,
    required: &'static [&'static str],
) -> Section {
    Section { heading, prefix, required }
}

const SECTIONS: &[Section] = &[
    section("Top level", "", &[]),
    section("Defaults", "[defaults]", &[]),
    section("Action", "[actions.a]", &["command = ['true']"]),
    section(
        "Step",
        "[actions.w.steps.first]\nshell = 'true'\n[actions.w.steps.s]",
        &["action = 'a'"],
    ),
    section("Parameter", "[actions.a]\nshell = 'true'\n[actions.a.parameters.p]", &[]),
    section("Backoff", "[actions.a]\nshell = 'true'\n[actions.a.backoff]", &["first = '1s'"]),
    section("Container", "[actions.a.container]", &["image = 'alpine'"]),
    section(
        "Trigger",
        "[actions.a]\nshell = 'true'\n[actions.a.trigger]",
        &["verify = 'github'", "secret = '{secret:s}'"],
    ),
    section("Schedule", "[[actions.a.schedules]]", &["schedule = '@daily'"]),
    section("Calendar", "[calendars.c]", &[]),
    section("Action config", "[action_configs.a]", &[]),
    section("Limit", "[limits.l]", &[]),
    section("Notify", "[defaults.notify]", &[]),
    section("Notifier", "[notifiers.n]", &["webhook = { url = 'https://example.org' }"]),
    section(
        "Mail",
        "[notifiers.n.mail]",
        &["to = 'a@example.org'", "from = 'b@example.org'", "server = 'example.org'"],
    ),
    section("Webhook", "[notifiers.n.webhook]", &["url = 'https://example.org'"]),
    section("Action notifier", "[notifiers.n]", &["action = 'a'"]),
    section("Storm", "[notifiers.n]\naction = 'a'\n[notifiers.n.storm]", &[]),
    section("Check", "[checks.c]", &[]),
    section("Cluster alerts", "[cluster]", &[]),
    section("Cluster backup", "[cluster.backup]", &["schedule = '@daily'", "directory = '/b'"]),
    section("Team", "[teams.t]", &[]),
];

/// Pairs of a key and the required key that it replaces.
const ALTERNATIVES: [(&str, &str); 5] = [
    ("shell", "command"),
    ("steps", "command"),
    ("approval", "action"),
    ("wait_for", "action"),
    ("mail", "webhook"),
];

/// The calendar file that the examples refer to.
const HOLIDAYS: &str = "BEGIN:VCALENDAR\nVERSION:2.0\nBEGIN:VEVENT\nUID:1\n\
    DTSTART;VALUE=DATE:20900101\nSUMMARY:Public holiday\nEND:VEVENT\nEND:VCALENDAR\n";

fn page() -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/jobs-file.md");
    fs::read_to_string(path).expect("the page is readable")
}

/// Returns the key of a `key = value` line, or the first part of a dotted key.
fn key_of(line: &str) -> &str {
    line.split([' ', '.']).next().unwrap_or_default()
}

/// Parses a jobs file and returns its error messages.
fn errors(text: &str) -> Vec<String> {
    let dir = tempfile::tempdir().expect("a temporary directory");
    fs::write(dir.path().join("holidays.ics"), HOLIDAYS).expect("the calendar is written");
    let mut source = SourceFile::of_text("jobs.toml", text);
    source.dir = Some(dir.path().to_owned());
    read(&[source]).err().into_iter().flatten().map(|problem| problem.message).collect()
}

impl Section {
    /// Returns the key and the example lines of each table row in this section.
    fn rows<'a>(&self, page: &'a str) -> Vec<(&'a str, Vec<&'a str>)> {
        let heading = format!("## {}", self.heading);
        let lines = page.lines().skip_while(|line| *line != heading).skip(1);
        let rows = lines.take_while(|line| !line.starts_with("## "));
        let parse = |row: &'a str| {
            let cells: Vec<_> =
                row.split('|').map(str::trim).filter(|cell| !cell.is_empty()).collect();
            let example = cells.iter().rev().nth(1).expect("the row has an example");
            let lines = example.split("<br>").map(|line| line.trim_matches('`')).collect();
            (cells.first().expect("the row has a key").trim_matches('`'), lines)
        };
        rows.filter(|line| line.starts_with("| `")).map(parse).collect()
    }

    /// Returns a complete jobs file that has `lines` in this section's table.
    fn file_with(&self, lines: &[&str]) -> String {
        let is_overridden = |required: &str| {
            let mut keys = lines.iter().map(|line| key_of(line));
            keys.any(|key| key == required || ALTERNATIVES.contains(&(key, required)))
        };
        let mut file = vec![self.prefix];
        file.extend(lines);
        file.extend(self.required.iter().filter(|line| !is_overridden(key_of(line))));
        file.join("\n")
    }

    /// Returns the keys that the parser accepts in this section's table.
    fn accepted_keys(&self) -> BTreeSet<String> {
        let errors = errors(&self.file_with(&["no_such_key = 1"]));
        let expected =
            errors.iter().find_map(|error| error.split_once("\"no_such_key\"; expected "));
        let (_, list) = expected.unwrap_or_else(|| panic!("{}: {errors:?}", self.heading));
        let list = list.trim_start_matches("one of ").split(" (").next().unwrap_or_default();
        let words = list.split([' ', ',', '"']).filter(|word| !["", "or"].contains(word));
        // A notifier's `storm` is parsed separately, so the error does not list it.
        let storm = (self.prefix == "[notifiers.n]").then_some("storm");
        words.chain(storm).map(str::to_owned).collect()
    }
}

#[test]
fn page_lists_exactly_the_accepted_keys() {
    let page = page();
    for section in SECTIONS {
        let listed = section.rows(&page).into_iter().map(|(key, _)| key.to_owned());
        assert_eq!(listed.collect::<BTreeSet<_>>(), section.accepted_keys(), "{}", section.heading);
    }
}

#[test]
fn example_of_each_key_parses() {
    let page = page();
    for section in SECTIONS {
        for (key, example) in section.rows(&page) {
            assert_eq!(example.first().map(|line| key_of(line)), Some(key), "{}", section.heading);
            let file = section.file_with(&example);
            assert_eq!(errors(&file), Vec::<String>::new(), "in:\n{file}");
        }
    }
}

/// Checks the keys and types of a value against the parts of JSON Schema that `json_schema` uses.
fn fits(value: &toml::Value, schema: &serde_json::Value, root: &serde_json::Value) -> bool {
    let target = schema.get("$ref").and_then(|it| root.pointer(it.as_str()?.strip_prefix('#')?));
    let part = |pointer: &str| target.unwrap_or(schema).pointer(pointer);
    let fits_part = |value, part: Option<_>| part.is_some_and(|schema| fits(value, schema, root));
    if let Some(forms) = part("/anyOf").and_then(|it| it.as_array()) {
        forms.iter().any(|form| fits(value, form, root))
    } else if let Some(values) = part("/enum").and_then(|it| it.as_array()) {
        values.contains(&serde_json::json!(value))
    } else if let Some(table) = value.as_table() {
        let of_key =
            |key| part(&format!("/properties/{key}")).or_else(|| part("/additionalProperties"));
        table.iter().all(|(key, value)| fits_part(value, of_key(key)))
    } else if let Some(items) = value.as_array() {
        items.iter().all(|item| fits_part(item, part("/items")))
    } else {
        part("/type").is_some_and(|name| {
            *name == value.type_str().replace("datetime", "string").replace("float", "number")
        })
    }
}

#[test]
fn example_of_each_key_fits_the_schema() {
    let page = page();
    let schema = stint_declare::json_schema();
    for section in SECTIONS {
        for (_, example) in section.rows(&page) {
            let file = section.file_with(&example);
            assert!(fits(&toml::from_str(&file).unwrap(), &schema, &schema), "{file}");
        }
    }
}

#[test]
fn introductory_example_parses() {
    let page = page();
    let (_, rest) = page.split_once("```toml\n").expect("the page has an example");
    let (example, _) = rest.split_once("```").expect("the example ends");
    assert_eq!(errors(example), Vec::<String>::new());
}
