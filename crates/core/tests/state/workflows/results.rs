//! Results as parameters, and fan-outs over lists.

use stint_core::{
    ActionOffer, JobResult, NewJob, Origin, ScheduledTime, Status, Step, StepKind, Template, limits,
};

use super::cluster::{
    Cluster, FLOW, WORK, fan_out, parameter, put, put_retried, put_workflow, reading, step,
};

/// Runs `a` with this result, and returns the parameter of the step that reads it, or the reason for its failure.
fn passed(result: &str, template: &str) -> String {
    let mut cluster = Cluster::with(vec![
        step("a", &[]),
        Step { after: vec!["a".to_owned()], ..reading("b", template) },
    ]);
    let mut new = cluster.new_job(FLOW);
    new.spec.parameters = Some([("day".to_owned(), "Monday".to_owned())].into());
    let run = cluster.submit(new);
    cluster.run(run, "a", 0, result);
    let reader = cluster.step(run, "b");
    if reader.status == Status::Error {
        assert_eq!(cluster.describe(run), "error: a=succeeded b=failed(bad_input)");
        return cluster.detail(reader.id);
    }
    parameter(&reader, "x").to_owned()
}

#[test]
fn templates_expand_to_results_and_parameters() {
    let object = r#"{"path": "a b", "rows": [1.10, {"id": 12345678901234567890123}], "ok": true}"#;
    for (result, template, expected) in [
        ("plain text\n", "{result:a}", "plain text"),
        ("\"quoted\"\n", "{result:a}", "quoted"),
        ("a.csv\r\nb.csv\r\n", "{result:a}", "a.csv\nb.csv"),
        ("\u{feff}{\"rows\": 3}\r\n", "{result:a.rows}", "3"),
        ("\u{feff}\"a\\r\\n\"", "{result:a}", "a\r\n"),
        ("\"half", "{result:a}", "\"half"),
        (object, "{result:a}", object),
        (object, "{result:a.path}/{day}", "a b/Monday"),
        (object, "{result:a.rows.0} {result:a.rows.1.id}", "1.10 12345678901234567890123"),
        (
            object,
            r#"{"a":{"b":{result:a.ok}}} {{day}} { day }"#,
            r#"{"a":{"b":true}} {day} { day }"#,
        ),
        ("{day} {scheduled:date}", "{result:a}", "{day} {scheduled:date}"),
    ] {
        assert_eq!(passed(result, template), expected, "{template}");
    }
}

