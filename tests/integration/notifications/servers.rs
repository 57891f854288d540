//! A webhook receiver and a mail server. Both record every message, including duplicates.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};

use serde_json::Value;

use crate::support::certificates::Authority;
use crate::support::cluster::path;
use crate::support::{Cluster, wait_for};

pub(super) const PASSWORD: &str = "correct horse";

/// A webhook receiver.
pub(crate) struct Receiver {
    pub(crate) url: String,
    requests: Arc<Mutex<Vec<Request>>>,
}

#[derive(Debug, Clone)]
pub(crate) struct Request {
    pub(crate) headers: BTreeMap<String, String>,
    pub(crate) body: Value,
}

impl Receiver {
    /// Starts a receiver that rejects the first `failures` requests. It echoes the request headers, as a
    /// careless server might.
    pub(crate) fn start(failures: usize) -> Self {
        Self::with_responses(move |count, head| {
            (if count < failures { "503 Busy" } else { "200 OK" }, head)
        })
    }

    /// Starts a receiver whose status and body depend on the number of earlier requests and on the request
    /// headers.
    pub(super) fn with_responses(
        response: impl Fn(usize, String) -> (&'static str, String) + Send + 'static,
    ) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("no port");
        let url = format!("http://{}", listener.local_addr().expect("no address"));
        let requests = Arc::new(Mutex::new(Vec::new()));
        let recorded = Arc::clone(&requests);
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let Some((head, request)) = read(&stream) else { continue };
                let mut recorded = recorded.lock().expect("lock poisoned");
                let (status, head) = response(recorded.len(), head);
                recorded.push(request);
                let length = head.len();
                let response =
                    format!("HTTP/1.1 {status}\r\nContent-Length: {length}\r\n\r\n{head}");
                stream.write_all(response.as_bytes()).ok();
            }
        });
        Self { url, requests }
    }

    /// Waits for a JSON message whose title contains all these parts, and returns it.
    pub(super) fn wait_for_title(&self, parts: &[&str]) -> Value {
        wait_for(&format!("a title with {parts:?}"), || {
            let mut all = self.requests(0).into_iter().map(|request| request.body);
            let matches =
                |body: &Value| parts.iter().all(|part| body["title"].to_string().contains(part));
            all.find(matches).ok_or_else(|| format!("{:?}", self.titles()))
        })
    }

    /// Returns the titles of the JSON messages so far.
    pub(crate) fn titles(&self) -> Vec<String> {
        let all = self.requests(0);
        all.iter().filter_map(|request| request.body["title"].as_str().map(str::to_owned)).collect()
    }

    /// Waits for at least `count` requests, and returns all of them.
    pub(crate) fn requests(&self, count: usize) -> Vec<Request> {
        wait_for(&format!("{count} requests"), || {
            let all = self.requests.lock().expect("lock poisoned");
            if all.len() >= count { Ok(all.clone()) } else { Err(all.len()) }
        })
    }
}

/// Reads a request and its raw headers. Returns `None` if the sender disconnected midway.
fn read(stream: &TcpStream) -> Option<(String, Request)> {
    let (mut stream, mut head) = (BufReader::new(stream), String::new());
    while !head.ends_with("\r\n\r\n") {
        stream.read_line(&mut head).ok().filter(|bytes| *bytes > 0)?;
    }
    let headers = head.lines().filter_map(|line| line.split_once(": "));
    let headers: BTreeMap<_, _> =
        headers.map(|(name, value)| (name.to_lowercase(), value.to_owned())).collect();
    let mut body = vec![0; headers.get("content-length")?.parse().ok()?];
    stream.read_exact(&mut body).ok()?;
    let is_json = headers.get("content-type").is_some_and(|kind| kind == "application/json");
    let body =
        if is_json { serde_json::from_slice(&body).expect("invalid JSON") } else { Value::Null };
    Some((head, Request { headers, body }))
}

/// Debian's aiosmtpd. It listens on the cluster's own address, so that no other test takes its port while it
/// is down.
pub(crate) struct MailServer {
    host: String,
    port: u16,
    tls: &'static str,
    stem: PathBuf,
    pub(super) ca: PathBuf,
    child: Option<Child>,
}

impl MailServer {
    /// Prepares a server without starting it. With `starttls`, it requires STARTTLS and a password.
    pub(super) fn new(cluster: &Cluster, port: u16, tls: &'static str) -> Self {
        let (host, _) = cluster.replicas[0].address.split_once(':').expect("no port");
        Self::on(host, cluster.dir(), port, tls)
    }

    /// Like `new`, but with any loopback address, and a directory for its files.
    pub(crate) fn on(host: &str, dir: &Path, port: u16, tls: &'static str) -> Self {
        let (authority, stem) = (Authority::new(dir), dir.join(tls));
        authority.sign(host, &stem);
        Self { host: host.to_owned(), port, tls, stem, ca: authority.certificate, child: None }
    }

    /// Replaces the server's certificate with a self-signed one that is marked as a CA.
    pub(super) fn self_signed(mut self) -> Self {
        let key = rcgen::KeyPair::generate().expect("no key");
        let mut params = rcgen::CertificateParams::new([self.host.clone()]).expect("invalid host");
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        self.ca = self.stem.with_extension("pem");
        fs::write(&self.ca, params.self_signed(&key).expect("no certificate").pem())
            .expect("I/O error");
        fs::write(self.stem.with_extension("key"), key.serialize_pem()).expect("I/O error");
        self
    }

    pub(crate) fn start(mut self) -> Self {
        let child = Command::new("/usr/bin/python3")
            .args(["-c", include_str!("smtp.py"), &self.host, &self.port.to_string()])
            .args([self.tls, path(&self.stem), PASSWORD])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn();
        let out = self.child.insert(child.expect("Python")).stdout.take().expect("no pipe");
        let is_ready = BufReader::new(out).lines().next().is_some();
        assert!(is_ready, "the mail server has not started: it needs python3-aiosmtpd");
        self
    }

    /// Returns the table of a notifier that sends to this server, with `extra` added to `mail`.
    pub(crate) fn notifier(&self, name: &str, extra: &str) -> String {
        let Self { host, port, .. } = self;
        let from = "Zoë at stint <stint@example.org>";
        format!(
            "[notifiers.{name}]\nmail = {{ from = '{from}', server = '{host}:{port}', {extra} }}\n"
        )
    }

    pub(crate) fn mails(&self) -> Vec<Value> {
        let text = fs::read_to_string(self.stem.with_extension("mails")).unwrap_or_default();
        text.lines().map(|line| serde_json::from_str(line).expect("invalid JSON")).collect()
    }
}

impl Drop for MailServer {
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take() {
            child.kill().ok();
            child.wait().ok();
        }
    }
}
