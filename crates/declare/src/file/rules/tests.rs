//! Tests parsing and serializing of rules, and the errors for invalid ones.

use std::fmt::Write as _;

use proptest::prelude::*;
use stint_core::{KeyPart, Rule, RuleKey, Span};

use super::*;
use crate::{File, SourceFile, differences, read, write};

fn read_one(text: &str) -> Result<File, Vec<String>> {
    read(&[SourceFile::of_text("", text)])
        .map_err(|problems| problems.iter().map(ToString::to_string).collect())
}

/// Rules in canonical form.
const RULES: &str = r#"set = "shop"

[defaults]
notify = { failure = ["chat", "script"], worker_lost = [] }

[notifiers.script]
action = "page-me"
parameters = { team = "db" }
storm = { max = 3, within = "10m" }

[limits.database]
max_running = 5
rate = "100/15m"

[checks.bare]

[checks.old-backup]
slow = "1h"
expect_every = "23h"

[actions.noop]
max_running = 2

[actions.sync]
shell = "sync"
rate = "30/m"
burst = 5
concurrency_key = "{{a}}{param:customer}"
max_running_per_key = 2
uses = ["database"]
late = "10m"
slow = "auto"

[[actions.sync.schedules]]
schedule = "@daily"
slow = "1h30m"
notify = { failure = ["chat"] }
"#;

#[test]
fn rules_round_trip() {
    let file = read_one(RULES).unwrap();
    assert_eq!(write(&file), RULES);
    assert_eq!(file.actions.keys().collect::<Vec<_>>(), ["sync"]);
    let Rule::Limits(_, limits) = &file.rules[&RuleKey::Limits("sync".into())] else { panic!() };
    let rate = limits.own.rate.unwrap();
    assert_eq!((rate.count.get(), rate.per, rate.burst()), (30, Span::from_ms(60_000), 5));
    let key = [KeyPart::Text("{a}".into()), KeyPart::Parameter("customer".into())];
    assert_eq!(limits.per_key.as_ref().unwrap().key, key);
    let loose = RULES.replace("[\"chat\"]", "'chat'").replace("30/m", "30 / 60s");
    assert_eq!(read_one(&loose).as_ref(), Ok(&file));
    assert_eq!(write(&file.into_set("bar".into())), RULES.replace("shop", "bar"));

    let chat = "[notifiers.chat]\nstorm.max = 1\n[notifiers.chat.webhook]\nurl = '{secret:url}'";
    let file = read_one(chat).unwrap();
    assert_eq!((file.senders.len(), file.actions.len()), (1, 0));
    assert_eq!(read_one(&write(&file)), Ok(file));
}

#[test]
fn reports_all_invalid_rules_with_their_lines() {
    let lines = [
        ("[defaults]", ""),
        ("notify = 'ops'", "a table like { failure"),
        ("[actions.a]", ""),
        ("max_running = 0", "actions.a.max_running: 0 would block everything"),
        ("rate = '0/m'", "actions.a.rate: 0 would block everything"),
        ("burst = 2", ""),
        ("concurrency_key = '{customer}'", "actions.a.concurrency_key: "),
        ("max_running_per_key = 10001", "expected 1 to 10000"),
        ("late = '0s'", "actions.a.late: 0s is zero"),
        ("slow = 5", "actions.a.slow: 5 has no unit"),
        ("notify.failed = 'ops'", "actions.a.notify: unknown key \"failed\""),
        ("notify.failure = 'a, b'", "actions.a.notify.failure: \"a, b\": a name"),
        ("[actions.b]", ""),
        ("max_runing = 1", "\"max_running\""),
        ("burst = 2", "actions.b.burst: this requires a rate"),
        ("max_running_per_key = 1", "requires a concurrency key"),
        ("rate_per_key = '1/s'", "actions.b.rate_per_key: this requires a concurrency key"),
        ("ordered = true", "actions.b.ordered: this requires a concurrency key"),
        ("[limits.tenants]", ""),
        ("concurrency_key = '{param:payload.tenant}'", ""),
        ("ordered = true", ""),
        ("max_running_per_key = 2", "run one at a time"),
        ("burst_per_key = 2", "limits.tenants.burst_per_key: this requires a rate"),
        ("[limits.typo]", ""),
        ("concurrency_key = '{param:payload.}'", "has an empty name"),
        ("[actions.c]", ""),
        ("rate = 30", "write it like \"30/m\""),
        ("concurrency_key = 'customer'", "the same for all jobs"),
        ("slow = 'automatic'", "or use \"auto\""),
        ("[actions.d]", ""),
        ("rate = '5/0s'", "is not a rate"),
        ("concurrency_key = '{secret:a}'", "must not contain a secret"),
        ("[limits]", ""),
        ("requests_at_once = 1", "replica's own configuration"),
        ("[limits.a]", "limits.a: the limit is empty"),
        ("[checks.'a/b']", "checks.a/b: a name"),
        ("late = '1m'", "unknown key \"late\""),
        ("notify = { late = 'ops' }", "does not apply to a check"),
        ("slow = 'auto'", "a check does not support"),
        ("[notifiers.a]", "exactly one of"),
        ("[notifiers.b]", ""),
        ("action = 'notify a'", "notifiers.b.action: "),
        ("parameters = { job = 'a' }", "\"job\" is set by each notification"),
        ("storm = { max = 0 }", "notifiers.b.storm.max: 0"),
    ];
    let found = read_one(&lines.map(|(line, _)| line).join("\n")).unwrap_err();
    let expected = (1..).zip(lines).filter(|(_, (_, words))| !words.is_empty());
    assert_eq!(found.len(), expected.clone().count(), "{found:#?}");
    for (one, (line, (_, words))) in found.iter().zip(expected) {
        assert!(one.starts_with(&format!("{line}:")) && one.contains(words), "{words}: {found:#?}");
    }
}

