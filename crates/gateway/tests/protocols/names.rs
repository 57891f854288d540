//! Named crons. A request without a name sees and changes only the unnamed cron.

use serde_json::{Value, json};
use stint_proto::v0;
use stint_proto::v0::crons_client::CronsClient;
use tonic::Code;

use crate::grpc::channel;
use crate::harness::TestCluster;
use crate::watch::Lines;

async fn put(cluster: &TestCluster, more: &Value) -> Value {
    let mut cron = json!({"action": "noop", "schedule": "@yearly"});
    cron.as_object_mut().expect("an object").extend(more.as_object().expect("one").clone());
    let response = cluster.post("/api/v0/crons", &cron.to_string()).await;
    assert_eq!(response.status, 202, "{response:?}");
    response.json()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_clients_see_one_cron_per_action() {
    let cluster = TestCluster::start().await;
    let mut old = Lines::ask(&cluster, "?kinds=crons", "").await;
    let mut new = Lines::ask(&cluster, "?kinds=crons&all=true", "").await;
    let (weekly, first) =
        (put(&cluster, &json!({"name": "weekly"})).await, put(&cluster, &json!({})).await);
    let names =
        |cron: &Value| (cron["name"].as_str().map(str::to_owned), cron.get("name").is_some());
    assert_eq!(names(&weekly), (Some("weekly".to_owned()), true));
    assert_eq!(names(&first), (None, false), "the unnamed cron has no name field");

    assert_eq!(cluster.get("/api/v0/crons").await.json(), json!({"crons": [first]}));
    let all = cluster.get("/api/v0/crons?all=true").await.json();
    assert_eq!(all, json!({"crons": [first, weekly]}));
    let rest = cluster.get("/api/v0/crons?all=true&after=noop").await.json();
    assert_eq!(rest, json!({"crons": [weekly]}));
    let none = cluster.get("/api/v0/crons?all=true&after=noop&afterName=weekly").await.json();
    assert_eq!(none, json!({"crons": []}));
    assert_eq!(cluster.get("/api/v0/crons/noop").await.json(), first);
    assert_eq!(cluster.get("/api/v0/crons/noop?name=weekly").await.json(), weekly);

    let reported = old.until("cron_changed").await.pop().expect("one");
    assert_eq!((&reported["cron"], reported.get("cronName")), (&first, None));
    let reported = new.until("cron_changed").await.pop().expect("one");
    assert_eq!((&reported["cron"], &reported["cronName"]), (&weekly, &json!("weekly")));

    assert_eq!(cluster.delete("/api/v0/crons/noop").await.status, 204);
    assert_eq!(cluster.get("/api/v0/crons").await.json(), json!({"crons": []}));
    assert_eq!(cluster.get("/api/v0/crons?all=true").await.json(), json!({"crons": [weekly]}));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn crons_are_addressed_by_name() {
    let cluster = TestCluster::start().await;
    put(&cluster, &json!({})).await;
    let weekly = put(&cluster, &json!({"name": "weekly", "paused": true})).await;
    assert_eq!(
        (&weekly["isPaused"], &weekly["nextRun"]),
        (&json!(true), &json!("9999-01-01T00:00:00Z"))
    );
    assert_eq!(put(&cluster, &json!({"name": "weekly"})).await, weekly, "the cron stays paused");
    let resumed = cluster.post("/api/v0/crons/noop/resume?name=weekly", "").await.json();
    assert_eq!((&resumed["id"], &resumed["isPaused"]), (&weekly["id"], &json!(false)));
    assert_eq!(cluster.post("/api/v0/crons/noop/pause?name=weekly", "").await.status, 202);
    assert_eq!(cluster.get("/api/v0/crons/noop").await.json()["isPaused"], false);
    let job = cluster.post("/api/v0/crons/noop/run?name=weekly", "").await.json();
    assert_eq!(job["cronID"], weekly["id"]);
    let next = cluster.get("/api/v0/schedules/next?action=noop&name=weekly&n=1").await.json();
    assert_eq!(next["ticks"].as_array().map(Vec::len), Some(1));

    let gone = cluster.delete("/api/v0/crons/noop?name=monthly").await;
    assert_eq!(gone.refusal(), (404, "NO_SUCH_CRON".to_owned()));
    let error = &gone.json()["errors"][0];
    assert_eq!(error["message"], "action \"noop\" has no schedule \"monthly\"");
    assert_eq!(error["detail"], json!({"action": "noop", "name": "monthly"}));
    let invalid = cluster.get("/api/v0/crons/noop?name=a/b").await;
    assert_eq!(invalid.refusal(), (400, "INVALID_PARAMETERS".to_owned()));

    let mut crons = CronsClient::new(channel(&cluster).await);
    let delete = || v0::DeleteCronRequest { action: "noop".into(), name: "weekly".into() };
    crons.delete_cron(delete()).await.expect("the cron exists");
    assert_eq!(crons.delete_cron(delete()).await.expect_err("it is gone").code(), Code::NotFound);
    let all = v0::ListCronsRequest { all: true, ..Default::default() };
    let left = crons.list_crons(all).await.expect("a list").into_inner().crons;
    assert_eq!(left.iter().map(|cron| cron.name.as_str()).collect::<Vec<_>>(), [""]);
    cluster.stop().await;
}
