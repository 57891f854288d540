//! Action configs over both protocols, with literal requests and responses.

use serde_json::json;
use stint_proto::v0;
use stint_proto::v0::action_configs_client::ActionConfigsClient;
use tonic::Code;

use crate::grpc::{channel, reason};
use crate::harness::TestCluster;

const PATH: &str = "/api/v0/action_configs";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn action_config_lifecycle() {
    let cluster = TestCluster::start().await;
    assert_eq!(cluster.get(PATH).await.body, r#"{"actionConfigs":[]}"#);
    let response = cluster.post(PATH, r#"{"action":"noop","parameters":{"A":"b"}}"#).await;
    assert_eq!(response.status, 202, "{response:?}");
    let id = response.json()["id"].as_str().expect("an id").to_owned();
    assert_eq!(id.as_bytes()[14], b'7', "{id} is not a UUID of version 7");
    let literal = format!(r#"{{"id":"{id}","action":"noop","parameters":{{"A":"b"}}}}"#);
    assert_eq!(response.body, literal);
    assert_eq!(cluster.get(&format!("{PATH}/noop/")).await.body, literal);
    assert_eq!(cluster.get(PATH).await.body, format!(r#"{{"actionConfigs":[{literal}]}}"#));

    // Jobs inherit the config's parameters unless they set their own.
    for (own, expected) in [("null", "b"), (r#"{"A":"own"}"#, "own")] {
        let body = format!(r#"{{"action":"noop","parameters":{own}}}"#);
        let job = cluster.post("/api/v0/jobs", &body).await.json();
        assert_eq!(job["parameters"], json!({"A": expected}));
    }
    let second = cluster.post(PATH, r#"{"action":"noop"}"#).await.json();
    assert_ne!(second["id"], id.as_str());
    assert_eq!(second["parameters"], json!(null));
    assert_eq!(cluster.get(PATH).await.json(), json!({"actionConfigs": [second]}));

    let path = format!("{PATH}/noop");
    let response = cluster.delete(&path).await;
    assert_eq!((response.status, response.body.as_str()), (204, ""));
    let gone = cluster.get(&path).await;
    assert_eq!(
        (gone.status, gone.json()),
        (
            404,
            json!({"errors": [{
                "code": "NO_SUCH_ACTION_CONFIG",
                "message": "action \"noop\" has no action config",
                "detail": {"action": "noop"},
            }]})
        )
    );
    assert_eq!(cluster.delete(&path).await.body, gone.body);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_action_configs_get_the_right_code() {
    let cluster = TestCluster::start().await;
    let wide = json!({"action": "noop", "parameters": {"P": "x".repeat(300 << 10)}}).to_string();
    let wider = json!({"action": "noop", "parameters": {"P": "x".repeat(600 << 10)}}).to_string();
    for (body, status, code) in [
        (r#"{"action":"unheard-of"}"#, 404, "NO_SUCH_ACTION"),
        (r#"{"parameters":{}}"#, 400, "INVALID_PARAMETERS"),
        (r#"{"action":"noop","parameters":[]}"#, 400, "INVALID_PARAMETERS"),
        (r#"{"action":"noop","parameters":{"A":1}}"#, 400, "INVALID_PARAMETERS"),
        ("", 400, "INVALID_JSON"),
        (&wide, 400, "INVALID_PARAMETERS"),
        (&wider, 400, "INVALID_PARAMETERS"),
    ] {
        let response = cluster.post(PATH, body).await;
        let shown: String = body.chars().take(60).collect();
        assert_eq!(response.refusal(), (status, code.to_owned()), "{shown}: {response:?}");
    }
    let long = "x".repeat(10_000);
    for action in ["noop", "..%2f..%2fetc%2fpasswd", "%00", "%ff", &long] {
        let path = format!("{PATH}/{action}");
        for response in [cluster.get(&path).await, cluster.delete(&path).await] {
            assert_eq!(response.refusal(), (404, "NO_SUCH_ACTION_CONFIG".to_owned()), "{action}");
            assert!(response.body.len() < 500, "{} bytes", response.body.len());
        }
    }
    assert_eq!(cluster.get(PATH).await.body, r#"{"actionConfigs":[]}"#);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn action_configs_match_on_both_protocols() {
    let cluster = TestCluster::start().await;
    let mut configs = ActionConfigsClient::new(channel(&cluster).await);
    let parameters = v0::StringMap { entries: [("A".to_owned(), "b".to_owned())].into() };
    let put = v0::PutActionConfigRequest {
        action: "sleep".to_owned(),
        parameters: Some(parameters.clone()),
    };
    let put = configs.put_action_config(put).await.expect("a config").into_inner();
    assert_eq!((put.action.as_str(), put.parameters.clone()), ("sleep", Some(parameters)));
    let get = v0::GetActionConfigRequest { action: "sleep".to_owned() };
    assert_eq!(configs.get_action_config(get.clone()).await.expect("a config").into_inner(), put);
    let list = configs.list_action_configs(v0::ListActionConfigsRequest::default()).await;
    let list = list.expect("a list").into_inner().action_configs;
    assert_eq!(list, std::slice::from_ref(&put));
    let json = cluster.get(&format!("{PATH}/sleep")).await.json();
    assert_eq!(json, json!({"id": put.id, "action": "sleep", "parameters": {"A": "b"}}));
    let request = v0::DeleteActionConfigRequest { action: "sleep".to_owned() };
    configs.delete_action_config(request.clone()).await.expect("a deletion");
    for status in [
        configs.delete_action_config(request).await.expect_err("a refusal"),
        configs.get_action_config(get).await.expect_err("a refusal"),
    ] {
        assert_eq!(reason(&status), (Code::NotFound, "NO_SUCH_ACTION_CONFIG".to_owned()));
        assert_eq!(status.message(), "action \"sleep\" has no action config");
    }
    let nameless = v0::PutActionConfigRequest::default();
    let status = configs.put_action_config(nameless).await.expect_err("a refusal");
    assert_eq!(reason(&status), (Code::InvalidArgument, "INVALID_PARAMETERS".to_owned()));
    cluster.stop().await;
}
