//! Workflows in a jobs file: how they are read, written and compared, and their errors.

use stint_core::RuleKey;
use stint_declare::{Action, File, SourceFile, differences, read, write};

const NIGHTLY: &str = r#"set = "etl"

[actions.nightly]
deadline = "6h"
parameters.region = { default = "eu" }
max_running = 1

[actions.nightly.steps.shops]
shell = 'list-shops > "$STINT_RESULT"'
retries = 2
max_running = 3

[actions.nightly.steps.export]
skip_exit_codes = [3, 99]
for_each = "{result:shops}"
max_running = 8
parameters = { day = "{scheduled:date}", shop = "{item.id} in {region}" }
encodings.day = '{"type":"date"}'
command = ["export", "{param:shop}", "{param:region}"]

[actions.nightly.steps.review]
approval = { timeout = "4h", message = "Load it?" }
after = ["export"]

[actions.nightly.steps.load]
action = "load"
after = ["review"]
when = "always"
may_fail = true
parameters = { rows = "{result:export}" }

[[actions.nightly.schedules]]
schedule = "0 2 * * *"
"#;

fn parse(text: &str) -> Result<File, String> {
    let lines = |all: Vec<_>| all.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n");
    read(&[SourceFile::of_text("jobs.toml", text)]).map_err(lines)
}

#[test]
fn workflow_is_written_as_it_was_read() {
    assert_eq!(write(&parse(NIGHTLY).unwrap()), NIGHTLY);
}

#[test]
fn workspace_and_wait_are_written_as_they_were_read() {
    let text = "set = \"etl\"\n\n[actions.w]\nworkspace = true\n\n[actions.w.steps.a]\n\
        wait_for = { action = \"x\", offset = \"-2d\", timeout = \"6h\" }\n";
    let file = parse(text).unwrap();
    assert_eq!(write(&file), text);
}

#[test]
fn own_commands_become_ordinary_actions() {
    let file = parse(NIGHTLY).unwrap();
    let names: Vec<_> = file.actions.keys().collect();
    assert_eq!(names, ["nightly", "nightly.export", "nightly.shops"]);
    let shops = &file.actions["nightly.shops"];
    assert_eq!(Action::parse("nightly.shops", &shops.definition()).as_ref(), Ok(shops));
    assert!(file.rules.contains_key(&RuleKey::Limits("nightly.shops".into())));
    assert!(!file.rules.contains_key(&RuleKey::Limits("nightly.export".into())));
}

#[test]
fn workflow_is_rebuilt_from_its_offer() {
    let file = parse(NIGHTLY).unwrap();
    let nightly = &file.actions["nightly"];
    assert_eq!(Action::from_workflow_offer(&nightly.offer()).as_ref(), Some(nightly));
}

#[test]
fn default_placement_applies_only_to_commands() {
    let file = parse("defaults.where = 'gpu'\nactions.w.steps.a.shell = 'true'").unwrap();
    assert!(file.actions["w"].placement.is_none());
    assert!(file.actions["w.a"].placement.is_some());
}

#[test]
fn removed_step_loses_its_command_without_pruning() {
    let one = "[actions.w.steps]\na.shell = 'true'\n";
    let two = format!("{one}b = {{ shell = 'true', after = 'a' }}");
    let found = differences(&parse(&two).unwrap(), &parse(one).unwrap(), false);
    let found: Vec<_> = found.iter().map(ToString::to_string).collect();
    let graph = "~ action w\n    - steps.b = { after = [\"a\"] }";
    assert_eq!(found, [graph, "- action w.b\n    - shell = \"true\""]);
}

