//! Crons over both protocols, with literal requests and responses.

use std::time::Duration;

use jiff::Timestamp;
use jiff::civil::{DateTime, Weekday};
use jiff::tz::Offset;
use serde_json::{Value, json};
use stint_core::Command;
use stint_proto::v0;
use stint_proto::v0::crons_client::CronsClient;
use stint_test_replicas::{propose, registration};
use tonic::Code;
use tonic_types::StatusExt as _;

use crate::grpc::{channel, reason};
use crate::harness::TestCluster;

/// The fields that follow the v0 ones in a cron with default options, before its first tick.
const EXTRA_FIELDS: &str = "\"missed\":\"one\",\"missedWindow\":\"10s\",\"overlap\":\"allow\",\
    \"jitter\":\"\",\"isPaused\":false,\"fired\":0,\"skipped\":{},\"noRetries\":false,\
    \"inWords\":\"at 03:54:57 every day\",\"isMissedAuto\":true,\"isOverlapAuto\":true";

const DAY: Duration = Duration::from_hours(24);

fn next_run(cron: &Value) -> DateTime {
    let text = cron["nextRun"].as_str().expect("a time");
    assert!(text.ends_with('Z'), "{text}");
    Offset::UTC.to_datetime(text.parse().expect("a time"))
}

fn now() -> DateTime {
    Offset::UTC.to_datetime(Timestamp::now())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cron_lifecycle() {
    let cluster = TestCluster::start().await;
    assert_eq!(cluster.get("/api/v0/crons").await.body, r#"{"crons":[]}"#);
    let before = now();
    let response = cluster
        .post(
            "/api/v0/crons/",
            r#"{"action":"noop","schedule":"57 54 3 * * *","retries":2,"capacityMap":null,
                "parameters":null,"deadline":"","stopTimeout":"","futureField":[{}]}"#,
        )
        .await;
    assert_eq!(response.status, 202, "{response:?}");
    assert_eq!(response.header("content-type"), Some("application/json; charset=utf-8"));
    let cron = response.json();
    let id = cron["id"].as_str().expect("an id").to_owned();
    assert_eq!(id.as_bytes()[14], b'7', "{id} is not a UUID of version 7");
    let next = next_run(&cron);
    assert_eq!(
        (next.hour(), next.minute(), next.second(), next.subsec_nanosecond()),
        (3, 54, 57, 0)
    );
    assert!(next > before && next <= now() + DAY, "{next} is not the next 03:54:57");
    let version = &cron["version"];
    let literal = format!(
        "{{\"id\":\"{id}\",\"action\":\"noop\",\"schedule\":\"57 54 3 * * *\",\"retries\":2,\
         \"capacityMap\":null,\"parameters\":null,\"deadline\":\"\",\"stopTimeout\":\"\",\
         \"nextRun\":\"{}T03:54:57Z\",{EXTRA_FIELDS},\"version\":{version}}}",
        next.date(),
    );
    assert_eq!(response.body, literal);
    assert_eq!(cluster.get("/api/v0/crons/noop").await.body, literal);
    assert_eq!(cluster.get("/api/v0/crons").await.body, format!(r#"{{"crons":[{literal}]}}"#));

    // An update keeps the cron's id.
    let response = cluster
        .post(
            "/api/v0/crons",
            r#"{"action":"noop","schedule":"@every 1h30m","capacityMap":{"scan":1},
                "parameters":{"A":"b"},"deadline":"1h30m","stopTimeout":"1.50s",
                "timeZone":"Europe/Berlin"}"#,
        )
        .await;
    assert_eq!(response.status, 202, "{response:?}");
    let second = response.json();
    assert_eq!(second["id"], id.as_str());
    let expected = json!({
        "id": second["id"], "action": "noop", "schedule": "@every 1h30m", "retries": 0,
        "capacityMap": {"scan": 1}, "parameters": {"A": "b"}, "deadline": "1h30m",
        "stopTimeout": "1.50s", "nextRun": second["nextRun"], "timeZone": "Europe/Berlin",
        "missed": "one", "missedWindow": "10s", "overlap": "allow", "jitter": "",
        "isPaused": false, "fired": 0, "skipped": {}, "noRetries": false,
        "inWords": "every 1 hour and 30 minutes", "isMissedAuto": true, "isOverlapAuto": true,
        "version": second["version"],
    });
    assert_eq!(second, expected);
    assert_eq!(cluster.get("/api/v0/crons").await.json(), json!({"crons": [second]}));

    let response = cluster.delete("/api/v0/crons/noop/").await;
    assert_eq!((response.status, response.body.as_str()), (204, ""));
    let gone = cluster.get("/api/v0/crons/noop").await;
    assert_eq!(
        (gone.status, gone.json()),
        (
            404,
            json!({"errors": [{
                "code": "NO_SUCH_CRON",
                "message": "action \"noop\" has no schedule",
                "detail": {"action": "noop"},
            }]})
        )
    );
    assert_eq!(cluster.delete("/api/v0/crons/noop").await.body, gone.body);
    assert_eq!(cluster.get("/api/v0/crons/").await.body, r#"{"crons":[]}"#);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replacing_a_cron_keeps_it_paused() {
    let cluster = TestCluster::start().await;
    let put = async |schedule: &str, overlap: &str| {
        let cron = json!({"action": "noop", "schedule": schedule, "overlap": overlap}).to_string();
        let response = cluster.post("/api/v0/crons", &cron).await;
        assert_eq!(response.status, 202, "{response:?}");
        response.json()
    };
    let id = put("@every 10h", "").await["id"].clone();
    assert_eq!(cluster.post("/api/v0/crons/noop/pause", "").await.status, 202);
    for (schedule, overlap) in
        [("@every 10h", ""), ("@every 10h", "skip"), ("CRON_TZ=Asia/Tokyo 0 3 * * *", "skip")]
    {
        let cron = put(schedule, overlap).await;
        assert_eq!((&cron["id"], &cron["isPaused"]), (&id, &json!(true)), "{schedule} {overlap}");
        assert_eq!(cluster.get("/api/v0/crons/noop").await.json(), cron);
    }
    let cron = cluster.post("/api/v0/crons/noop/resume", "").await.json();
    assert_eq!((&cron["schedule"], &cron["timeZone"]), (&json!("0 3 * * *"), &json!("Asia/Tokyo")));
    cluster.stop().await;
}

type Predicate = fn(DateTime) -> bool;

/// Schedules from real clients, each with the maximum days until its next run and a check of that time.
const CLIENT_SCHEDULES: [(&str, u32, Predicate); 9] = [
    ("0 0 1 * * 0", 7, |next| next.weekday() == Weekday::Sunday && next.hour() == 1),
    ("0 0 1 * * 7", 7, |next| next.weekday() == Weekday::Sunday && next.hour() == 1),
    ("0 0 1 * * SUN", 7, |next| next.weekday() == Weekday::Sunday && next.hour() == 1),
    ("0 0 3 * * *", 1, |next| (next.hour(), next.minute()) == (3, 0)),
    ("15 3 * * *", 1, |next| (next.hour(), next.minute()) == (3, 15)),
    ("@daily", 1, |next| (next.hour(), next.minute()) == (0, 0)),
    ("@weekly", 7, |next| next.weekday() == Weekday::Sunday && next.hour() == 0),
    ("@monthly", 31, |next| next.day() == 1 && next.hour() == 0),
    ("@yearly", 366, |next| next.day_of_year() == 1 && next.hour() == 0),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn schedules_from_real_clients_parse_as_intended() {
    let cluster = TestCluster::start().await;
    for (schedule, days_max, is_expected) in CLIENT_SCHEDULES {
        let before = now();
        let body = json!({"action": "noop", "schedule": schedule}).to_string();
        let response = cluster.post("/api/v0/crons", &body).await;
        assert_eq!(response.status, 202, "{schedule}: {response:?}");
        let next = next_run(&response.json());
        assert!(is_expected(next), "{schedule}: {next}");
        assert!(next > before && next <= before + days_max * DAY, "{schedule}: {next}");
        assert_eq!((next.second(), next.subsec_nanosecond()), (0, 0), "{schedule}: {next}");
    }
    let count = cluster.get("/api/v0/crons").await.json()["crons"].as_array().map(Vec::len);
    assert_eq!(count, Some(1), "one for each action");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn schedule_errors_match_on_both_protocols() {
    let cluster = TestCluster::start().await;
    let mut crons = CronsClient::new(channel(&cluster).await);
    for (schedule, time_zone, field, problem) in [
        ("", "", "schedule", "the schedule has 0 fields: expected five"),
        ("* * *", "", "schedule", "the schedule has 3 fields: expected five"),
        ("0 0 25 * * *", "", "schedule", "the hours field \"25\": 25 is outside the range 0 to 23"),
        ("0 12 * * ? *", "", "schedule", "? is only valid in the day fields"),
        ("TZ=Asia/Tokyo @daily", "UTC", "timeZone", "remove one"),
        ("0 0 0 30 2 *", "", "schedule", "the schedule would never fire"),
        ("@sometimes", "", "schedule", "\"@sometimes\" is not a schedule"),
        ("@every", "", "schedule", "@every needs a duration"),
        ("@every 1ms", "", "schedule", "the interval must be from 1s"),
        ("\0", "", "schedule", "remove it"),
        (&"1,".repeat(200), "", "schedule", "the schedule is 400 bytes long"),
        ("@daily", "Mars/Olympus", "timeZone", "unknown time zone \"Mars/Olympus\""),
        ("@daily", &"x".repeat(100_000), "timeZone", "unknown time zone \"xxx"),
    ] {
        let body = json!({"action": "noop", "schedule": schedule, "timeZone": time_zone});
        let response = cluster.post("/api/v0/crons", &body.to_string()).await;
        assert_eq!(response.refusal(), (400, "INVALID_PARAMETERS".to_owned()), "{schedule}");
        let error = response.json()["errors"][0].clone();
        let message = error["message"].as_str().expect("a string").to_owned();
        assert!(message.starts_with(&format!("{field}: ")), "{message}");
        assert!(message.contains(problem) && message.len() < 300, "{message}");
        assert_eq!(error["detail"]["field"], field, "{error}");
        let request = v0::PutCronRequest {
            action: "noop".to_owned(),
            schedule: schedule.to_owned(),
            time_zone: time_zone.to_owned(),
            ..v0::PutCronRequest::default()
        };
        let status = crons.put_cron(request).await.expect_err("a refusal");
        assert_eq!(reason(&status), (Code::InvalidArgument, "INVALID_PARAMETERS".to_owned()));
        assert_eq!(status.message(), message);
        let violations = status.get_details_bad_request().expect("a field").field_violations;
        assert_eq!(violations[0].field, field);
    }
    assert_eq!(cluster.get("/api/v0/crons").await.body, r#"{"crons":[]}"#);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_crons_get_the_right_code() {
    let cluster = TestCluster::start().await;
    let wide =
        json!({"action": "noop", "schedule": "@daily", "parameters": {"P": "x".repeat(300 << 10)}});
    let wider =
        json!({"action": "noop", "schedule": "@daily", "parameters": {"P": "x".repeat(600 << 10)}});
    for (body, status, code) in [
        (r#"{"action":"unheard-of","schedule":"@daily"}"#, 404, "NO_SUCH_ACTION"),
        (r#"{"schedule":"@daily"}"#, 400, "INVALID_PARAMETERS"),
        (r#"{"action":"noop"}"#, 400, "INVALID_PARAMETERS"),
        (r#"{"action":"noop","schedule":null}"#, 400, "INVALID_PARAMETERS"),
        (r#"{"action":"noop","schedule":7}"#, 400, "INVALID_PARAMETERS"),
        (r#"{"action":"noop","schedule":"@daily","retries":1001}"#, 400, "INVALID_PARAMETERS"),
        (r#"{"action":"noop","schedule":"@daily","deadline":"5"}"#, 400, "INVALID_PARAMETERS"),
        (r#"{"action":"noop","schedule":"@daily","timeZone":1}"#, 400, "INVALID_PARAMETERS"),
        ("", 400, "INVALID_JSON"),
        ("[]", 400, "INVALID_JSON"),
        (&wide.to_string(), 400, "INVALID_PARAMETERS"),
        (&wider.to_string(), 400, "INVALID_PARAMETERS"),
    ] {
        let response = cluster.post("/api/v0/crons", body).await;
        let shown: String = body.chars().take(60).collect();
        assert_eq!(response.refusal(), (status, code.to_owned()), "{shown}: {response:?}");
    }
    let long = "x".repeat(10_000);
    for action in ["noop", "..%2f..%2fetc%2fpasswd", "%00", "%ff", "any", &long] {
        let path = format!("/api/v0/crons/{action}");
        let missing = (404, "NO_SUCH_CRON".to_owned());
        for response in [cluster.get(&path).await, cluster.delete(&path).await] {
            assert_eq!(response.refusal(), missing, "{action}");
            assert!(response.body.len() < 500, "{} bytes", response.body.len());
        }
    }
    assert_eq!(cluster.get("/api/v0/crons").await.body, r#"{"crons":[]}"#);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn crons_match_on_both_protocols() {
    let cluster = TestCluster::start().await;
    let mut crons = CronsClient::new(channel(&cluster).await);
    let put = crons
        .put_cron(v0::PutCronRequest {
            action: "sleep".to_owned(),
            schedule: "0 0 3 * * *".to_owned(),
            retries: 1,
            capacity_map: Some(v0::CapacityMap { entries: [("scan".to_owned(), 1)].into() }),
            parameters: Some(v0::StringMap::default()),
            deadline: "1m".to_owned(),
            time_zone: "Asia/Tokyo".to_owned(),
            ..v0::PutCronRequest::default()
        })
        .await
        .expect("a cron")
        .into_inner();
    let get = v0::GetCronRequest { action: "sleep".to_owned(), ..Default::default() };
    assert_eq!(crons.get_cron(get.clone()).await.expect("a cron").into_inner(), put);
    let list =
        crons.list_crons(v0::ListCronsRequest::default()).await.expect("a list").into_inner();
    assert_eq!(list.crons, std::slice::from_ref(&put));
    let json = cluster.get("/api/v0/crons/sleep").await.json();
    let next = put.next_run.expect("a time");
    assert_eq!(
        Offset::UTC.to_timestamp(next_run(&json)).expect("a time").as_second(),
        next.seconds
    );
    assert_eq!((next_run(&json).hour(), next.nanos), (18, 0), "03:00 in Tokyo");
    let expected = json!({
        "id": put.id, "action": "sleep", "schedule": "0 0 3 * * *", "retries": 1,
        "capacityMap": {"scan": 1}, "parameters": {}, "deadline": "1m", "stopTimeout": "",
        "nextRun": json["nextRun"], "timeZone": "Asia/Tokyo", "missed": "one",
        "missedWindow": "10s", "overlap": "allow", "jitter": "", "isPaused": false, "fired": 0,
        "skipped": {}, "noRetries": false, "inWords": "at 03:00 every day",
        "isMissedAuto": true, "isOverlapAuto": true, "version": put.version,
    });
    assert_eq!(json, expected);
    let request = v0::DeleteCronRequest { action: "sleep".to_owned(), ..Default::default() };
    crons.delete_cron(request.clone()).await.expect("a deletion");
    for status in [
        crons.delete_cron(request).await.expect_err("a refusal"),
        crons.get_cron(get).await.expect_err("a refusal"),
    ] {
        assert_eq!(reason(&status), (Code::NotFound, "NO_SUCH_CRON".to_owned()));
        assert_eq!(status.message(), "action \"sleep\" has no schedule");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_cron_lists_are_paged_or_streamed() {
    let cluster = TestCluster::start().await;
    let mut crons = CronsClient::new(channel(&cluster).await);
    let actions: Vec<_> = (0..20).map(|i| format!("wide-{i:02}")).collect();
    propose(&cluster.replica, Command::Register(registration(cluster.replica.id(), &actions)))
        .await;
    for action in &actions {
        // A single parameter for a process cannot be much larger.
        let [one, other] = ["x", "y"].map(|letter| letter.repeat(125 << 10));
        let parameters = json!({"P": one, "Q": other});
        let body = json!({"action": action, "schedule": "@daily", "parameters": parameters});
        assert_eq!(cluster.post("/api/v0/crons", &body.to_string()).await.status, 202);
    }
    let list = cluster.get("/api/v0/crons").await;
    assert_eq!(list.header("transfer-encoding"), Some("chunked"));
    let listed = list.json()["crons"].as_array().expect("a list").clone();
    let names: Vec<_> =
        listed.iter().map(|cron| cron["action"].as_str().expect("a name")).collect();
    assert_eq!(names, actions);
    let (mut after, mut names, mut messages) = (String::new(), Vec::new(), 0);
    loop {
        let part = crons
            .list_crons(v0::ListCronsRequest { after, ..Default::default() })
            .await
            .expect("a list");
        let part = part.into_inner();
        assert!(!part.crons.is_empty());
        names.extend(part.crons.into_iter().map(|cron| cron.action));
        messages += 1;
        if part.next.is_empty() {
            break;
        }
        after = part.next;
    }
    assert_eq!((names, messages), (actions, 2));
    let behind = cluster.get("/api/v0/crons?after=wide-17").await.json();
    assert_eq!(behind["crons"].as_array().map(Vec::len), Some(2), "wide-18 and wide-19");
    cluster.stop().await;
}