#[test]
fn a_changed_rule_diffs_as_one_line() {
    let wanted = RULES.replace("slow = \"1h30m\"\n", "").replace("[actions.noop]", "[actions.own]");
    let mut text = String::new();
    for one in differences(&read_one(RULES).unwrap(), &read_one(&wanted).unwrap(), true) {
        assert!(one.is_rules_only, "{one}");
        writeln!(text, "{one}").unwrap();
    }
    let expected = "~ action noop\n    - max_running = 2\n~ action own\n    + max_running = 2\n\
                    ~ schedule of sync\n    - slow = \"1h30m\"\n";
    assert_eq!(text, expected);
}

#[test]
fn files_of_one_set_cannot_contradict_each_other() {
    let text = "[defaults]\nnotify.failure = 'a'\n[actions.a]\nmax_running = 1";
    let other = text.replace("'a'", "'b'");
    let found =
        read(&[SourceFile::of_text("a", text), SourceFile::of_text("b", &other)]).unwrap_err();
    let places: Vec<_> = found.iter().map(|one| (one.file.as_str(), one.line)).collect();
    assert_eq!(places, [("b", 2), ("b", 3)], "{found:?}");
}

#[test]
fn rules_in_a_replica_file_point_to_stint_apply() {
    let error_of = |text| misplaced(DeTable::parse(text).unwrap().get_ref()).map(|err| err.message);
    for (text, key) in [
        ("[actions.a]\nshell = 'a'\nlate = '1m'", "actions.a.late: "),
        ("[limits.database]\nmax_running = 1", "limits.database: "),
        ("[notifiers.ops]", "notifiers: "),
    ] {
        assert!(
            error_of(text)
                .is_some_and(|error| error.starts_with(key) && error.contains("stint apply"))
        );
    }
    assert_eq!(error_of("[limits]\nrequests_at_once = 1\n[actions.late]\nshell = 'a'"), None);
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn any_duration_round_trips(time in "(1|[1-9][0-9]{0,2})(d|h|m|s|ms)([1-9]ms)?") {
        let file = read_one(&format!("[actions.a]\nrate = '7/{time}'\nlate = '{time}'")).unwrap();
        prop_assert_eq!(read_one(&write(&file)), Ok(file));
    }
}

#[test]
fn defaults_equal_the_same_keys_on_each_table() {
    let short = "defaults = { late = '1m', slow = 'auto', deadline = '1h', retries = 2 }
        actions.plain = { shell = 'true', schedules = [{ schedule = '@daily' }] }
        actions.own = { shell = 'true', late = '5m', deadline = '2h', retries = 0 }
        actions.flow.steps.one.shell = 'true'
        actions.noop = { slow = '9m', schedules = [{ schedule = '@daily' }] }";
    let long = "[actions]
        own = { shell = 'true', late = '5m', slow = 'auto', deadline = '2h' }
        flow = { late = '1m', slow = 'auto', steps.one = { shell = 'true', deadline = '1h', retries = 2 } }
        noop = { slow = '9m', schedules = [{ schedule = '@daily', late = '1m' }] }
        [actions.plain]
        shell = 'true'
        late = '1m'
        slow = 'auto'
        deadline = '1h'
        retries = 2
        schedules = [{ schedule = '@daily' }]";
    assert_eq!(write(&read_one(short).unwrap()), write(&read_one(long).unwrap()));
}

#[test]
fn notify_after_is_a_positive_number() {
    let file = read_one("defaults.notify = { after = 3, failure = 'ops' }").unwrap();
    assert!(write(&file).contains(r#"notify = { failure = ["ops"], after = 3 }"#));
    for wrong in ["0", "-1", "'ops'"] {
        read_one(&format!("defaults.notify.after = {wrong}")).unwrap_err();
    }
}