#[test]
fn errors_have_the_line_of_their_key() {
    for (lines, line, expected) in [
        ("action = 'x'\nafter = ['typo']", 5, "steps.b.after: there is no step \"typo\""),
        ("action = 'x'\nafter = 'b'", 5, "steps.b.after: these steps wait for each other: b -> b"),
        ("after = 'a'", 3, "steps.b: a step is a table with exactly one of"),
        ("action = 'x'\nshell = 'y'", 3, "steps.b: a step is a table with exactly one of"),
        ("action = 'x'\nretries = 1", 5, "steps.b: unknown key \"retries\""),
        ("shell = 'x'\naftr = 'a'", 5, "\"after\", \"when\""),
        ("shell = 'x'\nretries = 9999", 5, "steps.b.retries: 9999 is out of range"),
        ("action = 'x'\nmax_running = 2", 5, "steps.b.max_running: this requires `for_each`"),
        ("action = 'x'\nfor_each = '[]'\nmax_running = 0", 6, "0 is out of range"),
        ("action = 'x'\nparameters.p = '{item}'", 5, "steps.b.parameters: {item} exists only"),
        ("action = 'x'\nparameters.p = '{dya}'", 5, "the workflow has no parameter \"dya\""),
        ("command = ['x', '{param:p}']", 4, "steps.b.command: {param:p} cannot be filled"),
        (
            "shell = 'echo {result:a.id}'",
            4,
            "steps.b.shell: a result is passed only as a parameter",
        ),
        ("shell = 'x'\nschedules = []", 5, "a step cannot have a schedule"),
        ("command = ['x', '{result:a}']", 4, "a result or item is passed only as a parameter"),
        ("action = 'x'\nfor_each = ['a']", 5, "for_each: write the list as JSON in a string"),
        ("wait_for = { action = 'x', offset = '1d' }", 4, "not a number of days back"),
        ("wait_for.action = 'x'\nparameters.a = 'b'", 5, "runs no command"),
        ("action = 'x'\n[actions.w]\nworkspace = 'yes'", 6, "expected true, false or"),
        ("approval = true", 4, "steps.b.approval: invalid type"),
        ("action = 'x'\n[actions.w]\nretries = 1", 6, "a workflow cannot have the key \"retries\""),
        ("action = 'x'\n[actions.'w.a']\nshell = 'x'", 5, "the step \"a\" of the workflow \"w\""),
        (
            "action = 'x'\n[[actions.w.schedules]]\nschedule = '@daily'\nretries = 1",
            5,
            "schedules.retries: this does not apply",
        ),
    ] {
        let text = format!("[actions.w.steps.a]\nshell = 'true'\n[actions.w.steps.b]\n{lines}");
        let error = parse(&text).unwrap_err();
        let is_right = error.starts_with(&format!("jobs.toml:{line}:")) && error.contains(expected);
        assert!(is_right && error.lines().count() == 1, "{lines}: {error}");
    }
}

#[test]
fn workflow_needs_1_to_256_steps() {
    for count in [0, 257] {
        let steps: Vec<_> = (0..count).map(|n| format!("s{n}.action = 'noop'")).collect();
        let error = parse(&format!("[actions.w.steps]\n{}", steps.join("\n"))).unwrap_err();
        assert!(error.contains("actions.w.steps: a workflow must have 1 to 256 steps"), "{error}");
    }
}

#[test]
fn defaults_fill_in_what_an_own_command_does_not_set() {
    let short = "[actions.w]\ndefaults = { retries = 3, interpreter = '/bin/bash', environment = { A = '1', B = '2' } }\n\
                 steps.a = { shell = 'a', retries = 0, environment.B = '3' }\nsteps.b.command = ['b']\nsteps.c.action = 'c'";
    let long = "[actions.w]\nsteps.a = { shell = 'a', interpreter = '/bin/bash', environment = { A = '1', B = '3' } }\n\
                steps.b = { command = ['b'], retries = 3, environment = { A = '1', B = '2' } }\nsteps.c.action = 'c'";
    assert_eq!(parse(short).unwrap(), parse(long).unwrap());
}

#[test]
fn bad_defaults_are_refused() {
    let steps = (0..256).map(|n| format!("steps.s{n}.shell = 'a'\n")).collect::<Vec<_>>().concat();
    let large = format!("defaults.description = '{}'\n{steps}", "x".repeat(200_000));
    for (text, expected) in [
        ("defaults.when = 'always'\nsteps.a.shell = 'a'", "`when` cannot have a default"),
        ("defaults.retries = 1\nsteps.a.action = 'a'", "this workflow has none"),
        ("defaults = 1\nsteps.a.shell = 'a'", "expected a table"),
        ("defaults.retrys = 1\nsteps.a.shell = 'a'", "jobs.toml:2:"),
        (&large, "too large"),
    ] {
        let problem = parse(&format!("[actions.w]\n{text}")).unwrap_err();
        assert!(problem.contains(expected), "{problem}");
    }
}

#[test]
fn the_newest_keys_of_a_step_need_level_seven() {
    for (old, new) in [
        ("\"always\"", "\"none_failed\""),
        (":date}", ":date-1d|%Y}"),
        ("list-shops", "ls $STINT_FIRST_RUN_ID"),
    ] {
        let text = NIGHTLY.replace(old, new);
        let file = parse(&text).unwrap();
        assert_eq!(write(&file), text);
    }
}

