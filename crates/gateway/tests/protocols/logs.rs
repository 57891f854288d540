//! Reading and following job output.

use serde_json::{Value, json};
use stint_core::JobId;
use stint_gateway::Config;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

use crate::harness::{HttpResponse, TestCluster, read_some, until, with_timeout};

const SAY: &str = r#"{"action":"say"}"#;

async fn start_following(cluster: &TestCluster, job: JobId, query: &str) -> TcpStream {
    let mut stream = cluster.connect().await;
    let head = format!(
        "GET /api/v0/jobs/{job}/logs?stream=true{query} HTTP/1.1\r\nHost: x\r\n\
         Connection: close\r\n\r\n"
    );
    stream.write_all(head.as_bytes()).await.expect("a request");
    stream
}

/// Builds the JSON of an output line.
fn line(text: &str, number: u64, source: &str) -> Value {
    json!({"data": text, "lineNum": number, "source": source, "Data": text})
}

fn objects(body: &str) -> Vec<Value> {
    body.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn output_is_an_array_of_lines() {
    let cluster = TestCluster::start().await;
    let worker = cluster.register_worker(&[]).await;
    let job = cluster.submit(SAY).await;
    let path = format!("/api/v0/jobs/{job}/logs");
    assert_eq!(cluster.get(&path).await.body, "[]");
    let lease = worker.claim(&cluster.replica, job).await;
    worker.print(&cluster.replica, (job, lease), 0, &["one", "a \"two\"", ""]).await;
    let literal = concat!(
        r#"[{"data":"one","lineNum":0,"source":"stdout","Data":"one"},"#,
        r#"{"data":"a \"two\"","lineNum":1,"source":"stdout","Data":"a \"two\""},"#,
        r#"{"data":"","lineNum":2,"source":"stdout","Data":""}]"#
    );
    let response = cluster.get(&path).await;
    assert_eq!(response.header("content-type"), Some("application/json; charset=utf-8"));
    assert_eq!(response.body, literal);
    worker.finish(&cluster.replica, (job, lease), 0).await;
    assert_eq!(cluster.get(&path).await.body, literal);
    assert_eq!(cluster.get(&format!("{path}?offset=0&limit=0&stream=false")).await.body, literal);
    let second = cluster.get(&format!("{path}/?offset=1&limit=1")).await.json();
    assert_eq!(second, json!([line("a \"two\"", 1, "stdout")]));
    for offset in ["3", "18446744073709551615"] {
        assert_eq!(cluster.get(&format!("{path}?offset={offset}")).await.body, "[]");
        assert_eq!(cluster.get(&format!("{path}?stream=1&offset={offset}")).await.body, "");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_output_is_complete_and_ordered() {
    let cluster = TestCluster::start().await;
    let worker = cluster.register_worker(&[]).await;
    let job = cluster.submit(SAY).await;
    let lease = worker.claim(&cluster.replica, job).await;
    let count = 5_500;
    let texts: Vec<String> = (0..count).map(|i| format!("{i} {}", "x".repeat(i % 300))).collect();
    for (i, batch) in texts.chunks(500).enumerate() {
        let batch: Vec<_> = batch.iter().map(String::as_str).collect();
        worker.print(&cluster.replica, (job, lease), u64::try_from(i * 500).unwrap(), &batch).await;
    }
    worker.finish(&cluster.replica, (job, lease), 0).await;
    let path = format!("/api/v0/jobs/{job}/logs");
    let all = cluster.get(&path).await;
    assert!(all.is_whole);
    let all = all.json().as_array().expect("a list").clone();
    assert_eq!(all.len(), count);
    for (i, line) in all.iter().enumerate() {
        assert_eq!((&line["lineNum"], &line["data"]), (&json!(i), &json!(texts[i])));
    }
    let followed = cluster.get(&format!("{path}?stream=true")).await;
    assert_eq!(objects(&followed.body), all);
    let part = cluster.get(&format!("{path}?offset=999&limit=2002")).await.json();
    assert_eq!(part.as_array().expect("a list")[..], all[999..3001]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lines_are_streamed_until_the_job_ends() {
    let cluster = TestCluster::start().await;
    let worker = cluster.register_worker(&[]).await;
    let job = cluster.submit(SAY).await;
    let mut follower = start_following(&cluster, job, "").await;
    let mut part = start_following(&cluster, job, "&offset=1&limit=1").await;
    let lease = worker.claim(&cluster.replica, job).await;
    let mut seen = Vec::new();
    for (i, text) in ["one", "two", "three"].into_iter().enumerate() {
        worker.print(&cluster.replica, (job, lease), u64::try_from(i).unwrap(), &[text]).await;
        let line =
            format!(r#"{{"data":"{text}","lineNum":{i},"source":"stdout","Data":"{text}"}}"#);
        with_timeout("the line", async {
            while !String::from_utf8_lossy(&seen).contains(&line) {
                assert!(read_some(&mut follower, &mut seen).await, "the response ended");
            }
        })
        .await;
    }
    let response = HttpResponse::read(&mut part).await;
    assert_eq!(
        response.body,
        "{\"data\":\"two\",\"lineNum\":1,\"source\":\"stdout\",\"Data\":\"two\"}\n"
    );
    worker.finish(&cluster.replica, (job, lease), 1).await;
    with_timeout("the end", async { while read_some(&mut follower, &mut seen).await {} }).await;
    assert!(seen.ends_with(b"\r\n0\r\n\r\n"), "{}", String::from_utf8_lossy(&seen));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleting_a_job_ends_its_log_stream() {
    let cluster = TestCluster::start().await;
    let worker = cluster.register_worker(&[]).await;
    let job = cluster.submit(SAY).await;
    let lease = worker.claim(&cluster.replica, job).await;
    worker.print(&cluster.replica, (job, lease), 0, &["one"]).await;
    let mut follower = start_following(&cluster, job, "").await;
    let mut seen = Vec::new();
    while !String::from_utf8_lossy(&seen).contains("one") {
        assert!(read_some(&mut follower, &mut seen).await, "the response ended");
    }
    assert_eq!(cluster.delete(&format!("/api/v0/jobs/{job}")).await.status, 204);
    worker.finish(&cluster.replica, (job, lease), 0).await;
    with_timeout("the end", async { while read_some(&mut follower, &mut seen).await {} }).await;
    assert!(seen.ends_with(b"0\r\n\r\n"));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disconnecting_frees_a_stream_slot() {
    let cluster = TestCluster::with(Config { followers_max: 1, ..Config::default() }).await;
    cluster.register_worker(&[]).await;
    let job = cluster.submit(SAY).await;
    let mut first = start_following(&cluster, job, "").await;
    let mut head = Vec::new();
    // The response headers are sent before the first line.
    assert!(with_timeout("the head of a response", read_some(&mut first, &mut head)).await);
    assert!(head.starts_with(b"HTTP/1.1 200"), "{}", String::from_utf8_lossy(&head));
    let path = format!("/api/v0/jobs/{job}/logs");
    let second = cluster.get(&format!("{path}?stream=true")).await;
    assert_eq!(second.refusal(), (429, "TOO_MANY_REQUESTS".to_owned()));
    assert_eq!(cluster.get(&path).await.body, "[]", "a plain read needs no permit");
    drop(first);
    assert_eq!(cluster.post(&format!("/api/v0/jobs/{job}/cancel"), "").await.status, 204);
    until("the permit to be released", async || {
        cluster.get(&format!("{path}?stream=true")).await.status == 200
    })
    .await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_followers_see_the_same_output() {
    let cluster = TestCluster::start().await;
    let worker = cluster.register_worker(&[]).await;
    let job = cluster.submit(SAY).await;
    let mut followers = Vec::new();
    for _ in 0..50 {
        followers.push(start_following(&cluster, job, "").await);
    }
    let lease = worker.claim(&cluster.replica, job).await;
    for i in 0..100_u64 {
        worker.print(&cluster.replica, (job, lease), i, &[&format!("line {i}")]).await;
    }
    worker.finish(&cluster.replica, (job, lease), 0).await;
    for follower in &mut followers {
        let response = HttpResponse::read(follower).await;
        let lines = objects(&response.body);
        assert_eq!(lines.len(), 100);
        assert!(lines.iter().enumerate().all(|(i, line)| line["lineNum"] == json!(i)));
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_output_is_reported_as_missing() {
    let cluster = TestCluster::start().await;
    let worker = cluster.register_worker(&[]).await;
    let job = cluster.submit(SAY).await;
    worker.run(&cluster.replica, job, &["one", "two"], 0).await;
    let path = format!("/api/v0/jobs/{job}/logs");
    assert_eq!(cluster.get(&path).await.json().as_array().expect("a list").len(), 2);
    cluster.lose_output_except(job, &[]).await;
    let text = "line 1 is missing: no reachable replica has the output";
    let line = line(text, 1, "stint");
    assert_eq!(cluster.get(&format!("{path}?offset=1")).await.json(), json!([line]));
    let followed = cluster.get(&format!("{path}?stream=true&offset=1")).await;
    assert_eq!(objects(&followed.body), [line]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lines_after_a_gap_are_returned() {
    let cluster = TestCluster::start().await;
    let worker = cluster.register_worker(&[]).await;
    let job = cluster.submit(SAY).await;
    let lease = worker.claim(&cluster.replica, job).await;
    for (first, texts) in [(0, ["a", "b"]), (2, ["c", "d"]), (4, ["e", "f"]), (6, ["g", "h"])] {
        worker.print(&cluster.replica, (job, lease), first, &texts).await;
    }
    cluster.lose_output_except(job, &[4]).await;
    let path = format!("/api/v0/jobs/{job}/logs");
    let note = |lines: &str, number: u64| {
        let text = format!("{lines} missing: no reachable replica has the output");
        line(&text, number, "stint")
    };
    let expected = [
        note("lines 0 to 3 are", 3),
        line("e", 4, "stdout"),
        line("f", 5, "stdout"),
        note("lines 6 to 7 are", 7),
    ];
    let all = cluster.get(&path).await.json();
    assert_eq!(all, json!(expected));
    assert_eq!(
        cluster.get(&format!("{path}?offset=2&limit=3")).await.json(),
        json!([note("lines 2 to 3 are", 3), line("e", 4, "stdout"),])
    );
    assert_eq!(cluster.get(&format!("{path}?limit=1")).await.json(), json!([note("line 0 is", 0)]));

    let following = tokio::spawn({
        let (address, path) = (cluster.address, format!("{path}?stream=true"));
        async move { TestCluster::get_at(address, &path).await }
    });
    worker.print(&cluster.replica, (job, lease), 8, &["i"]).await;
    worker.finish(&cluster.replica, (job, lease), 0).await;
    let followed = following.await.expect("a response");
    let expected = [&expected[..], &[line("i", 8, "stdout")]].concat();
    assert_eq!(objects(&followed.body), expected);
    assert_eq!(cluster.get(&path).await.json(), json!(expected));
    // A client that resumes after the gap is not told about it again.
    assert_eq!(
        cluster.get(&format!("{path}?offset=8")).await.json(),
        json!([line("i", 8, "stdout")])
    );
    cluster.stop().await;
}

/// Requests server-sent events, resuming after `last_id` unless it is empty.
async fn events(cluster: &TestCluster, job: JobId, query: &str, last_id: &str) -> HttpResponse {
    let last_id =
        if last_id.is_empty() { String::new() } else { format!("Last-Event-ID: {last_id}\r\n") };
    cluster
        .ask(format!(
            "GET /api/v0/jobs/{job}/logs?{query} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\
             Accept: text/event-stream\r\n{last_id}\r\n"
        ))
        .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn log_events_resume_after_last_event_id() {
    let cluster = TestCluster::start().await;
    let worker = cluster.register_worker(&[]).await;
    let job = cluster.submit(SAY).await;
    let lease = worker.claim(&cluster.replica, job).await;
    worker.print(&cluster.replica, (job, lease), 0, &["one", "two", "three"]).await;
    let event = |number: usize, text: &str| {
        format!(
            "id: {number}\nevent: line\n\
             data: {{\"data\":\"{text}\",\"lineNum\":{number},\"source\":\"stdout\",\
             \"Data\":\"{text}\"}}\n\n"
        )
    };
    let end = "event: end\ndata: {}\n\n";
    let (followed, ()) = tokio::join!(events(&cluster, job, "stream=true&offset=1", ""), async {
        worker.print(&cluster.replica, (job, lease), 3, &["four"]).await;
        worker.finish(&cluster.replica, (job, lease), 0).await;
    });
    assert_eq!(followed.status, 200);
    assert_eq!(followed.header("content-type"), Some("text/event-stream"));
    let expected = [event(1, "two"), event(2, "three"), event(3, "four"), end.to_owned()];
    assert_eq!(followed.body, expected.concat());

    let again = events(&cluster, job, "stream=true&offset=1", "2").await;
    assert_eq!(again.body, [event(3, "four"), end.to_owned()].concat());
    let part = events(&cluster, job, "offset=0&limit=2", "0").await;
    assert_eq!(part.body, [event(1, "two"), end.to_owned()].concat(), "seen lines count too");
    for (query, last_id) in [("stream=true", "3"), ("limit=2", "1"), ("stream=true", "99")] {
        let response = events(&cluster, job, query, last_id).await;
        assert_eq!((response.status, response.body.as_str()), (204, ""), "{query} after {last_id}");
    }
    let invalid = events(&cluster, job, "stream=true", "two").await;
    assert_eq!(invalid.refusal(), (400, "INVALID_PARAMETERS".to_owned()));
    let none = events(&cluster, JobId::from_bytes([9; 16]), "stream=true", "").await;
    assert_eq!(none.refusal(), (404, "NO_SUCH_JOB".to_owned()));
    cluster.stop().await;
}
