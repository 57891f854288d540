//! The traces that an OpenTelemetry collector receives.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use opentelemetry_proto::tonic::collector::trace::v1::trace_service_server::{
    TraceService, TraceServiceServer,
};
use opentelemetry_proto::tonic::collector::trace::v1::{
    ExportTraceServiceRequest, ExportTraceServiceResponse,
};
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::trace::v1::Span;
use opentelemetry_proto::tonic::trace::v1::status::StatusCode;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Request, Response, Status};

use crate::support::{Cluster, Options, lock, wait_for};

/// A collector that stores all spans.
#[derive(Debug, Clone, Default)]
pub(crate) struct Collector(pub(crate) Arc<Mutex<Vec<Span>>>);

#[tonic::async_trait]
impl TraceService for Collector {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        let resources = request.into_inner().resource_spans;
        let scopes = resources.into_iter().flat_map(|resource| resource.scope_spans);
        let spans = scopes.flat_map(|scope| scope.spans);
        lock(&self.0).extend(spans);
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}

impl Collector {
    /// Serves on this address. Dropping the returned runtime closes the listener and all connections.
    pub(crate) fn serve(&self, address: SocketAddr) -> (tokio::runtime::Runtime, SocketAddr) {
        let runtime = tokio::runtime::Runtime::new().expect("no runtime");
        let listener = wait_for("the collector's address to be free", || {
            runtime.block_on(tokio::net::TcpListener::bind(address))
        });
        let address = listener.local_addr().expect("no address");
        let service = TraceServiceServer::new(self.clone());
        let incoming = TcpListenerStream::new(listener);
        runtime.spawn(
            tonic::transport::Server::builder().add_service(service).serve_with_incoming(incoming),
        );
        (runtime, address)
    }

    /// Returns the spans of a trace.
    fn trace(&self, id: &str) -> Vec<Span> {
        let spans = lock(&self.0);
        spans.iter().filter(|span| hex(&span.trace_id) == id).cloned().collect()
    }

    /// Waits until a job's trace is complete, and returns its spans ordered by start time.
    fn job(&self, job: &str) -> Vec<Span> {
        let trace = job.replace('-', "");
        wait_for("the trace of a job", || {
            let mut spans = self.trace(&trace);
            spans.sort_by_key(|span| (span.start_time_unix_nano, span.end_time_unix_nano));
            let is_complete = spans.iter().any(|span| span.name.starts_with("job "));
            if is_complete { Ok(spans) } else { Err(spans) }
        })
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |text, byte| text + &format!("{byte:02x}"))
}

fn text(span: &Span, key: &str) -> Option<String> {
    let found = span.attributes.iter().find(|attribute| attribute.key == key)?;
    let value = found.value.as_ref()?.value.as_ref()?;
    if let Value::StringValue(text) = value { Some(text.clone()) } else { None }
}

fn names(spans: &[Span]) -> Vec<&str> {
    let mut names: Vec<_> = spans.iter().map(|span| span.name.as_str()).collect();
    names.sort_unstable();
    names
}

fn is_error(span: &Span) -> bool {
    span.status.as_ref().is_some_and(|status| status.code() == StatusCode::Error)
}

fn start(collector: SocketAddr) -> Cluster {
    let actions = format!(
        "[traces]\nendpoint = \"http://{collector}\"\n\
         [actions.fine]\ncommand = [\"true\"]\n[actions.bad]\ncommand = [\"false\"]\n\
         [actions.long]\ncommand = [\"sleep\", \"600\"]\n"
    );
    Cluster::start(&Options { actions: actions.leak(), ..Options::default() })
}

