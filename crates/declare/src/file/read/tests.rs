//! Tests parsing of jobs files, and the errors for invalid ones.

use super::*;
use stint_core::ActionName;

use crate::{SourceFile, write};

fn read_one(text: &str) -> Result<File, Vec<String>> {
    read(&[SourceFile::of_text("jobs.toml", text)])
        .map_err(|problems| problems.iter().map(ToString::to_string).collect())
}

#[test]
fn a_trigger_needs_no_other_required_parameter() {
    let action = "[actions.a]\ntrigger = { verify = 'github', secret = '{secret:s}' }\n";
    for (rest, is_refused) in [
        ("command = ['a', '{param:payload}', '{param:event}']", false),
        ("command = ['a', '{param:host}']", true),
        ("shell = 'a'\nparameters.host.required = true", true),
        ("steps.one.shell = 'a'\nparameters.host.required = true", true),
        ("command = ['a', '{param:host}']\nparameters.host.default = 'x'", false),
        ("command = ['a', '{param:host}']\n[action_configs.a]\nparameters.host = 'x'", false),
    ] {
        let problems = read_one(&format!("{action}{rest}")).err().unwrap_or_default();
        assert_eq!(problems.len(), usize::from(is_refused), "{rest}: {problems:?}");
        assert!(problems.iter().all(|it| it.contains("\"host\" is required")), "{problems:?}");
    }
}

const JOBS: &str = r#"
set = "shop"
[defaults]
time_zone = "Europe/Berlin"

[calendars.holidays]
dates = ["2026-12-25", 2026-12-26]

[actions.backup]
description = "Dumps the shop's database."
shell = 'pg_dump shop | zstd > "/backup/$(date +%F).zst"'
user = "postgres"
retries = 2
deadline = "2h"
[[actions.backup.schedules]]
schedule = "30 2 * * *"
[[actions.backup.schedules]]
name = "before-weekend"
schedule = "TZ=UTC 0 18 * * FRI"
except = ["holidays"]
paused = true

[actions.sync]
command = ["/usr/local/bin/sync", "--customer", "{param:customer}"]
[[actions.sync.schedules]]
schedule = "*/5 * * * *"
overlap = "skip"
parameters = { customer = 17 }

[[actions.noop.schedules]]
schedule = "@every 1h"

[action_configs.backup]
parameters = { keep = "7d" }
"#;

#[test]
fn reads_actions_and_schedules() {
    let file = read_one(JOBS).unwrap();
    assert_eq!(file.set, "shop");
    assert!(read_one("set = \"shop\"").unwrap().actions.is_empty());
    let names: Vec<_> = file.actions.keys().map(ActionName::as_str).collect();
    assert_eq!(names, ["backup", "sync"]);
    let schedules = file.schedules.iter().map(|schedule| {
        let zone = schedule.time_zone.as_deref().unwrap_or("UTC");
        let name = schedule.name.as_deref().unwrap_or("-");
        format!("{} {name} {} {zone}", schedule.action, schedule.schedule)
    });
    assert_eq!(
        schedules.collect::<Vec<_>>(),
        [
            "backup - 30 2 * * * Europe/Berlin",
            "backup before-weekend 0 18 * * FRI UTC",
            "noop - @every 1h Europe/Berlin",
            "sync - */5 * * * * Europe/Berlin",
        ]
    );
    assert_eq!(file.calendars["holidays"].dates.len(), 2);
    assert_eq!(file.action_configs["backup"].get("keep"), Some("7d"));
    assert_eq!(read_one(&write(&file)).as_ref(), Ok(&file), "{}", write(&file));
}

#[test]
fn a_zone_prefix_overrides_the_default_but_not_time_zone() {
    let schedule = "[[actions.noop.schedules]]\nschedule = 'TZ=Asia/Tokyo @daily'\n";
    let text = format!("[defaults]\ntime_zone = 'Europe/Berlin'\n{schedule}");
    assert_eq!(read_one(&text).unwrap().schedules[0].time_zone.as_deref(), Some("Asia/Tokyo"));
    let both = format!("{text}{schedule}name = 'b'\ntime_zone = 'Europe/Berlin'\n");
    let problems = read_one(&both).unwrap_err();
    assert!(matches!(&problems[..], [one] if one.starts_with("jobs.toml:6:12: ")), "{problems:?}");
}

