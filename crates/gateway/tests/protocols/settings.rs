//! Cluster settings over both protocols, with literal requests and responses.

use stint_proto::v0;
use stint_proto::v0::settings_client::SettingsClient;
use tonic::Code;

use crate::grpc::{channel, reason};
use crate::harness::TestCluster;

const PATH: &str = "/api/v0/meta/settings";

fn literal(is_enabled: bool, to_keep: u64, max_age: &str) -> String {
    format!(
        "{{\"jobHistoryCompactionEnabled\":{is_enabled},\"jobHistoryToKeep\":{to_keep},\
         \"jobHistoryMaxAge\":\"{max_age}\",\"replicaID\":\"000000000000\",\
         \"forgetWorkersAfter\":\"168h\"}}"
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_given_settings_change() {
    let cluster = TestCluster::start().await;
    assert_eq!(cluster.get(PATH).await.body, literal(false, 0, ""));
    for (body, expected) in [
        ("{}", literal(false, 0, "")),
        (r#"{"jobHistoryToKeep":1000}"#, literal(false, 1000, "")),
        (r#"{"jobHistoryCompactionEnabled":true}"#, literal(true, 1000, "")),
        (
            r#"{"jobHistoryMaxAge":"720h","sso":true,"dtrHost":"a","replicaID":"x"}"#,
            literal(true, 1000, "720h").replace('}', r#","ignored":["sso","dtrHost"]}"#),
        ),
        (r#"{"jobHistoryToKeep":null,"jobHistoryMaxAge":null}"#, literal(true, 1000, "720h")),
        (r#"{"jobHistoryToKeep":0}"#, literal(true, 0, "720h")),
        (r#"{"jobHistoryMaxAge":"0s"}"#, literal(true, 0, "")),
        (
            r#"{"jobHistoryCompactionEnabled":false,"jobHistoryToKeep":9223372036854775807,
                "jobHistoryMaxAge":"1h"}"#,
            literal(false, 9_223_372_036_854_775_807, "1h"),
        ),
        (r#"{"jobHistoryMaxAge":"","jobHistoryToKeep":5}"#, literal(false, 5, "")),
        (r#"{"forgetWorkersAfter":"2d"}"#, literal(false, 5, "").replace("168h", "48h")),
        (r#"{"forgetWorkersAfter":""}"#, literal(false, 5, "")),
    ] {
        let response = cluster.post(PATH, body).await;
        assert_eq!((response.status, response.body), (202, expected.clone()), "{body}");
        let read = cluster.get(&format!("{PATH}/")).await.body;
        assert!(expected.starts_with(read.trim_end_matches('}')), "{body}: {read}");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_of_two_edits_of_a_version_is_a_conflict() {
    let cluster = TestCluster::start().await;
    let read = cluster.get(&format!("{PATH}?versioned=true")).await.json();
    let body = |count| format!(r#"{{"jobHistoryToKeep":{count},"ifVersion":{}}}"#, read["version"]);
    let (first, second) = (body(1), body(2));
    let (first, second) = tokio::join!(cluster.post(PATH, &first), cluster.post(PATH, &second));
    let kept = if first.status == 202 { 1 } else { 2 };
    assert_eq!((first.status.min(second.status), first.status.max(second.status)), (202, 409));
    assert_eq!(cluster.get(PATH).await.body, literal(false, kept, ""));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_settings_change_nothing() {
    let cluster = TestCluster::start().await;
    for (body, code, message) in [
        (
            r#"{"jobHistoryToKeep":-1}"#,
            "INVALID_PARAMETERS",
            "jobHistoryToKeep: expected an integer of at least 0, got the number -1",
        ),
        (
            r#"{"jobHistoryToKeep":9223372036854775808}"#,
            "INVALID_PARAMETERS",
            "jobHistoryToKeep: expected an integer from 0 to 9223372036854775807, got the number \
             9223372036854775808",
        ),
        (
            r#"{"jobHistoryCompactionEnabled":"true","jobHistoryToKeep":7}"#,
            "INVALID_PARAMETERS",
            "jobHistoryCompactionEnabled: expected true or false, got the string \"true\"",
        ),
        (
            r#"{"jobHistoryToKeep":7,"jobHistoryMaxAge":"30 days"}"#,
            "INVALID_PARAMETERS",
            "jobHistoryMaxAge: expected a duration like 30s, 1h30m, 7d or 300ms, got \"30 days\"",
        ),
        (
            r#"{"jobHistoryMaxAge":"-1h"}"#,
            "INVALID_PARAMETERS",
            "jobHistoryMaxAge: expected a duration that is not negative, got \"-1h\"",
        ),
        ("", "INVALID_JSON", "the body is empty; a JSON object is needed"),
    ] {
        let response = cluster.post(PATH, body).await;
        assert_eq!(response.refusal(), (400, code.to_owned()), "{body}");
        assert_eq!(response.json()["errors"][0]["message"], message, "{body}");
    }
    assert_eq!(cluster.get(PATH).await.body, literal(false, 0, ""));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn settings_match_on_both_protocols() {
    let cluster = TestCluster::start().await;
    let mut settings = SettingsClient::new(channel(&cluster).await);
    let change = |to_keep, max_age: Option<&str>| v0::ChangeSettingsRequest {
        job_history_compaction_enabled: None,
        job_history_to_keep: to_keep,
        job_history_max_age: max_age.map(str::to_owned),
        forget_workers_after: Some("7d".to_owned()),
        if_version: String::new(),
    };
    for (request, expected) in [
        (change(Some(7), Some("24h")), literal(false, 7, "24h")),
        (change(None, None), literal(false, 7, "24h")),
        (change(Some(0), Some("0")), literal(false, 0, "")),
    ] {
        let updated = settings.change_settings(request).await.expect("settings").into_inner();
        let read =
            settings.get_settings(v0::GetSettingsRequest::default()).await.expect("settings");
        assert_eq!(read.into_inner(), updated);
        let v0::ClusterSettings {
            job_history_compaction_enabled,
            job_history_to_keep,
            job_history_max_age,
            replica_id,
            ..
        } = updated;
        assert_eq!(replica_id, "000000000000");
        let seen =
            literal(job_history_compaction_enabled, job_history_to_keep, &job_history_max_age);
        assert_eq!(seen, expected);
        assert_eq!(cluster.get(PATH).await.body, expected);
    }
    for (request, field) in [
        (change(Some(u64::MAX), None), "jobHistoryToKeep: expected an integer from 0 to"),
        (change(None, Some("soon")), "jobHistoryMaxAge: expected a duration"),
    ] {
        let status = settings.change_settings(request).await.expect_err("a refusal");
        assert_eq!(reason(&status), (Code::InvalidArgument, "INVALID_PARAMETERS".to_owned()));
        assert!(status.message().starts_with(field), "{status:?}");
    }
    cluster.stop().await;
}
