//! Authentication and authorization over both protocols.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use http::uri::PathAndQuery;
use serde_json::json;
use stint_core::{Command, NewToken, Role, Timestamp, TokenId};
use stint_credentials::Secret;
use stint_gateway::{Config, Gateway, Operation};
use stint_proto::v0;
use stint_proto::v0::jobs_client::JobsClient;
use stint_proto::v0::tokens_client::TokensClient;
use stint_test_replicas::propose;
use tonic::{Code, Request, Status};
use tonic_prost::ProstCodec;
use tonic_types::StatusExt as _;

use crate::grpc::channel;
use crate::harness::TestCluster;

/// Starts a cluster that requires tokens, and returns an `authorization` header for each role.
async fn with_roles() -> (TestCluster, [(Role, String); 3]) {
    let (cluster, admin) = TestCluster::closed().await;
    let mut bearers = Vec::new();
    for role in [Role::Viewer, Role::Operator] {
        let secret = create_token(&cluster, role.name(), role, None).await;
        bearers.push((role, bearer(&secret)));
    }
    bearers.push((Role::Admin, bearer(&admin)));
    (cluster, bearers.try_into().expect("three roles"))
}

/// Starts a cluster that requires tokens, and returns the tokens of two operators.
pub(crate) async fn with_two(config: Config) -> (TestCluster, Secret, Secret) {
    let (cluster, _) = TestCluster::closed_with(config).await;
    let ann = create_token(&cluster, "ann", Role::Operator, None).await;
    let bob = create_token(&cluster, "bob", Role::Operator, None).await;
    (cluster, ann, bob)
}

/// Creates a token for a user.
pub(crate) async fn create_token(
    cluster: &TestCluster,
    user: &str,
    role: Role,
    expires_at: Option<Timestamp>,
) -> Secret {
    let secret = Secret::generate().expect("a secret");
    let new = NewToken {
        user: user.to_owned(),
        role: Some(role),
        grants: stint_core::Grants::default(),
        sign_in: None,
        hash: secret.hash(),
        expires_at,
        description: String::new(),
    };
    propose(&cluster.replica, Command::CreateToken(Box::new(new))).await;
    secret
}

pub(crate) fn bearer(secret: &Secret) -> String {
    format!("Bearer {}", secret.reveal())
}

/// Builds a Basic `authorization` header.
pub(crate) fn basic(user: &str, secret: &Secret) -> String {
    format!("Basic {}", BASE64_STANDARD.encode(format!("{user}:{}", secret.reveal())))
}

/// Calls a method with a message that fails quickly, so that streams end: an unknown id for methods that take
/// one, and the wrong wire type for those that take a number.
async fn call(cluster: &TestCluster, path: &str, authorization: &str) -> Result<(), Status> {
    let channel = channel(cluster).await;
    let mut grpc = tonic::client::Grpc::new(channel);
    grpc.ready().await.expect("a connection");
    let mut request =
        Request::new(v0::GetJobRequest { id: "nobody".to_owned(), ..Default::default() });
    if !authorization.is_empty() {
        let value = authorization.parse().expect("a header value");
        request.metadata_mut().insert("authorization", value);
    }
    let path = PathAndQuery::try_from(path).expect("a path");
    let codec: ProstCodec<v0::GetJobRequest, ()> = ProstCodec::default();
    grpc.unary(request, path, codec).await.map(drop)
}

async fn http(cluster: &TestCluster, operation: Operation, authorization: &str) -> (u16, String) {
    let (method, path) = operation.http();
    let id = "1fcf4c0f-ff3b-471a-8839-5dcb631b2f7b";
    let mut path = format!("{}{}", Operation::BASE_PATH, path.replace("{id}", id));
    if operation == Operation::Watch {
        // A valid watch would never end.
        path.push_str("?kinds=none");
    }
    let response = cluster.request_as(method.as_str(), &path, authorization, "").await;
    let code = if response.status >= 400 { response.refusal().1 } else { String::new() };
    assert_eq!(response.status == 401, code == "NOT_AUTHENTICATED", "{response:?}");
    assert_eq!(response.status == 403, code == "NOT_AUTHORIZED", "{response:?}");
    assert_eq!(
        response.status == 401,
        response.header("www-authenticate").is_some(),
        "{response:?}"
    );
    (response.status, code)
}