#[test]
fn reports_all_errors_with_file_line_and_key() {
    let text = r#"
notify = 1
[actions.a]
comand = ["a"]
shell = "a"
retries = 9999
umask = 22
[[actions.a.schedules]]
schedule = "61 * * * *"
soon = "5m"
[[actions.a.schedules]]
[actions.b]
command = ["b", "{param"]
working_dir = "here"
[actions.sleep]
command = ["sleep"]
[calendars.c]
dates = ["25.12.2026"]
"#;
    let found = read_one(text).unwrap_err();
    let expected = [
        ("2:1: ", "unknown key \"notify\""),
        ("4:1: ", "actions.a: unknown key \"comand\""),
        ("6:11: ", "actions.a.retries: 9999 is out of range"),
        ("7:9: ", "actions.a.umask: "),
        ("9:12: ", "actions.a.schedules.schedule: "),
        ("10:1: ", "actions.a.schedules: unknown key \"soon\""),
        ("11:1: ", "actions.a.schedules: missing key \"schedule\""),
        ("13:11: ", "actions.b.command: "),
        ("14:15: ", "actions.b.working_dir: "),
        ("15:10: ", "actions.sleep: this action is built in"),
        ("18:", "calendars.c.dates"),
    ];
    assert_eq!(found.len(), expected.len(), "{found:#?}");
    for (found, (place, what)) in found.iter().zip(expected) {
        assert!(
            found.starts_with(&format!("jobs.toml:{place}")) && found.contains(what),
            "{found}"
        );
    }
}

#[test]
fn cross_reference_errors_have_a_location() {
    for (text, words) in [
        (
            "[actions.a]\ncommand = [\"a\", \"{param:b}\"]\n[[actions.a.schedules]]\nschedule = '@daily'",
            "the parameter \"b\" is missing",
        ),
        (
            "[[actions.a.schedules]]\nschedule = '@daily'\n[[actions.a.schedules]]\nschedule = '@hourly'",
            "only one schedule can be unnamed",
        ),
        (
            "[actions.a]\nshell = 'a'\nworking_dir = 'b'",
            "actions.a.working_dir: must be an absolute path",
        ),
        ("[calendars.a]\nfile = '/etc/passwd'", "files are not read here"),
        ("exclusive = 'yes'", "exclusive: expected true or false"),
        ("[defaults]\ntime_zone = 'Berlin'", "unknown time zone"),
        ("[replica]\nid = '1'", "replica's own configuration"),
        ("[actions]\na = 1", "actions.a: expected a table"),
        ("actions = 1", "write one [actions.NAME]"),
        ("[actions.a]\nshell = 'a'\nwhere = 'zone = eu'", "3:9: actions.a.where: at character 6"),
        ("[defaults]\nprefer = 'near'", "defaults.prefer: expected \"spread\""),
        ("[actions.a]\nshell = 'a'\nreuse = 1000000000", "actions.a.reuse: 1000000000 is out of"),
        ("[actions.a]\ncommand = ['a', '{param:b}']\nreuse = 9", "keep the first job's value"),
        ("[actions.a]\ncontainer.image = 'a'\nreuse = 9", "its own container"),
        ("[actions.a]\ncontainer.image = 'a'\npreload = true", "a.preload: cannot be combined"),
        ("[actions.a]\ncommand = ['a', '{param:b}']\npreload = true", "a.preload: the command"),
        ("[actions.a]\nprefetch = 65", "a.prefetch: 65 is out of range"),
        ("[actions.a]\nprefetch = 2\nrate = '1/s'", "with `rate`"),
        ("[actions.a]\nprefetch = 2\nconcurrency_key = '{param:b}'", "with `concurrency_key`"),
        ("[actions.a]\nprefetch = 2\nshell = 'a'\non_worker_loss = 'abandon'", "lost worker"),
        ("[actions.a]\nprefetch = 2\nsteps.b.shell = 'a'", "with `steps`"),
        ("[actions.a]\nshell = 'a'\npreload = true\nleave_background = true", "with `preload`"),
        ("[actions.a]\ncontainer.image = 'a'\nnice = 9", "actions.a.nice: not supported"),
        ("[actions.a]\ncontainer = { image = 'a b' }", "is not an image"),
        ("[actions.a]\nshell = 'a'\ndescribe = true", "requires `application`"),
        ("[applications.a]\nmax_runing = 2", "has no effect"),
        ("[applications.a]\nschedules = []", "cannot have a default"),
        ("set = 'a b'", "set: "),
        ("# [actions.a]\n", "nothing is declared"),
    ] {
        let found = read_one(text).unwrap_err();
        assert!(found.len() == 1 && found[0].contains(words), "{text}: {found:?}");
    }
}

