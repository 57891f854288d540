//! Applying declarations: atomic, idempotent, and with all errors reported at once.

use jiff::tz::Offset;
use jiff::{Timestamp, ToSpan as _};
use serde_json::{Value, json};
use stint_proto::v0;
use stint_proto::v0::actions_client::ActionsClient;
use stint_proto::v0::crons_client::CronsClient;
use stint_proto::v0::declarations_client::DeclarationsClient;

use crate::grpc::channel;
use crate::harness::TestCluster;

const BACKUP: &str = r#"
set = "shop"
[action_configs.backup]
parameters = { compress = "zstd" }
[actions.backup]
command = ["pg_dump", "{param:database}"]
retries = 2
[[actions.backup.schedules]]
schedule = "30 2 * * *"
time_zone = "Europe/Berlin"
parameters = { database = "orders" }
"#;

const WEEKLY: &str = r#"
[[actions.backup.schedules]]
name = "weekly"
schedule = "@weekly"
parameters = { database = "customers" }
paused = true
"#;

async fn declare(cluster: &TestCluster, text: &str, more: &Value) -> Value {
    let mut body = json!({"text": text});
    body.as_object_mut().expect("an object").extend(more.as_object().expect("one").clone());
    let response = cluster.post("/api/v0/declarations", &body.to_string()).await;
    assert_eq!(response.status, 200, "{response:?}");
    response.json()
}

/// Summarizes each difference, as in `add action backup`.
fn summaries(declared: &Value) -> Vec<String> {
    let differences = declared["differences"].as_array().expect("a list").iter();
    let summarize = |difference: &Value| {
        let fields = ["change", "kind", "action", "name"].map(|field| difference[field].as_str());
        fields.into_iter().flatten().collect::<Vec<_>>().join(" ")
    };
    let reported: Vec<_> = differences.map(summarize).collect();
    assert_eq!(declared["changed"], !reported.is_empty(), "{declared}");
    reported
}

