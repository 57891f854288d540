//! Tries invalid, missing and underprivileged credentials on every documented operation.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use http::HeaderValue;

use super::calls::{connect, framed, request, status};
use super::wire;
use crate::support::document::ApiOperation;
use crate::support::{Cluster, runtime, wait_for};

/// The roles, from least to most privileged.
const ROLES: [&str; 3] = ["viewer", "operator", "admin"];

/// A caller's `authorization` header values, and the role that they should grant.
#[derive(Debug)]
pub(crate) struct Caller {
    name: String,
    values: Vec<HeaderValue>,
    /// An index into [`ROLES`], or `None` if the caller should not be authenticated.
    role: Option<usize>,
}

/// Returns all callers to try.
pub(crate) fn all(cluster: &Cluster) -> Vec<Caller> {
    let mut all = Vec::new();
    let mut caller = |name: &str, role, values: &[&str]| {
        let value = |value: &&str| HeaderValue::from_str(value).expect("invalid header");
        let values = values.iter().map(value).collect();
        all.push(Caller { name: name.to_owned(), values, role });
    };
    let tokens: BTreeMap<_, _> =
        ROLES.iter().map(|role| (*role, cluster.create_token(role, role, "").1)).collect();
    for (rank, role) in ROLES.into_iter().enumerate() {
        let token = &tokens[role];
        caller(&format!("{role} by Bearer"), Some(rank), &[&format!("Bearer {token}")]);
        caller(&format!("{role} by Basic"), Some(rank), &[&basic(role, token)]);
        caller(&format!("{role} as another user"), None, &[&basic("nobody", token)]);
    }
    let admin = format!("Bearer {}", tokens["admin"]);
    let (id, revoked) = cluster.create_token("bob", "admin", "");
    let revocation = cluster.delete(0, &format!("/api/v0/tokens/{id}")).expect("request failed");
    assert_eq!(revocation.status, 204, "{revocation:?}");
    let expired = cluster.create_token("eve", "admin", "300ms").1;
    wait_for("a token to expire", || {
        let head = "GET /api/v0/jobs HTTP/1.1\r\nHost: x\r\nConnection: close\r\n";
        let sent = format!("{head}Authorization: Bearer {expired}\r\n\r\n");
        match wire::exchange(&cluster.replicas[0].address, sent.as_bytes())?.status {
            401 => Ok(()),
            other => Err(format!("{other}")),
        }
    });
    let unknown = format!("stint_{}A", "B".repeat(42));
    caller("no credentials", None, &[]);
    caller("an unknown token", None, &[&format!("Bearer {unknown}")]);
    caller("an unknown token by Basic", None, &[&basic("admin", &unknown)]);
    caller("a revoked token", None, &[&format!("Bearer {revoked}")]);
    caller("an expired token", None, &[&format!("Bearer {expired}")]);
    caller("half a token", None, &[&admin[..30]]);
    caller("an uppercase token", None, &[&admin.to_uppercase()]);
    caller("a token without a scheme", None, &[&tokens["admin"]]);
    caller("an unsupported scheme", None, &[&admin.replace("Bearer", "Digest")]);
    caller("Basic with invalid base64", None, &["Basic !!!!"]);
    caller("Basic without a colon", None, &["Basic YWRtaW4="]);
    caller("an admin twice", None, &[&admin, &admin]);
    caller("a valid and an invalid header", None, &[&admin, "Basic YWRtaW4="]);
    let garbage = HeaderValue::from_bytes(b"Bearer \xff\xfe").expect("invalid header");
    all.push(Caller { name: "non-ASCII bytes".to_owned(), values: vec![garbage], role: None });
    all
}

/// Encodes `Basic` credentials (RFC 7617).
fn basic(user: &str, token: &str) -> String {
    format!("Basic {}", BASE64_STANDARD.encode(format!("{user}:{token}")))
}

impl Caller {
    /// Returns whether the log contains one of the caller's secrets.
    pub(crate) fn is_leaked_in(&self, log: &str) -> bool {
        let values = self.values.iter().filter_map(|value| value.to_str().ok());
        let secrets = values.filter_map(|value| value.split(' ').next_back());
        secrets.filter(|secret| secret.len() > 20).any(|secret| log.contains(secret))
    }

    /// Returns the expected outcome when this caller calls `operation`.
    fn expected(&self, operation: &ApiOperation) -> Admission {
        let needed = ROLES.iter().position(|role| *role == operation.role);
        let needed = needed.unwrap_or_else(|| panic!("{operation:?}: no role"));
        match self.role {
            None => Admission::Unauthenticated,
            Some(role) if role < needed => Admission::Forbidden,
            Some(_) => Admission::Allowed,
        }
    }
}

