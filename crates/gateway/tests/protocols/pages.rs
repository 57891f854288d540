//! Pagination of lists that are too large for one response.

use std::collections::BTreeSet;

use futures_util::{StreamExt as _, stream};
use stint_consensus::Origin;
use stint_core::{
    Bulk, Command, Declare, DeclaredChange, GRANTS_MAX, Grants, JobId, NewToken, Role, Rule, State,
    Team, TeamName,
};
use stint_credentials::Secret;
use stint_proto::v0;
use stint_proto::v0::audit_client::AuditClient;
use stint_proto::v0::queues_client::QueuesClient;
use stint_proto::v0::tokens_client::TokensClient;
use stint_proto::v0::workers_client::WorkersClient;
use stint_test_replicas::{id, propose, registration};

use crate::access::bearer;
use crate::grpc::channel;
use crate::harness::TestCluster;

/// With 250 kB of action names each, this many workers exceed the 4 MiB of one message.
const WORKERS: u64 = 18;

/// The number of actions per worker.
const ACTIONS: usize = 2_000;

async fn register(cluster: &TestCluster, worker: u64) {
    let name = |n: usize| format!("{worker:02}-{n:04}-{}", "x".repeat(112));
    let new = registration(id(worker), (0..ACTIONS).map(name));
    propose(&cluster.replica, Command::Register(new)).await;
}

