//! Tests of which configuration calls are retried after a lost response.

use stint_proto::v0;
use tonic::{Code as Grpc, Status};

use super::client;
use super::fake::{self, Answer, Fake, refusal};
use crate::{Code, Error};

/// Starts a fake that loses the response to the first call of each method.
fn lossy_fake() -> Fake {
    Fake::start(|call| match call.number {
        0 => Answer::Error(Status::unavailable("the connection was reset")),
        _ => Answer::Done,
    })
}

#[tokio::test]
async fn idempotent_writes_are_retried() {
    let fake = lossy_fake();
    client(&[fake.address]).put_cron(v0::PutCronRequest::default()).await.unwrap();
    assert_eq!(fake.calls("put"), 2);
    let fake = lossy_fake();
    client(&[fake.address]).put_action_config("scan", [].into()).await.unwrap();
    assert_eq!(fake.calls("put"), 2);
    let fake = lossy_fake();
    client(&[fake.address]).change_settings(v0::ChangeSettingsRequest::default()).await.unwrap();
    assert_eq!(fake.calls("put"), 2);
}

#[tokio::test]
async fn delete_with_unknown_outcome_is_not_retried() {
    for lose in [fake::unknown, || Answer::Error(Status::unavailable("the connection was reset"))] {
        let fake = Fake::start(move |_| lose());
        let client = client(&[fake.address]);
        for outcome in [client.delete_cron("scan").await, client.delete_action_config("scan").await]
        {
            assert!(matches!(outcome, Err(Error::OutcomeUnknown { .. })), "{outcome:?}");
        }
        assert_eq!(fake.calls("delete"), 2, "once each");
    }
}

#[tokio::test]
async fn delete_is_retried_when_there_was_no_leader() {
    let fake = Fake::start(|call| match call.number {
        0 => refusal(Grpc::Unavailable, "NO_LEADER", "no leader: an election is under way"),
        _ => Answer::Done,
    });
    client(&[fake.address]).delete_cron("scan").await.unwrap();
    assert_eq!(fake.calls("delete"), 2);
}

#[tokio::test]
async fn missing_resources_have_specific_codes() {
    let fake = Fake::start(|_| refusal(Grpc::NotFound, "NO_SUCH_CRON", "it has no cron"));
    let error = client(&[fake.address]).get_cron("scan").await.unwrap_err();
    assert_eq!(error.code(), Some(&Code::NoSuchCron));
    let fake = Fake::start(|_| refusal(Grpc::NotFound, "NO_SUCH_ACTION_CONFIG", "it has none"));
    let error = client(&[fake.address]).get_action_config("scan").await.unwrap_err();
    assert_eq!(error.code(), Some(&Code::NoSuchActionConfig));
}