#[test]
fn an_unexpected_result_fails_the_step_that_reads_it() {
    for (result, template, expected) in [
        ("oops\n", "{result:a.id}", r#"the result of step "a" is not JSON: "oops""#),
        ("{}", "{result:a.id}", r#"the result of step "a" has no field "id" in "{}""#),
        ("", "{result:a}", "is missing; the step must write it to the file $STINT_RESULT"),
        ("a\0b", "{result:a}", "contains a NUL byte"),
    ] {
        let reason = passed(result, template);
        assert!(reason.contains(expected), "{reason}");
    }
}

#[test]
fn a_run_without_a_parameter_that_a_step_needs_is_refused() {
    let mut cluster = Cluster::with(vec![step("a", &[]), reading("b", "{week}")]);
    let new = cluster.new_job(FLOW);
    let refusal = cluster.apply(stint_core::Command::Submit(new)).unwrap_err().to_string();
    assert!(refusal.contains(r#"is required, because the step "b" uses it"#), "{refusal}");

    let mut cluster = Cluster::with(vec![Step { may_fail: true, ..reading("b", "{week}") }]);
    let run = cluster.start(FLOW);
    let reason = cluster.detail(cluster.step(run, "b").id);
    assert!(reason.contains(r#"the run has no parameter "week""#), "{reason}");
}

#[test]
fn unknown_placeholders_are_refused() {
    for text in ["{secret:db}", "{result:}", "{result:a..b}", "{item.}", "{scheduled:week}"] {
        assert!(Template::parse(text).unwrap_err().contains("is not a placeholder"), "{text}");
    }
}

#[test]
fn steps_and_items_have_the_scheduled_time_of_their_run() {
    let dated = reading("each", "{item} {scheduled:date} {scheduled:time}").parameters;
    let each = Step { parameters: dated, after: vec!["a".to_owned()], ..fan_out("each", "[1]", 0) };
    let mut cluster = Cluster::with(vec![step("a", &[]), each]);
    let origin = Some(Box::new(Origin { cron: None, time: Some(ScheduledTime::EXAMPLE) }));
    let new = NewJob { origin, ..cluster.new_job(FLOW) };
    let run = cluster.submit(new);
    cluster.run(run, "a", 0, "");
    let item = cluster.claim().remove(0);
    assert_eq!(parameter(&item, "x"), "1 2026-01-31 2026-01-31T12:00:00Z");
    for job in [cluster.step(run, "a"), item] {
        assert_eq!(job.scheduled_time(), ScheduledTime::EXAMPLE);
    }
}

#[test]
fn only_an_own_command_inherits_the_parameters() {
    let mut cluster = Cluster::new();
    let own = Step::new("own", StepKind::Command, "flow.own");
    let workflow = put_workflow(FLOW, vec![own, step("named", &[])]);
    cluster.declare(vec![workflow, put("flow.own", ActionOffer::default())]);
    let mut new = cluster.new_job(FLOW);
    new.spec.parameters = Some([("day".to_owned(), "Monday".to_owned())].into());
    let run = cluster.submit(new);
    assert_eq!(parameter(&cluster.step(run, "own"), "day"), "Monday");
    assert_eq!(parameter(&cluster.step(run, "named"), "day"), "(none)");
}

#[test]
fn a_run_keeps_a_bounded_amount_of_results() {
    let count = limits::RUN_RESULTS_BYTES_MAX / limits::RESULT_BYTES_MAX + 1;
    let pairs = (0..count).flat_map(|n| {
        [step(&format!("a{n}"), &[]), reading(&format!("b{n}"), &format!("{{result:a{n}}}"))]
    });
    let mut cluster = Cluster::with(pairs.collect());
    let run = cluster.start(FLOW);
    for n in 0..count {
        cluster.run(run, &format!("a{n}"), 0, &"x".repeat(limits::RESULT_BYTES_MAX));
    }
    assert_eq!(cluster.detail(cluster.step(run, &format!("b{}", count - 2)).id), "");
    let reason = cluster.detail(cluster.step(run, &format!("b{}", count - 1)).id);
    assert!(reason.contains("too many to pass on"), "{reason}");
}

#[test]
fn a_fan_out_creates_items_as_slots_open() {
    let steps = vec![
        step("list", &[]),
        fan_out("each", "{result:list}", 2),
        reading("sum", "{result:each}"),
    ];
    let mut cluster = Cluster::with(steps);
    cluster.declare(vec![put_retried(WORK, 1)]);
    let run = cluster.start(FLOW);
    cluster.run(run, "list", 0, r#"["a", {"b": 1}, 3]"#);
    let items = cluster.claim();
    assert_eq!(cluster.state.queue_of(WORK).running, 2);
    assert_eq!(
        items.iter().map(|job| parameter(job, "x")).collect::<Vec<_>>(),
        ["a", r#"{"b": 1}"#]
    );
    cluster.exit(items[1].id, 0, "second");
    cluster.exit(items[0].id, 1, "");
    for item in cluster.claim() {
        cluster.exit(item.id, 0, parameter(&item, "x"));
    }
    let each = cluster.step(run, "each");
    let result = |item: &stint_core::Item| {
        cluster.job(item.job.unwrap()).extra().result.as_deref().map(JobResult::to_json)
    };
    let results: Vec<_> = each.fan_out().unwrap().items.iter().filter_map(result).collect();
    assert_eq!(results, ["\"a\"", "\"second\"", "3"]);
    assert_eq!(cluster.step(run, "sum").inputs().collect::<Vec<_>>(), [("x", each.id)]);
    assert_eq!(cluster.describe(run), "running: list=succeeded each=succeeded sum=waiting");
}

#[test]
fn an_older_worker_gets_no_job_with_gathered_input() {
    let mut cluster =
        Cluster::with(vec![fan_out("each", "[]", 0), reading("sum", "{result:each}")]);
    cluster.restart_worker(false);
    let run = cluster.start(FLOW);
    assert_eq!(
        cluster.describe(run),
        "running: each=succeeded sum=waiting",
        "an empty list succeeds"
    );
    assert_eq!(cluster.claim(), []);
    cluster.restart_worker(true);
    assert_eq!(cluster.claim().len(), 1);
}

#[test]
fn a_failed_item_does_not_stop_the_others() {
    let mut cluster = Cluster::with(vec![fan_out("each", "[0, 7, 0]", 1)]);
    let run = cluster.start(FLOW);
    for _ in 0..3 {
        let item = cluster.claim().remove(0);
        cluster.exit(item.id, parameter(&item, "x").parse().unwrap(), "");
    }
    assert_eq!(cluster.detail(run), "step \"each[1]\" failed: exit code 7 (1 of 3 items failed)");
}

#[test]
fn a_list_that_is_no_array_fails_the_fan_out() {
    let too_long = format!("{:?}", vec![0; limits::ITEMS_MAX + 1]);
    for (list, expected) in [("{}", "is not a JSON array: \"{}\""), (&too_long, "has 10001 items")]
    {
        let mut cluster =
            Cluster::with(vec![step("list", &[]), fan_out("each", "{result:list}", 0)]);
        let run = cluster.start(FLOW);
        cluster.run(run, "list", 0, list);
        assert!(cluster.detail(run).contains(expected), "{}", cluster.detail(run));
    }
}

#[test]
fn a_fan_out_runs_the_longest_list() {
    let mut cluster = Cluster::with(vec![step("list", &[]), fan_out("each", "{result:list}", 0)]);
    let run = cluster.start(FLOW);
    let list: Vec<_> = (0..limits::ITEMS_MAX).map(|n| format!("customer-{n:020}")).collect();
    cluster.run(run, "list", 0, &format!("{list:?}"));
    assert_eq!(cluster.step(run, "each").extra().children.left, limits::ITEMS_AT_ONCE_DEFAULT);
    cluster.is_checked = false;
    let mut seen = Vec::new();
    while cluster.state.live_count() > 0 {
        let items = cluster.claim();
        assert!(!items.is_empty(), "{}", cluster.describe(run));
        for item in items {
            seen.push(parameter(&item, "x").to_owned());
            cluster.exit(item.id, 0, "");
        }
    }
    assert!(seen == list, "each item runs once, in order");
    assert_eq!(cluster.job(run).status, Status::Done);
}