#[test]
fn non_toml_input_gets_a_line_or_an_import_hint() {
    let found = read_one("[actions.a]\nshell = \"a\nretries = 2 3\n").unwrap_err();
    assert!(found[0].starts_with("jobs.toml:2:"), "{found:?}");
    assert!(found.iter().any(|problem| problem.starts_with("jobs.toml:3:")), "{found:?}");
    for (text, import) in [
        ("0 3 * * * /bin/a\n", "crontab"),
        ("[Timer]\nPersistent=true\nOnCalendar=daily\n", "systemd"),
        ("apiVersion: batch/v1\nkind: CronJob\n", "kubernetes"),
        ("{\"name\": \"a\", \"schedule\": \"@daily\"}", "dkron"),
    ] {
        let found = read_one(text).unwrap_err();
        assert!(
            found.len() == 1 && found[0].contains(&format!("stint import {import}")),
            "{found:?}"
        );
    }
}

#[test]
fn placement_is_exported_and_diffed() {
    let text = "defaults = { where = 'zone == eu', prefer = 'pack' }\n[actions]\n\
        a = { shell = 'a', reuse = 100, schedules = [{ schedule = '@daily', everywhere = true }] }\n\
        b = { container.image = 'alpine', where = 'gpu' }\n\
        c = { shell = 'c', where = '', prefer = '' }";
    let other = SourceFile::of_text("other.toml", "actions.d.shell = 'd'");
    let file = read(&[SourceFile::of_text("jobs.toml", text), other]).unwrap();
    let places = file.actions.values().map(|action| {
        let placement = action.offer().placement?;
        Some(format!("{} {}", placement.selector.as_ref()?, placement.prefer?))
    });
    let places: Vec<_> = places.map(Option::unwrap_or_default).collect();
    assert_eq!(places, ["zone == eu pack", "gpu pack", "", ""]);
    assert_eq!(read_one(&write(&file)).as_ref(), Ok(&file), "{}", write(&file));
    for (from, to) in [("== eu", "== us"), ("100", "5"), ("true", "false"), ("alpine", "debian")] {
        let changed = read_one(&text.replace(from, to)).unwrap();
        assert_eq!(crate::differences(&file, &changed, false).len(), 1, "{from}");
    }
}

#[test]
fn several_files_are_merged() {
    let action = SourceFile::of_text("a.toml", "[actions.a]\nshell = 'a'\n");
    let schedule = SourceFile::of_text("b.toml", "[[actions.a.schedules]]\nschedule = '@daily'\n");
    let file = read(&[action.clone(), schedule]).unwrap();
    assert_eq!((file.actions.len(), file.schedules.len()), (1, 1));
    let again = SourceFile { name: "c.toml".to_owned(), ..action.clone() };
    let problems = read(&[action, again]).unwrap_err();
    assert_eq!(
        problems[0].to_string(),
        "c.toml:1:10: actions.a: this action is also declared in another file"
    );
}