async fn text(cluster: &TestCluster, query: &str) -> String {
    let response = cluster.get(&format!("/api/v0/declarations{query}")).await.json();
    response.get("text").and_then(Value::as_str).expect("a string").to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn apply_is_atomic_and_idempotent() {
    let cluster = TestCluster::start().await;
    let shop = [BACKUP, WEEKLY].concat();
    let all = [
        "add action backup",
        "add action_config backup",
        "add schedule backup",
        "add schedule backup weekly",
    ];
    let planned = declare(&cluster, &shop, &json!({"dryRun": true})).await;
    assert_eq!(
        (summaries(&planned), &planned["set"]),
        (all.map(str::to_owned).to_vec(), &json!("shop"))
    );
    assert!(!text(&cluster, "").await.contains('['), "the dry run changed something");
    assert_eq!(summaries(&declare(&cluster, &shop, &json!({})).await), all);

    let crons = cluster.get("/api/v0/crons?all=true").await.json();
    let [first, weekly] = crons["crons"].as_array().expect("a list").as_slice() else {
        panic!("{crons}")
    };
    assert_eq!((&first["set"], &first["timeZone"]), (&json!("shop"), &json!("Europe/Berlin")));
    assert_eq!((&weekly["name"], &weekly["isPaused"]), (&json!("weekly"), &json!(true)));
    assert_eq!(cluster.get("/api/v0/actions/backup").await.json()["retries"], 2);

    let again = declare(&cluster, &shop, &json!({"prune": true})).await;
    assert_eq!((summaries(&again), &again["changed"]), (Vec::new(), &json!(false)));
    let exported = text(&cluster, "").await;
    assert_eq!(summaries(&declare(&cluster, &exported, &json!({"prune": true})).await), [""; 0]);
    assert_eq!(text(&cluster, "?set=shop").await, exported);

    let audit = cluster.get("/api/v0/audit").await.json();
    let declared = audit["records"].as_array().expect("a list").iter();
    let declared: Vec<_> = declared.filter(|record| record["operation"] == "Declare").collect();
    assert_eq!(declared.len(), 1, "{audit}");
    let object = declared[0]["object"].as_str().unwrap();
    assert!(
        object.starts_with("shop: +1 action, +2 crons, +1 action config (+ action "),
        "{object}"
    );
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn prune_affects_only_its_own_set() {
    let cluster = TestCluster::start().await;
    declare(&cluster, &[BACKUP, WEEKLY].concat(), &json!({})).await;
    let noop = "[[actions.noop.schedules]]\nschedule = '@daily'";
    declare(&cluster, noop, &json!({"set": "other"})).await;
    let mine =
        r#"{"action":"backup","name":"mine","schedule":"@yearly","parameters":{"database":"x"}}"#;
    assert_eq!(cluster.post("/api/v0/crons", mine).await.status, 202);

    let fewer = declare(&cluster, BACKUP, &json!({})).await;
    assert_eq!(summaries(&fewer), ["remove schedule backup weekly"]);
    assert_eq!(summaries(&declare(&cluster, BACKUP, &json!({"prune": true})).await), [""; 0]);

    let mine = "[[actions.backup.schedules]]\nname = 'mine'\nschedule = '@yearly'\nparameters.database = 'x'";
    let taken = declare(&cluster, &[BACKUP, mine].concat(), &json!({"dryRun": true})).await;
    assert_eq!(summaries(&taken), ["change schedule backup mine"]);
    let expected = "~ schedule mine of backup\n    + set = \"shop\"";
    assert_eq!(taken["differences"][0]["text"], expected);

    let nothing = declare(&cluster, "set = 'shop'", &json!({"prune": true})).await;
    let all = ["remove action backup", "remove action_config backup", "remove schedule backup"];
    assert_eq!(summaries(&nothing), all);
    let left = cluster.get("/api/v0/crons?all=true").await.json();
    let left = left["crons"].as_array().expect("a list").iter();
    let left: Vec<_> = left.map(|cron| (cron["action"].clone(), cron["set"].clone())).collect();
    assert_eq!(left, [(json!("backup"), Value::Null), (json!("noop"), json!("other"))]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_action_can_be_exported_and_applied_alone() {
    let cluster = TestCluster::start().await;
    let other =
        "[actions.other]\nshell = 'other'\n[[actions.other.schedules]]\nschedule = '@daily'";
    declare(&cluster, &[BACKUP, WEEKLY, other].concat(), &json!({})).await;
    let mine =
        r#"{"action":"backup","name":"mine","schedule":"@yearly","parameters":{"database":"x"}}"#;
    assert_eq!(cluster.post("/api/v0/crons", mine).await.status, 202);

    let alone = text(&cluster, "?set=shop&action=backup").await;
    let has = |part: &str| alone.contains(part);
    assert!(has("set = \"shop\"") && has("zstd") && has("weekly"), "{alone}");
    assert!(!has("other") && !has("mine"), "{alone}");
    let backup = json!({"prune": true, "action": "backup"});
    assert_eq!(summaries(&declare(&cluster, &alone, &backup).await), [""; 0]);
    assert_eq!(
        summaries(&declare(&cluster, BACKUP, &backup).await),
        ["remove schedule backup weekly"]
    );

    let mut client = DeclarationsClient::new(channel(&cluster).await);
    let get = v0::GetDeclarationsRequest { set: "shop".into(), action: "backup".into() };
    let by_grpc = client.get_declarations(get).await.expect("a string").into_inner().text;
    assert_eq!(by_grpc, text(&cluster, "?set=shop&action=backup").await);
    let nothing = v0::DeclareRequest {
        text: "set = 'shop'".into(),
        prune: true,
        action: "backup".into(),
        ..Default::default()
    };
    let removed = client.declare(nothing).await.expect("a response").into_inner().differences;
    assert_eq!(removed.len(), 3, "{removed:?}");
    assert!(removed.iter().all(|one| one.action == "backup" && one.change == "remove"));
    assert_eq!(cluster.get("/api/v0/actions/other").await.json()["set"], "shop");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn action_and_cron_lists_can_be_filtered() {
    let cluster = TestCluster::start().await;
    declare(&cluster, &[BACKUP, WEEKLY].concat(), &json!({})).await;
    let noop = "[[actions.noop.schedules]]\nschedule = '@daily'";
    declare(&cluster, noop, &json!({"set": "other"})).await;
    let names = async |path: &str, list: &str, name: &str| {
        let response = cluster.get(path).await.json();
        let all = response[list].as_array().expect("a list").iter();
        all.map(|one| one[name].as_str().unwrap_or_default().to_owned()).collect::<Vec<_>>()
    };
    for (query, expected) in [
        ("all=true", &["", "weekly", ""][..]),
        ("all=true&action=backup", &["", "weekly"]),
        ("action=backup", &[""]),
        ("all=true&text=week", &["weekly"]),
        ("all=true&text=ack", &["", "weekly"]),
        ("all=true&limit=2", &["", "weekly"]),
        ("all=true&limit=2&after=backup", &["weekly", ""]),
        ("all=true&text=nothing", &[]),
    ] {
        let found = names(&format!("/api/v0/crons?{query}"), "crons", "name").await;
        assert_eq!(found, expected, "{query}");
    }
    assert_eq!(names("/api/v0/actions?text=acku", "actions", "name").await, ["backup"]);
    assert_eq!(names("/api/v0/actions?limit=1", "actions", "name").await, ["backup"]);
    assert_eq!(names("/api/v0/actions?text=acku", "actions", "set").await, ["shop"]);

    let mut crons = CronsClient::new(channel(&cluster).await);
    let some = v0::ListCronsRequest {
        all: true,
        action: "backup".into(),
        text: "w".into(),
        limit: 1,
        ..Default::default()
    };
    let some = crons.list_crons(some).await.expect("a list").into_inner().crons;
    assert_eq!(some.iter().map(|cron| &*cron.name).collect::<Vec<_>>(), ["weekly"]);
    let mut actions = ActionsClient::new(channel(&cluster).await);
    let some = v0::ListActionsRequest { text: "p".into(), limit: 1, ..Default::default() };
    let some = actions.list_actions(some).await.expect("a list").into_inner().actions;
    assert_eq!(some.iter().map(|action| &*action.name).collect::<Vec<_>>(), ["backup"]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_file_reports_all_problems_and_changes_nothing() {
    let cluster = TestCluster::start().await;
    let invalid =
        "[actions.a]\ncomand = ['a']\nshell = 'a'\n[[actions.a.schedules]]\nschedule = 'soon'\n";
    let unknown = "[actions.a]\nshell = 'a'\n[[actions.b.schedules]]\nschedule = '@daily'\n\
                   [action_configs.c]\nparameters.d = 'e'\n";
    let calendar = "[[actions.noop.schedules]]\nschedule = '@daily'\nexcept = ['feasts']\n";
    for (text, positions, lines) in [
        (
            invalid,
            "2:1,5:12",
            &["text:2:1: actions.a: unknown key \"comand\"", "text:5:12: actions.a.schedules"][..],
        ),
        (
            unknown,
            "3:11,5:17",
            &["text:3:11: actions.b: there is no such action", "text:5:17: action_configs.c"],
        ),
        (calendar, "1:1", &["text:1:1: actions.noop.schedules: there is no [calendars.feasts]"]),
        (
            "0 3 * * * /bin/a\n",
            "0:0",
            &["text: this is a crontab, which `stint import crontab` reads"],
        ),
    ] {
        let response =
            cluster.post("/api/v0/declarations", &json!({"text": text}).to_string()).await;
        assert_eq!(response.refusal(), (400, "INVALID_PARAMETERS".to_owned()), "{response:?}");
        let message = response.json()["errors"][0]["message"].as_str().expect("words").to_owned();
        assert_eq!(response.json()["errors"][0]["detail"]["positions"], positions);
        // Released clients read the positions from the message.
        let received: Vec<_> = message.lines().collect();
        assert_eq!(received.len(), lines.len(), "{received:#?}");
        for (received, expected) in received.iter().zip(lines) {
            assert!(received.starts_with(expected), "{received}, and not {expected}");
        }
    }
    let none = cluster.post("/api/v0/declarations", "{}").await;
    assert_eq!(none.refusal(), (400, "INVALID_PARAMETERS".to_owned()));
    assert!(!text(&cluster, "").await.contains('['));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn declarations_have_a_higher_size_limit() {
    let cluster = TestCluster::start().await;
    let text = format!("{BACKUP}{}", "# a remark\n".repeat(500_000));
    declare(&cluster, &text, &json!({"dryRun": true})).await;
    let mut client = DeclarationsClient::new(channel(&cluster).await);
    let request = v0::DeclareRequest { text, dry_run: true, ..Default::default() };
    let declared = client.declare(request).await.expect("a response").into_inner();
    assert_eq!((declared.changed, declared.differences.len()), (true, 3));

    let mut many = vec!["[actions.a]\nshell = 'a'\nretries = 'often'\n".to_owned()];
    many.extend((0..200).map(|n| format!("[actions.b{n}]\ncommand = 1\n")));
    let request = v0::DeclareRequest { text: many.concat(), ..Default::default() };
    let refused = client.declare(request).await.expect_err("the file is invalid");
    assert_eq!(refused.code(), tonic::Code::InvalidArgument, "{refused:?}");
    assert!(refused.message().contains("text:3:11: ") && refused.message().contains(" more"));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn next_run_skips_excluded_calendar_days() {
    let cluster = TestCluster::start().await;
    let today = Offset::UTC.to_datetime(Timestamp::now()).date();
    let dates: Vec<_> = today.series(1.day()).take(5).collect();
    let calendar = format!("set = 'house'\n[calendars.closed]\ndates = {dates:?}\n");
    let added = declare(&cluster, &calendar, &json!({})).await;
    assert_eq!(summaries(&added), ["add calendar  closed"]);

    let put = |cron: Value| {
        let cron = cron.to_string();
        let cluster = &cluster;
        async move { cluster.post("/api/v0/crons", &cron).await }
    };
    let unknown = put(json!({"action": "noop", "schedule": "@daily", "only": ["open"]})).await;
    assert_eq!(unknown.refusal(), (400, "INVALID_PARAMETERS".to_owned()));
    assert!(unknown.json().to_string().contains("uses the calendar \\\"open\\\""), "{unknown:?}");
    let cron = put(json!({"action": "noop", "schedule": "@daily", "except": ["closed"]})).await;
    assert_eq!(cron.status, 202, "{cron:?}");
    let cron = cron.json();
    let next = dates[4].tomorrow().expect("a day").strftime("%Y-%m-%dT00:00:00Z").to_string();
    assert_eq!((&cron["nextRun"], &cron["except"]), (&json!(next), &json!(["closed"])));
    assert_eq!(cron["only"], Value::Null, "{cron}");
    let predicted = cluster.get("/api/v0/schedules/next?action=noop&n=1").await.json();
    assert_eq!(predicted["ticks"], json!([next]));
    let again = put(cron.clone()).await.json();
    assert_eq!(again, cron, "posting a cron back must not change it");

    let mut client = CronsClient::new(channel(&cluster).await);
    let request = v0::GetCronRequest { action: "noop".to_owned(), ..Default::default() };
    let grpc_preview = client.get_cron(request).await.expect("a response").into_inner();
    assert_eq!(grpc_preview.next_run.expect("a time").to_string(), next);
    let request = v0::PutCronRequest {
        action: "noop".to_owned(),
        schedule: "@daily".to_owned(),
        only: vec!["closed".to_owned()],
        ..Default::default()
    };
    let changed = client.put_cron(request).await.expect("a response").into_inner();
    assert_eq!((changed.except.len(), changed.only), (0, vec!["closed".to_owned()]));

    let exported = text(&cluster, "").await;
    assert!(exported.contains("[calendars.closed]") && exported.contains("only = [\"closed\"]"));
    assert_eq!(summaries(&declare(&cluster, &exported, &json!({"dryRun": true})).await), [""; 0]);
    let body = json!({"text": "set = 'house'", "prune": true}).to_string();
    let refused = cluster.post("/api/v0/declarations", &body).await;
    assert_eq!(refused.refusal(), (400, "INVALID_PARAMETERS".to_owned()));
    assert!(
        refused.json().to_string().contains("the schedule of \\\"noop\\\" still uses it"),
        "{refused:?}"
    );
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn docs_list_the_kinds_of_differences() {
    let cluster = TestCluster::start().await;
    let rules = "[checks.nightly]\nexpect_every = \"1d\"\n[limits.database]\nmax_running = 1\n";
    let plan = declare(&cluster, &format!("{BACKUP}{rules}"), &json!({"dryRun": true})).await;
    let document = cluster.get("/api/v0/docs.json").await.json();
    let listed = document["definitions"]["Difference"]["properties"]["kind"]["enum"].as_array();
    let differences = plan["differences"].as_array().unwrap();
    assert!(differences.iter().any(|difference| difference["kind"] == "check"), "{plan}");
    for difference in differences {
        assert!(listed.unwrap().contains(&difference["kind"]), "{difference}");
    }
}
