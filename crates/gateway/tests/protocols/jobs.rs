//! The life cycle of jobs and workers, with literal requests and responses.

use serde_json::{Value, json};

use crate::harness::{HttpResponse, TestCluster};
use tokio::io::AsyncWriteExt as _;

const JSON: &str = "application/json; charset=utf-8";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn job_lifecycle() {
    let cluster = TestCluster::start().await;
    let worker = cluster.register_worker(&[("scan", 1)]).await;
    let response = cluster
        .post(
            "/api/v0/jobs/",
            r#"{"action":"say","retries":0,"capacityMap":{"scan":1},"parameters":{"A":"b"},
                "deadline":"1h30m","stopTimeout":"1.50s","scheduledAt":"","futureField":[{}]}"#,
        )
        .await;
    assert_eq!((response.status, response.header("content-type")), (202, Some(JSON)));
    let job = response.json();
    let id = job["id"].as_str().expect("an id").to_owned();
    assert_eq!(id.as_bytes()[14], b'7', "{id} is not a UUID of version 7");
    assert_eq!(job["retryFromID"], id.as_str());
    let path = format!("/api/v0/jobs/{id}");
    let times = ["scheduledAt", "lastUpdated"].map(|name| job[name].as_str().unwrap().to_owned());
    assert!(times.iter().all(|time| time.ends_with('Z') && time.starts_with("20")), "{times:?}");
    let literal = |status: &str, rest: &str| {
        format!(
            "{{\"id\":\"{id}\",\"retryFromID\":\"{id}\",\"workerID\":\"\",\"status\":\"{status}\",\
             \"scheduledAt\":\"{}\",\"lastUpdated\":\"{}\",\"action\":\"say\",\"retriesLeft\":0,\
             \"retriesTotal\":0,\"capacityMap\":{{\"scan\":1}},\"parameters\":{{\"A\":\"b\"}},\
             \"deadline\":\"1h30m\",\"stopTimeout\":\"1.50s\",\"attempt\":0,\"attempts\":[],{rest},\"priority\":50}}",
            times[0], times[1],
        )
    };
    let rest =
        r#""waitReason":"it is about to be claimed","lineCount":0,"waitDetail":{"kind":"soon"}"#;
    let waiting = literal("waiting", rest);
    assert_eq!(response.body, waiting);
    assert_eq!(cluster.get(&path).await.body, waiting);
    assert_eq!(cluster.get("/api/v0/jobs").await.body, format!(r#"{{"jobs":[{waiting}]}}"#));

    let id_parsed = id.parse().expect("an id");
    let lease = worker.claim(&cluster.replica, id_parsed).await;
    let running = cluster.get(&path).await.json();
    assert_eq!(running["status"], "running");
    assert_eq!(running["workerID"], worker.id.to_string());
    assert_eq!(running["attempts"][0].get("endedAt"), None);
    assert_eq!(running.get("waitReason"), None);
    assert_eq!(cluster.get("/api/v0/jobs?running=false").await.json(), json!({"jobs": []}));
    worker.print(&cluster.replica, (id_parsed, lease), 0, &["one"]).await;
    worker.finish(&cluster.replica, (id_parsed, lease), 0).await;
    let done = cluster.get(&path).await.json();
    assert_eq!(done["status"], "done");
    assert_eq!(done["attempts"][0]["exitCode"], 0);
    assert_eq!(done["lineCount"], 1);

    assert_eq!(cluster.post(&format!("{path}/cancel"), "").await.refusal().0, 409);
    for _ in 0..2 {
        let response = cluster.delete(&format!("{path}/")).await;
        assert_eq!((response.status, response.body.as_str()), (204, ""));
    }
    assert_eq!(cluster.get(&path).await.json()["status"], "deleted");
    assert_eq!(cluster.get(&format!("{path}/logs")).await.body, "[]");
    assert_eq!(cluster.get(&format!("{path}/logs?stream=true")).await.body, "");
    assert_eq!(cluster.get("/api/v0/jobs?limit=0").await.body, r#"{"jobs":[]}"#);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn omitted_and_null_fields_use_defaults() {
    let cluster = TestCluster::start().await;
    for body in [
        r#"{"action":"noop"}"#,
        r#"{"action":"noop","parameters":null,"retries":null,"capacityMap":null,"deadline":null,
            "stopTimeout":null,"scheduledAt":null}"#,
        // A Go client sends this for a struct with no fields set.
        r#"{"action":"noop","parameters":null,"retries":0,"capacityMap":null,"deadline":"",
            "stopTimeout":"","scheduledAt":"0001-01-01T00:00:00Z"}"#,
    ] {
        let response = cluster.post("/api/v0/jobs", body).await;
        assert_eq!(response.status, 202, "{response:?}");
        let job = response.json();
        assert_eq!(job["scheduledAt"], job["lastUpdated"], "now");
        for (field, expected) in [
            ("workerID", json!("")),
            ("capacityMap", Value::Null),
            ("parameters", Value::Null),
            ("retriesLeft", json!(0)),
            ("retriesTotal", json!(0)),
            ("deadline", json!("")),
            ("stopTimeout", json!("")),
        ] {
            assert_eq!(job[field], expected, "{field} of {job}");
        }
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cancel_is_immediate_only_for_waiting_jobs() {
    let cluster = TestCluster::start().await;
    let worker = cluster.register_worker(&[]).await;
    let later = r#"{"action":"say","scheduledAt":"2099-01-01T01:00:00.5+01:00"}"#;
    let waiting = cluster.submit(later).await;
    let path = format!("/api/v0/jobs/{waiting}");
    let job = cluster.get(&path).await.json();
    assert_eq!(job["scheduledAt"], "2099-01-01T00:00:00.5Z");
    assert_eq!(job["waitReason"], "it is scheduled for later");
    let canceled = cluster.post(&format!("{path}/cancel/"), "").await;
    assert_eq!((canceled.status, canceled.body.as_str()), (204, ""));
    assert_eq!(cluster.get(&path).await.json()["status"], "cancel");
    let again = cluster.post(&format!("{path}/cancel"), "").await;
    assert_eq!(again.refusal(), (409, "CONFLICT".to_owned()));
    assert!(again.body.contains("its status is cancel"), "{again:?}");

    let running = cluster.submit(r#"{"action":"say"}"#).await;
    worker.claim(&cluster.replica, running).await;
    let path = format!("/api/v0/jobs/{running}");
    for _ in 0..2 {
        assert_eq!(cluster.post(&format!("{path}/cancel"), "").await.status, 204);
    }
    assert_eq!(cluster.get(&path).await.json()["status"], "cancel_request");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn page_size_defaults_to_10_and_is_capped_at_1000() {
    let cluster = TestCluster::start().await;
    let mut ids = Vec::new();
    for minute in 0..15 {
        let body = format!(r#"{{"action":"noop","scheduledAt":"2099-01-01T00:{minute:02}:00Z"}}"#);
        ids.push(cluster.submit(&body).await.to_string());
    }
    cluster.submit(r#"{"action":"sleep","scheduledAt":"2098-01-01T00:00:00Z"}"#).await;
    ids.reverse();
    let list = async |query: &str| -> Vec<String> {
        let json = cluster.get(&format!("/api/v0/jobs?{query}")).await.json();
        let jobs = json["jobs"].as_array().expect("a list").clone();
        jobs.iter().map(|job| job["id"].as_str().expect("an id").to_owned()).collect()
    };
    assert_eq!(list("").await, ids[..10]);
    assert_eq!(list("action=noop&limit=0").await, ids);
    assert_eq!(list("action=noop&start=12").await, ids[12..]);
    assert_eq!(list("action=noop&start=3&limit=2&running=F").await, ids[3..5]);
    assert_eq!(list("limit=0").await.len(), 16);
    assert_eq!(list("running=true").await.len(), 0);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workers_are_listed_and_capacity_can_be_set() {
    let cluster = TestCluster::start().await;
    assert_eq!(cluster.get("/api/v0/workers").await.body, r#"{"workers":[]}"#);
    let worker = cluster.register_worker(&[("scan", 1), ("scanCheck", 1)]).await;
    let response = cluster.get("/api/v0/workers/").await;
    let heartbeat = response.json()["workers"][0]["heartbeatExpiration"].clone();
    let version = response.json()["workers"][0]["capacityVersion"].clone();
    assert_eq!(
        response.body,
        format!(
            "{{\"workers\":[{{\"id\":\"000000000000\",\"status\":\"running\",\
             \"capacityMap\":{{\"scan\":1,\"scanCheck\":1}},\"heartbeatExpiration\":{heartbeat},\
             \"capacityInUse\":{{}},\"running\":0,\"actions\":[\"say\"],\"epoch\":1,\"draining\":false,\
             \"labels\":{{}},\"kind\":\"replica\",\"version\":\"\",\"warnings\":[],\"capacityVersion\":{version}}}]}}"
        )
    );
    let path = "/api/v0/workers/000000000000/capacity";
    let response = cluster.post(path, r#"{"capacityMap":{"scan":2}}"#).await;
    assert_eq!((response.status, response.body.as_str()), (202, ""));
    let stored =
        cluster.replica.with_state(|state| state.worker(worker.id).cloned()).expect("a worker");
    assert_eq!(stored.capacity().amount("scan"), 2);
    assert_eq!(stored.capacity().amount("scanCheck"), 0);
    assert_eq!(cluster.post(path, r#"{"capacityMap":{}}"#).await.status, 202);
    let json = cluster.get("/api/v0/workers").await.json();
    assert_eq!(json["workers"][0]["capacityMap"], json!({}));
    for (body, code) in [
        (r#"{"capacityMap":{"scan":"2"}}"#, "INVALID_PARAMETERS"),
        (r#"{"capacityMap":{"scan":-2}}"#, "INVALID_PARAMETERS"),
        (r#"{"capacityMap":[]}"#, "INVALID_PARAMETERS"),
        ("", "INVALID_JSON"),
    ] {
        assert_eq!(cluster.post(path, body).await.refusal(), (400, code.to_owned()), "{body}");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_reports_its_version_and_status() {
    let cluster = TestCluster::start().await;
    let status = cluster.get("/api/v0/meta/cluster_status").await;
    let json = status.json();
    assert_eq!(json["replica_health"], json!({"000000000000": "OK"}));
    assert_eq!(json["replicaID"], "000000000000");
    assert_eq!(json["leaderID"], "000000000000");
    let member = &json["members"][0];
    assert_eq!((&member["isVoter"], &member["isLeader"]), (&json!(true), &json!(true)));
    assert_eq!(member["clientAddress"], cluster.address.to_string());
    let issue = json!({"critical": false, "description": json["clusterWarnings"][0]});
    assert_eq!(json["current_issues"], json!([issue]), "the single-replica warning");
    assert!(json["appliedIndex"].as_u64() <= json["lastLogIndex"].as_u64(), "{json}");

    assert_eq!(cluster.get("/healthz").await.body, "ok\n");
    assert_eq!(cluster.get("/readyz/").await.body, "ready\n");
    for path in ["/health", "/_ping/"] {
        assert_eq!(cluster.get(path).await.body, r#"{"Error":"","Healthy":true}"#, "{path}");
    }
    let version = cluster.get("/version").await.json();
    assert_eq!(version, json!({"version": env!("CARGO_PKG_VERSION"), "apiVersion": "2.6.0"}));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn head_is_get_without_a_body() {
    let cluster = TestCluster::start().await;
    let mut stream = cluster.connect().await;
    for path in ["/api/v0/jobs", "/api/v0/workers/", "/healthz"] {
        let get = cluster.get(path).await;
        stream
            .write_all(format!("HEAD {path} HTTP/1.1\r\nHost: x\r\n\r\n").as_bytes())
            .await
            .unwrap();
        let mut bytes = Vec::new();
        while !bytes.ends_with(b"\r\n\r\n") {
            assert!(crate::harness::read_some(&mut stream, &mut bytes).await);
        }
        let head = String::from_utf8(bytes).unwrap();
        assert!(head.starts_with("HTTP/1.1 200"), "{head}");
        let length = get.header("content-length").expect("a length");
        assert!(head.contains(&format!("content-length: {length}\r\n")), "{head}");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn request_id_is_echoed_or_generated() {
    let cluster = TestCluster::start().await;
    let ask = async |header: &str| -> HttpResponse {
        let head =
            format!("GET /api/v0/jobs HTTP/1.1\r\nHost: x\r\n{header}Connection: close\r\n\r\n");
        cluster.ask(head).await
    };
    let own = ask("X-Request-Id: build-42\r\n").await;
    assert_eq!(own.header("x-request-id"), Some("build-42"));
    let first = ask("").await.header("x-request-id").map(str::to_owned);
    let second =
        ask("X-Request-Id: not a token\r\n").await.header("x-request-id").map(str::to_owned);
    assert!(first.is_some() && second.is_some() && first != second, "{first:?} {second:?}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pages_of_large_jobs_are_streamed_completely() {
    let cluster = TestCluster::start().await;
    let worker = cluster.register_worker(&[]).await;
    let half = "x".repeat(100_000);
    let large = format!(r#"{{"action":"say","parameters":{{"P":"{half}","Q":"{half}"}}}}"#);
    let mut newest_first = Vec::new();
    for number in 0..24 {
        let job = cluster.submit(&large).await;
        // Finish half of the jobs, so that they move to history.
        if number < 12 {
            worker.run(&cluster.replica, job, &[], 0).await;
        }
        newest_first.insert(0, job.to_string());
    }
    let page = cluster.get("/api/v0/jobs?limit=0").await.json();
    let ids: Vec<_> = page["jobs"].as_array().expect("jobs").iter().map(|job| &job["id"]).collect();
    assert_eq!(ids, newest_first.iter().collect::<Vec<_>>());
    let empty = cluster.get("/api/v0/jobs?action=noop").await;
    assert_eq!(empty.body, r#"{"jobs":[]}"#);
    assert!(empty.header("content-length").is_some(), "a small page is not chunked: {empty:?}");

    let all = stint_consensus::List { limit: 1_000, ..Default::default() };
    let mut page = cluster.replica.page_jobs(&all).await.expect("a page");
    let (mut steps, mut count) = (0, 0);
    while !page.is_at_end() {
        let step = page.next().await.expect("jobs");
        assert!(step.len() <= 2, "{} jobs of 200 kB at a time", step.len());
        (steps, count) = (steps + 1, count + step.len());
    }
    assert!(count == 24 && steps >= 12, "{count} jobs in {steps} steps");
    cluster.stop().await;
}