#[test]
fn a_shell_line_in_command_suggests_shell() {
    let found = read_one("[actions.a]\ncommand = \"df -h /\"\n").unwrap_err();
    let [only] = found.as_slice() else { panic!("{found:?}") };
    assert!(
        only.starts_with("jobs.toml:2:11: actions.a.command: ")
            && only.contains("use the key \"shell\""),
        "{only}"
    );
}

#[test]
fn the_number_of_reported_problems_is_limited() {
    let text = |i| format!("[actions.a{i}]\nb{i} = 1");
    let text = (0..1_000).map(text).collect::<Vec<_>>().join("\n");
    let found = read_one(&text).unwrap_err();
    assert_eq!(found.len(), PROBLEMS_MAX);
    assert!(found[0].starts_with("jobs.toml:2:1: "), "{}", found[0]);
    let table = (0..1_000).map(|i| format!("b{i} = 1")).collect::<Vec<_>>().join("\n");
    assert_eq!(read_one(&format!("[actions.a]\n{table}")).unwrap_err().len(), 100);
}

#[test]
fn an_application_gives_its_actions_defaults_and_a_limit() {
    let text = "[actions]\n\
        a = { application = 'shop', tags = ['t'] }\n\
        b = { application = 'shop', retries = 1, children = true }\n\
        c = { application = 'shop', shell = 'c', environment.C = '3' }\n\
        [applications.shop]\ncommand = ['shop']\nretries = 3\nenvironment.A = '1'";
    let file = read_one(text).unwrap();
    let [plain, parent, own] = ["a", "b", "c"].map(|name| &file.actions[name]);
    assert_eq!((plain.defaults.retries, parent.defaults.retries), (Some(3), Some(1)));
    assert_eq!(own.environment.len(), 2);
    assert!(plain.shares_processes_with(parent) && !plain.shares_processes_with(own));
    assert_eq!(crate::application_in(&plain.definition()), Some("shop"));
    let needs = |name: &str| file.rules.get(&RuleKey::Limits(name.into())).map(Rule::needs);
    assert_eq!(needs("a"), Some(vec![RuleKey::Pool("application:shop".to_owned())]));
    assert_eq!(needs("b"), None);
    assert!(write(&file).contains("[applications.shop]\nmax_running = 20\n"));
    assert_eq!(read_one(&write(&file)).unwrap(), file);
}

#[test]
fn concurrency_lifts_the_default_limit_of_its_actions() {
    let text = "[actions]\na.application = 'shop'\nb.application = 'shop'\n\
        c = { application = 'shop', concurrency = 1 }\n\
        [applications.shop]\ncommand = ['shop']\nconcurrency = 200";
    let file = read_one(text).unwrap();
    let [first, second, alone] = ["a", "b", "c"].map(|name| file.actions[name].offer().traits);
    assert!(first.is_shared() && first == second && !alone.is_shared());
    assert_eq!(write(&file).matches("max_running = 20\n").count(), 1);
    let limits = &file.rules[&RuleKey::Limits("c".into())];
    assert!(matches!(limits, Rule::Limits(_, it) if it.own.max_running.is_some()));
    assert_eq!(read_one(&write(&file)).unwrap(), file);
}

#[test]
fn concurrency_refuses_what_needs_a_process_for_each_job() {
    let read = |keys: &str| read_one(&format!("[actions.a]\ncommand = ['a']\n{keys}"));
    for keys in [
        "cpu_time = '1s'",
        "disconnect_timeout = '1m'",
        "leave_background = true",
        "wait_for_background = true",
        "preload = true",
        "prefetch = 4",
        "container.image = 'alpine'",
    ] {
        read(&format!("concurrency = 1\n{keys}")).unwrap();
        let problems = read(&format!("concurrency = 2\n{keys}")).unwrap_err();
        assert!(problems[0].contains("concurrency"), "{problems:?}");
    }
    assert_eq!(
        [0, 4096, 4097].map(|it| read(&format!("concurrency = {it}")).is_ok()),
        [false, true, false]
    );
}