#[test]
fn steps_that_cannot_work_are_reported() {
    let crossed = "uses = ['db']\nsteps.a = { uses = ['api'], shell = 'a' }\n[actions.v]\nuses = ['api']\nsteps.a.shell = 'a'";
    for (text, expected) in [
        (
            "steps.a = { environment.D = '{scheduled:date}', shell = 'a' }",
            Some("environment.D: {scheduled:date} is not filled in"),
        ),
        ("steps.a = { for_each = '[1]', shell = 'echo {item}' }", Some("{item} is not filled in")),
        ("steps.a = { for_each = '[1]', shell = 'echo ${item}' }", None),
        ("steps.a = { for_each = 'a,b', shell = 'a' }", Some("is not a JSON array")),
        (
            "steps.a = { parameters.d = '{scheduled:date|%Q}', shell = 'a' }",
            Some("invalid offset or format"),
        ),
        (
            "steps.a.action = 'v'\nsteps.b = { parameters.x = '{result:a}', shell = 'a' }\n[actions.v]\nsteps.a.shell = 'a'",
            Some("has no result"),
        ),
        ("steps.a.shell = 'ls $STINT_WORKSPACE'", Some("add `workspace = true`")),
        (
            "workspace = true\nsteps.a.action = 'v'\n[actions.v]\nsteps.a.shell = 'ls $STINT_WORKSPACE'",
            None,
        ),
        (crossed, None),
        (&format!("{crossed}\nsteps.a.uses = ['db']"), Some("limits api, db: runs can deadlock")),
    ] {
        let warnings: Vec<_> = match parse(&format!("[actions.w]\n{text}")) {
            Ok(file) => file.warnings().collect(),
            Err(error) => vec![error],
        };
        assert_eq!(warnings.len(), usize::from(expected.is_some()), "{text}: {warnings:?}");
        assert!(warnings.concat().contains(expected.unwrap_or_default()), "{warnings:?}");
    }
}

#[test]
fn pipeline_keys_are_written_as_they_were_read() {
    let text = "set = \"etl\"\n\n[actions.w]\nworkspace = \"until_success\"\n\n[actions.w.steps.a]\n\
        wait_for = { action = \"x\", by = \"period\", timeout = \"2h\" }\n\n[actions.w.steps.b]\n\
        for_each = \"[1]\"\nmax_failures = 0\nshell = \"true\"\nworking_dir = \"{workspace}/in\"\n";
    let file = parse(text).unwrap();
    assert_eq!(write(&file), text);
}

#[test]
fn misplaced_pipeline_keys_are_rejected() {
    for (keys, expected) in [
        ("steps.a = { shell = 'a', max_failures = 0 }", "requires `for_each`"),
        ("steps.a.wait_for = { action = 'x', by = 'period', offset = '-1d' }", "selects a date"),
        ("steps.a = { shell = 'a', working_dir = '{workspace}x' }", "absolute path"),
        ("schedules = [{ schedule = '@daily', every = '2w' }]", "counts from the date in `starts`"),
        ("schedules = [{ schedule = '@weekly', starts = 2027-01-04, every = '7d' }]", "no tick"),
        ("schedules = [{ schedule = '@daily', starts = 2027-01-04, every = '5m' }]", "@every 5m"),
        ("schedules = [{ schedule = '@daily', shift = 'next' }]", "add `except` or `only`"),
        (
            "schedules = [{ schedule = '@every 1h', shift = 'next', only = ['a'] }]",
            "no time of day",
        ),
        ("schedules = [{ schedule = '@daily', expires = '0s' }]", "zero"),
    ] {
        let error = parse(&format!("[actions.w]\n{keys}")).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn hopeless_pipelines_get_a_warning() {
    let start = "[actions.x]\nshell = 'x'\nschedules = [{ schedule = '@hourly' }]\n\
        [actions.w]\nworkspace = true\nschedules = [{ schedule = '@hourly' }]\n\
        steps.a = { shell = 'a', skip_exit_codes = [9] }\n[actions.w.steps.b]\n";
    for (keys, expected) in [
        ("wait_for = { action = 'x', timeout = '2h' }", "up to 23h after"),
        ("wait_for = { action = 'x', timeout = '2h', by = 'period' }", ""),
        ("wait_for = { action = 'x', timeout = '2h', offset = '-1d' }", ""),
        ("shell = 'b'\nwhen = 'none_failed'\nparameters.x = '{result:a}'", "|default=VALUE}"),
        ("shell = 'b'\nwhen = 'none_failed'\nparameters.x = '{result:a|default=}'", ""),
        ("shell = 'rm a'\nwhen = 'always'\nworking_dir = '{workspace}'", "until_success"),
        ("shell = 'ls $STINT_WORKSPACE'\nwhen = 'always'", ""),
    ] {
        let found: String = parse(&format!("{start}{keys}")).unwrap().warnings().collect();
        assert!(
            found.contains(expected) && found.is_empty() == expected.is_empty(),
            "{keys}: {found}"
        );
    }
}