/// Returns the role that an operation should require, independently of the server's own table. Tokens, the
/// audit log, cluster management, declarations and changes of secrets need an admin. Everything else needs a viewer
/// to read and an operator to change.
fn required_role(operation: &ApiOperation) -> &'static str {
    let path = operation.path.as_str();
    let is_read = operation.method == "GET" || path == "/jobs/wait";
    let is_public =
        ["/meta/settings", "/meta/cluster_status", "/meta/authority"].contains(&path) && is_read;
    let admin_path = [
        "/tokens",
        "/audit",
        "/meta",
        "/declarations",
        "/revisions/{id}",
        "/checks/{id}/url",
        "/workers/invitations",
        "/workers/{id}/revoke",
        "/workers/{id}/confirm-off",
        "/workers/readmit",
    ];
    let is_admin_path = admin_path.iter().any(|admin_path| path.starts_with(admin_path));
    let changes_secret = path.starts_with("/secrets") && !is_read;
    match (is_admin_path && !is_public || changes_secret, is_read) {
        (true, _) => "admin",
        (false, true) => "viewer",
        (false, false) => "operator",
    }
}

/// The outcome of the access check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Admission {
    Unauthenticated,
    Forbidden,
    Allowed,
}

/// Calls every operation as every caller over both protocols, and describes each unexpected response. The
/// calls have no effect, because the IDs do not exist and the bodies are empty.
pub(crate) fn check(
    address: &str,
    operations: &[ApiOperation],
    paths: &BTreeMap<String, String>,
    all: &[Caller],
) -> Vec<String> {
    let mut errors = Vec::new();
    for operation in operations {
        let (role, required_role) = (operation.role.as_str(), required_role(operation));
        if role != required_role {
            errors.push(format!("{} requires {role}, expected {required_role}", operation.name));
        }
        let by_grpc = runtime().block_on(by_grpc(address, &paths[&operation.name], all));
        for (caller, by_grpc) in all.iter().zip(by_grpc) {
            let by_http = by_http(address, operation, caller);
            let expected = Ok(caller.expected(operation));
            if by_http != expected || by_grpc != expected {
                let (name, caller_name) = (&operation.name, &caller.name);
                errors.push(format!(
                    "{name} by {caller_name}: {by_http:?} and {by_grpc:?}, not {expected:?}"
                ));
            }
        }
    }
    errors
}

fn by_http(address: &str, operation: &ApiOperation, caller: &Caller) -> Result<Admission, String> {
    let (method, path) = (&operation.method, operation.path_for("x"));
    let mut bytes = format!("{method} {path} HTTP/1.1\r\nHost: x\r\n").into_bytes();
    for value in &caller.values {
        bytes.extend([b"Authorization: ", value.as_bytes(), b"\r\n"].concat());
    }
    bytes.extend(b"Content-Type: application/json\r\nContent-Length: 2\r\n\r\n{}");
    let head = wire::head(address, &bytes)?;
    let asks_for_credentials = head.to_ascii_lowercase().contains("\r\nwww-authenticate: basic");
    match head.split(' ').nth(1) {
        Some("401") if asks_for_credentials => Ok(Admission::Unauthenticated),
        Some("403") => Ok(Admission::Forbidden),
        Some("401" | "500") | None => Err(head),
        Some(_) => Ok(Admission::Allowed),
    }
}

async fn by_grpc(address: &str, path: &str, all: &[Caller]) -> Vec<Result<Admission, String>> {
    let mut client = connect(address).await;
    let mut admissions = Vec::new();
    for caller in all {
        let mut sent = request(path, &[]);
        for value in &caller.values {
            sent.headers_mut().append("authorization", value.clone());
        }
        let (response, mut body) = client.send_request(sent, false).expect("no stream");
        body.send_data(framed(0, 0, b""), true).expect("I/O error");
        // An authorized call may stream forever, so do not read the body.
        let admission = match response.await {
            Err(error) => Err(error.to_string()),
            Ok(response) => match status(response.headers()).as_deref() {
                Some("16") => Ok(Admission::Unauthenticated),
                Some("7") => Ok(Admission::Forbidden),
                Some("13" | "2") => Err(format!("{response:?}")),
                Some(_) | None => Ok(Admission::Allowed),
            },
        };
        admissions.push(admission);
    }
    admissions
}
