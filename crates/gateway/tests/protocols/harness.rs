//! A single-replica cluster with its gateway, and a minimal HTTP client.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::time::Duration;

use serde_json::Value;
use stint_consensus::Replica;
use stint_core::{Command, JobId, Registration, Span};
use stint_credentials::Secret;
use stint_gateway::{Config, Gateway};
use stint_storage::{Disk, Output};
use stint_test_replicas::{
    FakeWorker, Node, RunningNode, poll_within, propose, registration, start_cluster, within,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// The timeout for every wait in these tests.
const TIMEOUT: Duration = Duration::from_secs(20);

/// A single-replica cluster and its gateway.
pub(crate) struct TestCluster {
    pub(crate) replica: Replica,
    pub(crate) address: SocketAddr,
    gateway: Option<Gateway>,
    output: Output,
    _node: Node,
}

impl TestCluster {
    /// Starts an open cluster and waits until it is ready.
    pub(crate) async fn start() -> Self {
        Self::with(Config::default()).await
    }

    /// Starts an open cluster with this configuration. Most tests do not need tokens.
    pub(crate) async fn with(config: Config) -> Self {
        Self::ready(Config { is_open: true, ..config }).await
    }

    /// Starts a cluster that requires tokens, and returns its first admin token.
    pub(crate) async fn closed() -> (Self, Secret) {
        Self::closed_with(Config::default()).await
    }

    /// Like `closed`, with this configuration.
    pub(crate) async fn closed_with(config: Config) -> (Self, Secret) {
        let cluster = Self::ready(config).await;
        let secret = Secret::generate().expect("a secret");
        propose(&cluster.replica, Command::Close { hash: secret.hash() }).await;
        (cluster, secret)
    }

    async fn ready(config: Config) -> Self {
        let cluster = Self::open(config, None).await;
        until("the replica to be ready", async || cluster.get("/readyz").await.status == 200).await;
        cluster
    }

    /// Starts a cluster, optionally with TLS, without waiting until its gateway is ready.
    pub(crate) async fn open(config: Config, tls: Option<stint_tls::Server>) -> Self {
        Self::open_on(config, tls, &Disk::default()).await
    }

    /// Like `open`, on a disk that can inject faults.
    pub(crate) async fn open_on(
        config: Config,
        tls: Option<stint_tls::Server>,
        disk: &Disk,
    ) -> Self {
        let clients = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
        let mut node = Node { disk: disk.clone(), ..Node::new(0) };
        node.member.client_address = clients.local_addr().expect("an address").to_string();
        let mut nodes = Node::group([node]);
        let [RunningNode { replica, output, .. }] = start_cluster(&mut nodes, TIMEOUT).await;
        let gateway = Gateway::start(clients, replica.clone(), config, tls).expect("a gateway");
        let [node] = nodes;
        Self { replica, address: gateway.local_addr(), gateway: Some(gateway), output, _node: node }
    }

    /// Registers a worker with this capacity, which offers `say`.
    pub(crate) async fn register_worker(&self, capacity: &[(&str, u64)]) -> FakeWorker {
        let capacity = capacity.iter().map(|&(name, amount)| (name.to_owned(), amount)).collect();
        let ttl = Span::from_ms(60_000);
        let new = Registration { capacity, ttl, ..registration(self.replica.id(), ["say"]) };
        FakeWorker::register_as(&self.replica, new).await
    }

    /// Simulates disk damage by deleting a job's output, except for the batches that start at the `kept`
    /// lines.
    pub(crate) async fn lose_output_except(&self, job: JobId, kept: &[u64]) {
        let record = self.replica.job(job).await.expect("a response").expect("a job");
        let (period, id) = (record.output_day(), job.to_bytes());
        let batches = self.output.read(period, &id, 0, usize::MAX).expect("batches");
        self.output.delete(period, &id).expect("a deletion");
        for batch in batches.iter().filter(|batch| kept.contains(&batch.first_line)) {
            let (first, count) = (batch.first_line, batch.line_count);
            self.output.append(period, &id, first, count, &batch.bytes).expect("a batch");
        }
    }

    /// Stops the gateway, and then the replica.
    pub(crate) async fn stop(mut self) {
        self.gateway.take().expect("the gateway is running").shutdown().await;
        self.replica.shutdown().await.expect("a clean shutdown");
    }

    /// Marks the replica as not ready, as before a shutdown.
    pub(crate) fn leave(&self) {
        self.gateway.as_ref().expect("the gateway is running").leave();
    }

    /// Stops only the gateway.
    pub(crate) async fn shut_down(&mut self) {
        self.gateway.take().expect("the gateway is running").shutdown().await;
    }

    pub(crate) async fn get(&self, path: &str) -> HttpResponse {
        self.ask(&format!("GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")).await
    }

    /// Sends a GET to the gateway at `address`.
    pub(crate) async fn get_at(address: SocketAddr, path: &str) -> HttpResponse {
        let mut stream = TcpStream::connect(address).await.expect("a connection");
        let request = format!("GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await.expect("a request");
        HttpResponse::read(&mut stream).await
    }

    pub(crate) async fn delete(&self, path: &str) -> HttpResponse {
        self.ask(&format!("DELETE {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")).await
    }

    pub(crate) async fn post(&self, path: &str, body: &str) -> HttpResponse {
        let length = body.len();
        self.ask(&format!(
            "POST {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\
             Content-Type: application/json\r\nContent-Length: {length}\r\n\r\n{body}"
        ))
        .await
    }

    /// Sends a request with this `authorization` header, unless it is empty.
    pub(crate) async fn request_as(
        &self,
        method: &str,
        path: &str,
        authorization: &str,
        body: &str,
    ) -> HttpResponse {
        let line = if authorization.is_empty() {
            ""
        } else {
            &format!("Authorization: {authorization}\r\n")
        };
        let length = body.len();
        self.ask(&format!(
            "{method} {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n{line}\
             Content-Type: application/json\r\nContent-Length: {length}\r\n\r\n{body}"
        ))
        .await
    }

    /// Sends raw bytes and reads the whole response.
    pub(crate) async fn ask(&self, bytes: impl AsRef<[u8]>) -> HttpResponse {
        let mut stream = self.connect().await;
        // A server that rejects early may close the connection before everything is written.
        let _refused = stream.write_all(bytes.as_ref()).await.is_err();
        HttpResponse::read(&mut stream).await
    }

    pub(crate) async fn connect(&self) -> TcpStream {
        TcpStream::connect(self.address).await.expect("a connection")
    }

    /// Submits a job and returns its id.
    pub(crate) async fn submit(&self, body: &str) -> JobId {
        let response = self.post("/api/v0/jobs", body).await;
        assert_eq!(response.status, 202, "{response:?}");
        response.json()["id"].as_str().expect("an id").parse().expect("an id")
    }
}

/// Waits for a condition.
pub(crate) async fn until(what: &str, mut condition: impl AsyncFnMut() -> bool) {
    poll_within(TIMEOUT, what, async || condition().await.then_some(())).await;
}

/// Awaits a future, and panics on timeout.
pub(crate) async fn with_timeout<T>(what: &str, future: impl Future<Output = T>) -> T {
    within(TIMEOUT, what, future).await
}

/// A parsed HTTP response.
#[derive(Debug)]
pub(crate) struct HttpResponse {
    pub(crate) status: u16,
    headers: Vec<(String, String)>,
    pub(crate) body: String,
    /// Whether the body was received completely.
    pub(crate) is_whole: bool,
}

impl HttpResponse {
    /// Reads one response.
    pub(crate) async fn read(stream: &mut TcpStream) -> Self {
        with_timeout("a response", Self::read_slowly(stream)).await
    }

    async fn read_slowly(stream: &mut TcpStream) -> Self {
        let mut bytes = Vec::new();
        let end = loop {
            if let Some(end) = position(&bytes, b"\r\n\r\n") {
                break end;
            }
            let read = read_some(stream, &mut bytes).await;
            assert!(read, "no response: {}", String::from_utf8_lossy(&bytes));
        };
        let head = String::from_utf8(bytes[..end].to_vec()).expect("ASCII");
        let mut lines = head.split("\r\n");
        let status = lines.next().and_then(|line| line.split(' ').nth(1)).expect("a status");
        let headers = lines
            .filter_map(|line| line.split_once(": "))
            .map(|(name, value)| (name.to_ascii_lowercase(), value.to_owned()))
            .collect();
        let mut response = Self {
            status: status.parse().expect("a number"),
            headers,
            body: String::new(),
            is_whole: true,
        };
        let mut rest = bytes[end + 4..].to_vec();
        if response.header("transfer-encoding") == Some("chunked") {
            while position(&rest, b"0\r\n\r\n").is_none() && response.is_whole {
                response.is_whole = read_some(stream, &mut rest).await;
            }
            response.body = dechunk(&rest);
        } else {
            let length = response.header("content-length").map_or(0, |text| text.parse().unwrap());
            while rest.len() < length && response.is_whole {
                response.is_whole = read_some(stream, &mut rest).await;
            }
            response.body = String::from_utf8(rest).expect("UTF-8");
        }
        // JSON bodies end in a newline, which the tests' literals omit.
        let is_json =
            response.header("content-type").is_some_and(|it| it.starts_with("application/json"));
        if is_json && response.is_whole {
            let line = response.body.strip_suffix('\n').map(str::to_owned);
            response.body = line.unwrap_or_else(|| panic!("no line end: {response:?}"));
        }
        response
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        let found = self.headers.iter().find(|(known, _)| known == name);
        found.map(|(_, value)| value.as_str())
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }

    /// Returns the status and the error code in the body.
    pub(crate) fn refusal(&self) -> (u16, String) {
        let code = self.json()["errors"][0]["code"].as_str().map(str::to_owned);
        (self.status, code.unwrap_or_else(|| panic!("no code: {self:?}")))
    }
}

/// Appends the next bytes from the stream. Returns false when the connection closes or breaks.
pub(crate) async fn read_some(stream: &mut TcpStream, bytes: &mut Vec<u8>) -> bool {
    matches!(stream.read_buf(bytes).await, Ok(count) if count > 0)
}

fn position(bytes: &[u8], what: &[u8]) -> Option<usize> {
    bytes.windows(what.len()).position(|window| window == what)
}

/// Decodes a chunked body as text. A backup is binary and is replaced by a placeholder.
fn dechunk(mut bytes: &[u8]) -> String {
    let mut whole = Vec::new();
    while let Some(end) = position(bytes, b"\r\n") {
        let size = std::str::from_utf8(&bytes[..end]).expect("a size");
        let size = usize::from_str_radix(size, 16).expect("a size");
        let chunk = bytes.get(end + 2..end + 2 + size).unwrap_or_default();
        whole.extend_from_slice(chunk);
        bytes = bytes.get(end + 4 + size..).unwrap_or_default();
    }
    if whole.starts_with(b"STINTBAK") {
        return "a backup".to_owned();
    }
    String::from_utf8(whole).expect("UTF-8")
}