#[test]
fn job_has_its_own_trace_linked_to_the_request() {
    let collector = Collector::default();
    let (_runtime, address) = collector.serve(([127, 0, 0, 1], 0).into());
    let cluster = start(address);
    let client = ("4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7");
    let url = format!("http://{}/api/v0/jobs", cluster.replicas[0].address);
    let mut response = ureq::post(&url)
        .header("traceparent", &format!("00-{}-{}-01", client.0, client.1))
        .header("content-type", "application/json")
        .send("{\"action\":\"fine\"}")
        .expect("request failed");
    let body = response.body_mut().read_to_string().expect("no body");
    let body: serde_json::Value = serde_json::from_str(&body).expect("invalid JSON");
    let job = body["id"].as_str().expect("no ID");

    let spans = collector.job(job);
    assert_eq!(names(&spans), ["job fine", "run", "wait"], "{spans:#?}");
    let root = spans.iter().find(|span| span.name == "job fine").expect("no job");
    assert!(root.parent_span_id.iter().all(|byte| *byte == 0), "the job span should be the root");
    assert_eq!(text(root, "stint.job.status").as_deref(), Some("done"));
    for part in spans.iter().filter(|span| span.name != "job fine") {
        assert_eq!(part.parent_span_id, root.span_id);
        assert!(part.start_time_unix_nano >= root.start_time_unix_nano);
        assert!(part.end_time_unix_nano <= root.end_time_unix_nano);
        assert!(!is_error(part));
    }

    let requests = wait_for("the trace of the client", || {
        Some(collector.trace(client.0)).filter(|spans| !spans.is_empty()).ok_or("none")
    });
    let [request] = requests.as_slice() else { panic!("{requests:#?}") };
    assert_eq!(request.name, "SubmitJob");
    assert_eq!(hex(&request.parent_span_id), client.1);
    assert_eq!(text(request, "stint.code").as_deref(), Some("202"));
    assert_eq!(text(request, "stint.job.id").as_deref(), Some(job));
    assert_eq!(request.links.first().map(|link| hex(&link.trace_id)), Some(job.replace('-', "")));
}

#[cfg(all_tests)]
#[test]
fn traces_continue_after_worker_and_collector_failures() {
    let collector = Collector::default();
    let (runtime, address) = collector.serve(([127, 0, 0, 1], 0).into());
    let mut cluster = start(address);
    let leader = cluster.leader();
    let job = cluster.submit(leader, "{\"action\":\"long\",\"deadline\":\"590s\"}");
    let running = cluster.wait_for_status(leader, &job, "running");
    let lost = cluster.replica_running(&running);
    cluster.kill(lost);
    let other = (lost + 1) % 3;
    wait_for("the second attempt", || {
        let job = cluster.job(other, &job);
        let count = job["attempts"].as_array().map(Vec::len);
        if job["status"] == "running" && count == Some(2) { Ok(()) } else { Err(job) }
    });
    cluster.assert_post(other, &format!("/api/v0/jobs/{job}/cancel"), "", 204);
    let spans = collector.job(&job);
    let runs: Vec<_> = spans.iter().filter(|span| span.name == "run").collect();
    let [first, second] = runs.as_slice() else { panic!("{spans:#?}") };
    assert!(is_error(first), "a lost run should be an error: {first:?}");
    assert!(!is_error(second), "a canceled run should not be an error: {second:?}");
    assert!(first.end_time_unix_nano <= second.start_time_unix_nano);

    drop(runtime);
    let unseen = cluster.submit(other, "{\"action\":\"bad\"}");
    cluster.wait_for_status(other, &unseen, "error");
    let (_runtime, _) = collector.serve(address);
    // Spans sent while the connection breaks may be lost, because nothing waits for traces.
    let mut sent = Vec::new();
    wait_for("traces to arrive again", || {
        let job = cluster.submit(other, "{\"action\":\"bad\"}");
        cluster.wait_for_status(other, &job, "error");
        sent.push(job.replace('-', ""));
        let traces = sent.iter().map(|trace| collector.trace(trace));
        let is_complete =
            |spans: &Vec<Span>| spans.iter().filter(|span| is_error(span)).count() == 2;
        if traces.into_iter().any(|spans| is_complete(&spans)) { Ok(()) } else { Err(sent.len()) }
    });
}

#[cfg(all_tests)]
#[test]
fn lost_spans_are_a_warning_until_the_collector_is_back() {
    let mut cluster = Cluster::prepare(&Options { replicas: 1, ..Options::default() });
    let mut address: SocketAddr = cluster.replicas[0].address.parse().expect("invalid address");
    address.set_port(4317);
    cluster.append_config(0, &format!("\n[traces]\nendpoint = 'http://{address}'\n"));
    cluster.spawn_all();
    let wait_for_warning = |is_expected: bool| {
        wait_for("the warning to change", || {
            // This request has a span of its own.
            let status = cluster.get(0, "/api/v0/meta/cluster_status")?.body;
            if status.contains("spans were lost") == is_expected { Ok(()) } else { Err(status) }
        });
    };
    wait_for_warning(true);
    assert!(cluster.log(0).contains("trace spans are being lost"));
    let _collector = Collector::default().serve(address);
    wait_for_warning(false);
}