async fn grpc(cluster: &TestCluster, operation: Operation, authorization: &str) -> Code {
    let (service, method) = operation.grpc();
    let Err(status) = call(cluster, &format!("/{service}/{method}"), authorization).await else {
        return Code::Ok;
    };
    let reason = status.get_details_error_info().map_or_default(|info| info.reason);
    let code = status.code();
    assert_eq!(code == Code::Unauthenticated, reason == "NOT_AUTHENTICATED", "{status:?}");
    assert_eq!(code == Code::PermissionDenied, reason == "NOT_AUTHORIZED", "{status:?}");
    code
}

/// Some v0 clients exchange their password for a token first.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn token_exchange_returns_the_basic_auth_token() {
    let (cluster, _) = TestCluster::closed().await;
    let ann = create_token(&cluster, "ann", Role::Viewer, None).await;
    let response = cluster.request_as("GET", "/auth/token", &basic("ann", &ann), "").await;
    assert_eq!((response.status, response.json()), (200, json!({"token": ann.reveal()})));
    assert_eq!(response.header("cache-control"), Some("no-store"));
    for invalid in ["", &basic("bob", &ann)] {
        assert_eq!(
            cluster.request_as("GET", "/auth/token", invalid, "").await.status,
            401,
            "{invalid}"
        );
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn roles_are_enforced_on_both_protocols() {
    let (cluster, bearers) = with_roles().await;
    for operation in Operation::ALL {
        let anonymous =
            (http(&cluster, operation, "").await.0, grpc(&cluster, operation, "").await);
        assert_eq!(anonymous, (401, Code::Unauthenticated), "{operation:?} without a token");
        for (role, bearer) in &bearers {
            let by_http = http(&cluster, operation, bearer).await.0;
            let by_grpc = grpc(&cluster, operation, bearer).await;
            let may = *role >= operation.role();
            assert_eq!(by_http == 403, !may, "{operation:?} by {role}: {by_http}");
            assert_eq!(by_grpc == Code::PermissionDenied, !may, "{operation:?} by {role}");
            assert!(by_http != 401 && by_grpc != Code::Unauthenticated, "{operation:?} by {role}");
        }
    }
    cluster.stop().await;
}

#[test]
fn viewers_are_read_only_and_tokens_need_admin() {
    for operation in Operation::ALL {
        let (method, path) = operation.http();
        let is_for_all =
            [Operation::GetSettings, Operation::GetClusterStatus, Operation::GetAuthority]
                .contains(&operation);
        let is_inner = ["/tokens", "/audit", "/meta", "/declarations", "/revisions/"]
            .iter()
            .any(|inner| path.starts_with(inner));
        let is_admin_only = is_inner && !is_for_all
            || [
                Operation::CreateCheckUrl,
                Operation::SetSecret,
                Operation::DeleteSecret,
                Operation::InviteWorker,
                Operation::RevokeWorker,
                Operation::ConfirmWorkerOff,
                Operation::ReadmitWorkers,
            ]
            .contains(&operation);
        let is_read = method == http::Method::GET || operation == Operation::WaitJobs;
        let expected = match (is_admin_only, is_read) {
            (true, _) => Role::Admin,
            (false, true) => Role::Viewer,
            (false, false) => Role::Operator,
        };
        assert_eq!(operation.role(), expected, "{operation:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn anonymous_callers_get_only_probes_and_docs() {
    let (cluster, _) = TestCluster::closed().await;
    for path in ["/healthz", "/readyz", "/version", "/healthz/", "/api/v0/docs.json"] {
        assert_eq!(cluster.get(path).await.status, 200, "{path}");
    }
    for path in ["/", "/nothing", "/api/v0/nothing", "/healthz/x", "/api/v0/jobs/"] {
        assert_eq!(
            cluster.get(path).await.refusal(),
            (401, "NOT_AUTHENTICATED".to_owned()),
            "{path}"
        );
    }
    assert_eq!(
        call(&cluster, "/grpc.health.v1.Health/Check", "").await.err().map(|s| s.code()),
        Some(Code::NotFound),
        "health needs no token, and reports the unknown service"
    );
    for path in [
        "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
        "/stint.v0.Jobs/Nothing",
        "/grpc.health.v1.Healthy/Check",
    ] {
        let status = call(&cluster, path, "").await.expect_err("a refusal");
        assert_eq!(status.code(), Code::Unauthenticated, "{path}");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tokens_work_for_their_user_until_they_expire() {
    let (cluster, _) = TestCluster::closed().await;
    let far = Timestamp::from_ms(cluster.replica.now().as_ms() + 3_600_000);
    let ann = create_token(&cluster, "ann", Role::Viewer, Some(far)).await;
    let expiry = Timestamp::from_ms(cluster.replica.now().as_ms() + 200);
    let bob = create_token(&cluster, "bob", Role::Viewer, Some(expiry)).await;
    let status = async |authorization: &str| {
        cluster.request_as("GET", "/api/v0/workers", authorization, "").await.status
    };
    assert_eq!(status(&bearer(&ann)).await, 200);
    assert_eq!(status(&basic("ann", &ann)).await, 200);
    for invalid in [
        basic("bob", &ann),
        basic("", &ann),
        basic("ann", &Secret::generate().expect("a secret")),
        bearer(&Secret::generate().expect("a secret")),
        "Bearer stint_".to_owned(),
        "Basic".to_owned(),
    ] {
        assert_eq!(status(&invalid).await, 401, "{invalid}");
    }
    crate::harness::until("the token to expire", async || status(&bearer(&bob)).await == 401).await;
    assert!(cluster.replica.now() >= expiry);

    let revoke = Command::RevokeToken { id: TokenId::of(ann.hash()) };
    propose(&cluster.replica, revoke).await;

    assert_eq!(status(&bearer(&ann)).await, 401);
    assert_eq!(status(&basic("ann", &ann)).await, 401);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn token_lifecycle_matches_on_both_protocols() {
    let (cluster, admin) = TestCluster::closed().await;
    let admin = bearer(&admin);
    let body = r#"{"user":"ann","role":"operator","expiresIn":"1h","description":"deploys"}"#;
    let created = cluster.request_as("POST", "/api/v0/tokens", &admin, body).await;
    assert_eq!(created.status, 201, "{created:?}");
    assert_eq!(created.header("cache-control"), Some("no-store"));
    let created = created.json();
    let secret = created["secret"].as_str().expect("a secret");
    assert!(secret.starts_with("stint_"), "{secret}");
    let listed = cluster.request_as("GET", "/api/v0/tokens", &admin, "").await.json();
    assert_eq!(listed["tokens"][1], created["token"]);
    assert_eq!(listed["tokens"][0]["user"], "admin");
    assert_eq!(listed["tokens"][0].get("expiresAt"), None);
    assert_eq!(created["token"]["description"], "deploys");
    assert!(!listed.to_string().contains("stint_"), "{listed}");

    let channel = channel(&cluster).await;
    let mut tokens = TokensClient::with_interceptor(channel, {
        let admin = admin.clone();
        move |mut request: Request<()>| {
            request.metadata_mut().insert("authorization", admin.parse().expect("a value"));
            Ok(request)
        }
    });
    let known =
        tokens.list_tokens(v0::ListTokensRequest::default()).await.expect("a list").into_inner();
    let ann = &known.tokens[1];
    assert_eq!(created["token"]["id"], ann.id.as_str());
    assert_eq!((ann.user.as_str(), ann.role.as_str()), ("ann", "operator"));
    let seconds = |at: Option<prost_types::Timestamp>| at.expect("a time").seconds;
    assert_eq!(seconds(ann.expires_at) - seconds(ann.created_at), 3_600);
    tokens.revoke_token(v0::RevokeTokenRequest { id: ann.id.clone() }).await.expect("a response");
    let path = format!("/api/v0/tokens/{}", ann.id);
    let again = cluster.request_as("DELETE", &path, &admin, "").await;
    assert_eq!(again.refusal(), (404, "NO_SUCH_TOKEN".to_owned()));
    let first = listed["tokens"][0]["id"].as_str().expect("an id");
    let last = cluster.request_as("DELETE", &format!("/api/v0/tokens/{first}"), &admin, "").await;
    assert_eq!(last.refusal(), (409, "CONFLICT".to_owned()));
    for body in [
        r#"{"user":"ann"}"#,
        r#"{"user":"ann","role":"root"}"#,
        r#"{"user":"a:b","role":"viewer"}"#,
        r#"{"role":"viewer"}"#,
        r#"{"user":"ann","role":"viewer","expiresIn":"soon"}"#,
    ] {
        let refusal = cluster.request_as("POST", "/api/v0/tokens", &admin, body).await.refusal();
        assert_eq!(refusal, (400, "INVALID_PARAMETERS".to_owned()), "{body}");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn insecure_open_is_ignored_once_tokens_exist() {
    let cluster = TestCluster::start().await;
    assert_eq!(cluster.get("/api/v0/tokens").await.json(), serde_json::json!({"tokens": []}));
    let body = r#"{"user":"ann","role":"viewer"}"#;
    assert_eq!(cluster.post("/api/v0/tokens", body).await.refusal(), (409, "CONFLICT".to_owned()));

    let hash = Secret::generate().expect("a secret").hash();
    propose(&cluster.replica, Command::Close { hash }).await;

    assert_eq!(cluster.get("/api/v0/jobs").await.status, 401, "despite starting with is_open");
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let config = Config { is_open: true, ..Config::default() };
    let other = Gateway::start(listener, cluster.replica.clone(), config, None).expect("a gateway");
    let at = other.local_addr();
    assert_eq!(TestCluster::get_at(at, "/api/v0/jobs").await.status, 401);
    other.shutdown().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn audit_log_records_caller_change_and_result() {
    let (cluster, bearers) = with_roles().await;
    let [_, (_, operator), (_, admin)] = &bearers;
    let submitted =
        cluster.request_as("POST", "/api/v0/jobs", operator, r#"{"action":"noop"}"#).await;
    assert_eq!(submitted.status, 202, "{submitted:?}");
    let id = submitted.json()["id"].as_str().expect("an id").to_owned();
    let unknown = r#"{"action":"unheard-of"}"#;
    assert_eq!(cluster.request_as("POST", "/api/v0/jobs", operator, unknown).await.status, 404);
    let channel = channel(&cluster).await;
    let bearer = admin.clone();
    let mut jobs = JobsClient::with_interceptor(channel, move |mut request: Request<()>| {
        request.metadata_mut().insert("authorization", bearer.parse().expect("a value"));
        request.metadata_mut().insert("x-request-id", "by-grpc".parse().expect("a value"));
        Ok(request)
    });
    jobs.cancel_job(v0::CancelJobRequest { id: id.clone(), force: false })
        .await
        .expect("a response");
    // Neither reads nor unauthorized requests are recorded.
    assert_eq!(cluster.request_as("GET", "/api/v0/tokens", operator, "").await.status, 403);

    let read = async |query: &str| {
        let response = cluster.request_as("GET", &format!("/api/v0/audit{query}"), admin, "").await;
        assert_eq!(response.status, 200, "{response:?}");
        response.json()["records"].as_array().expect("records").clone()
    };
    let all = read("").await;

    let shown = |record: &serde_json::Value| {
        let text = |name: &str| record[name].as_str().expect("a string").to_owned();
        [text("user"), text("operation"), text("result")]
    };
    let expected = [
        ["admin", "Cancel", "OK"],
        ["operator", "Submit", "NO_SUCH_ACTION"],
        ["operator", "Submit", "OK"],
    ];
    assert_eq!(all.iter().map(shown).collect::<Vec<_>>(), expected);
    assert_eq!(all[0]["object"], id.as_str());
    assert_eq!(all[0]["requestID"], "by-grpc");
    assert_eq!(all[2]["object"], id.as_str());
    assert_eq!(all[2]["requestID"].as_str(), submitted.header("x-request-id"));
    assert!(all[2]["remote"].as_str().expect("an address").starts_with("127.0.0.1:"));
    assert_eq!(read("?user=operator&start=1").await, all[2..]);
    assert_eq!(read("?limit=1").await, all[..1]);
    assert!(read("?user=nobody").await.is_empty());
    cluster.stop().await;
}