/// Returns the field `name` of each item in a JSON list.
async fn names(cluster: &TestCluster, path: &str, list: &str, name: &str) -> Vec<String> {
    let response = cluster.get(path).await;
    assert_eq!(response.status, 200);
    let json = response.json();
    let items = json.get(list).and_then(serde_json::Value::as_array).expect("a list");
    let text =
        |item: &serde_json::Value| item.get(name).and_then(|name| name.as_str()).map(str::to_owned);
    items.iter().map(|item| text(item).expect("a name")).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_worker_and_queue_lists_are_paged_over_grpc() {
    let cluster = TestCluster::start().await;
    for worker in 1..=WORKERS {
        register(&cluster, worker).await;
    }
    let mut client = WorkersClient::new(channel(&cluster).await);
    let (mut after, mut workers, mut messages) = (String::new(), Vec::new(), 0);
    loop {
        let part = client
            .list_workers(v0::ListWorkersRequest { after, ..Default::default() })
            .await
            .expect("a list");
        let part = part.into_inner();
        assert!(!part.workers.is_empty());
        workers.extend(part.workers.into_iter().map(|worker| worker.id));
        messages += 1;
        after = part.next;
        if after.is_empty() {
            break;
        }
    }
    assert_eq!((workers.len(), messages), (18, 2));
    assert_eq!(names(&cluster, "/api/v0/workers", "workers", "id").await, workers);
    let behind = format!("/api/v0/workers/?after={}", workers[15]);
    assert_eq!(names(&cluster, &behind, "workers", "id").await, workers[16..]);

    let mut client = QueuesClient::new(channel(&cluster).await);
    let (mut after, mut queues, mut messages) = (String::new(), Vec::new(), 0);
    loop {
        let part = client
            .list_queues(v0::ListQueuesRequest { after, action: String::new() })
            .await
            .expect("a list");
        let part = part.into_inner();
        assert!(!part.queues.is_empty());
        queues.extend(part.queues.into_iter().map(|queue| queue.action));
        messages += 1;
        after = part.next;
        if after.is_empty() {
            break;
        }
    }
    assert!(queues.is_sorted(), "in the order of their names");
    assert!(queues.len() >= 18 * ACTIONS && messages == 2, "{} in {messages}", queues.len());
    assert_eq!(names(&cluster, "/api/v0/queues", "queues", "action").await, queues);
    let behind = format!("/api/v0/queues?after={}", queues[7]);
    assert_eq!(names(&cluster, &behind, "queues", "action").await, queues[8..]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_audit_log_is_paged_without_gaps() {
    let cluster = TestCluster::start().await;
    // These jobs do not exist, but the audit log still records the command with all its ids.
    let jobs: Vec<_> = (0..256_u16).map(|n| [n.to_be_bytes(); 8].concat()).collect();
    let jobs = jobs.iter().map(|id| JobId::from_bytes(id.as_slice().try_into().expect("16")));
    let jobs: Vec<_> = jobs.collect();
    for n in 0..450 {
        let origin = Origin { request_id: format!("request-{n}"), ..Origin::default() };
        let command = Command::Bulk(Box::new(Bulk::Cancel(jobs.clone())));
        let outcome = cluster.replica.propose_for(&origin, command).await;
        outcome.expect("an outcome").expect("an answer for each job");
    }
    let expected: Vec<_> = (0..450).rev().map(|n| format!("request-{n}")).collect();

    let mut client = AuditClient::new(channel(&cluster).await);
    let mut request = v0::ListAuditRequest { limit: Some(0), ..Default::default() };
    let (mut by_grpc, mut messages) = (Vec::new(), 0);
    loop {
        let page = client.list_audit(request.clone()).await.expect("a page").into_inner();
        by_grpc.extend(page.records.into_iter().map(|record| record.request_id));
        messages += 1;
        if page.next.is_empty() {
            break;
        }
        request.after = page.next;
    }
    assert_eq!((by_grpc, messages), (expected.clone(), 3), "4 MiB in pages of 2");

    let (mut after, mut by_http) = (String::new(), Vec::new());
    loop {
        let path = format!("/api/v0/audit?limit=90&start=1&after={after}");
        let response = cluster.get(&path).await;
        assert_eq!(response.status, 200, "{response:?}");
        let page = response.json();
        let records = page["records"].as_array().expect("records");
        let id = |record: &serde_json::Value| record["requestID"].as_str().map(str::to_owned);
        by_http.extend(records.iter().map(|record| id(record).expect("an id")));
        match page.get("next") {
            Some(next) => after = next.as_str().expect("a string").to_owned(),
            None => break,
        }
    }
    // With `start=1`, each page skips one record.
    let left = expected.chunks(91).flat_map(|chunk| chunk[1..].to_vec()).collect::<Vec<_>>();
    assert_eq!(by_http, left);
    for after in ["x", "-1", "1.5"] {
        let response = cluster.get(&format!("/api/v0/audit?after={after}")).await;
        assert_eq!(response.refusal(), (400, "INVALID_PARAMETERS".to_owned()), "{after}");
    }
    cluster.stop().await;
}

/// Declares as many teams as a token can name, with long names, and returns a role in each.
async fn largest_grants(cluster: &TestCluster) -> Grants {
    let names: Vec<TeamName> = (0..GRANTS_MAX).map(|n| format!("{n:0120}").into()).collect();
    let team = Team { users: ["etl".to_owned()].into(), ..Team::default() };
    let put =
        |name: &TeamName| DeclaredChange::PutRule(Box::new(Rule::Team(name.clone(), team.clone())));
    let revision = cluster.replica.with_state(State::revision);
    let changes = names.iter().map(put).collect();
    let declare = Declare { set: "teams".into(), revision, changes };
    propose(&cluster.replica, Command::Declare(Box::new(declare))).await;
    Grants {
        teams: names.into_iter().map(|name| (name, Role::Viewer)).collect(),
        ..Grants::default()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_sign_ins_are_paged_over_grpc() {
    /// With 3 kB of team names each, this many tokens exceed one message.
    const SIGN_INS: usize = 1_500;
    let (cluster, admin) = TestCluster::closed().await;
    let grants = largest_grants(&cluster).await;
    let sign_in = |number: usize| {
        let hash = Secret::generate().expect("a secret").hash();
        let new = NewToken {
            user: number.to_string(),
            role: None,
            grants: grants.clone(),
            hash,
            expires_at: None,
            description: String::new(),
            sign_in: Some(hash),
        };
        propose(&cluster.replica, Command::CreateToken(Box::new(new)))
    };
    stream::iter(0..SIGN_INS).map(sign_in).buffer_unordered(50).count().await;

    let mut client = TokensClient::new(channel(&cluster).await);
    let mut page = async |after: String| {
        let mut request = tonic::Request::new(v0::ListTokensRequest { after });
        request.metadata_mut().insert("authorization", bearer(&admin).parse().expect("a value"));
        client.list_tokens(request).await.expect("a page").into_inner()
    };
    let first = page(String::new()).await;
    let last_id = first.tokens.last().expect("a token").id.parse().expect("an id");
    propose(&cluster.replica, Command::RevokeToken { id: last_id }).await;
    let second = page(first.next).await;
    let ids: BTreeSet<_> = first.tokens.iter().chain(&second.tokens).map(|one| &one.id).collect();
    assert_eq!(first.tokens.len() + second.tokens.len(), ids.len());
    assert_eq!((ids.len(), second.next.as_str()), (SIGN_INS + 1, ""));
    cluster.stop().await;
}
