//! Tests that imported Kubernetes and Dkron jobs keep their behavior.

use super::*;

fn manifest(job: &str, pod: &str, container: &str) -> String {
    format!(
        "kind: CronJob\nmetadata: {{name: a}}\nspec:\n  schedule: '@daily'\n  jobTemplate: {{spec: {{{job} \
         template: {{spec: {{{pod} containers: [{{{container}}}]}}}}}}}}"
    )
}

fn container(settings: &str) -> Applied {
    Applied::of(Tool::Kubernetes, &manifest("", "", settings))
}

fn dkron(settings: &str) -> Applied {
    Applied::of(Tool::Dkron, &format!(r#"{{"name": "a", {settings}}}"#))
}

fn request(config: &str) -> Applied {
    dkron(&format!(r#""executor": "http", "executor_config": {{{config}}}"#))
}

#[test]
fn the_notes_explain_workers_in_pods() {
    let notes = container("image: 'a:1'").imported.notes;
    assert!(notes.iter().any(|note| note.contains("pools.NAME.image")), "{notes:?}");
}

#[test]
fn two_dollar_signs_become_one() {
    let applied = container(
        "image: 'a:1', env: [{name: P, value: old}, {name: P, value: 5$$}], \
         command: [a, '$$(date) $${HOME} $(P) $P']",
    );
    assert_eq!(applied.words(), ["a", "$(date) ${HOME} 5$ $P"]);
    assert_eq!(applied.action().environment["P"], "5$");
}

#[test]
fn the_latest_image_is_always_pulled() {
    for (image, is_pulled) in
        [("a:latest", true), ("r:5000/a", true), ("r:5000/a:1", false), ("a@sha256:0f", false)]
    {
        let definition = container(&format!("image: '{image}'")).action().definition();
        assert_eq!(definition.contains("pull = \"always\""), is_pulled, "{image}");
    }
}

#[test]
fn the_user_of_a_container_overrides_that_of_its_pod() {
    let pod = "securityContext: {runAsUser: 1, runAsGroup: 2},";
    let text = manifest("", pod, "image: a, securityContext: {runAsUser: 3}");
    let applied = Applied::of(Tool::Kubernetes, &text);
    let confinement = &applied.action().confinement;
    assert_eq!((confinement.user.as_deref(), confinement.group.as_deref()), (Some("3"), Some("2")));
    assert_eq!(applied.imported.warnings, []);
}

#[test]
fn a_deadline_for_all_attempts_gets_a_warning() {
    let text = manifest("activeDeadlineSeconds: 600,", "", "image: a");
    Applied::of(Tool::Kubernetes, &text).assert_warns("for each of 7 attempts");
}

#[test]
fn a_variable_of_a_container_never_becomes_a_secret() {
    let applied = container("image: a, command: [a], env: [{name: Y, value: '{secret:db}'}]");
    assert!(applied.action().environment.is_empty());
    applied.assert_warns("Y is omitted");
}

#[test]
fn aliases_and_variables_expand_within_limits() {
    let chain = |first: &str, line: &dyn Fn(usize) -> String| {
        format!("a0: &a0 {first}\n{}", (1..200).map(line).collect::<String>())
    };
    let doubled = |i| format!("a{i}: &a{i} [*a{0}, *a{0}]\n", i - 1);
    let nested =
        |i| format!("a{i}: &a{i} {}*a{}{}\n", "[&n ".repeat(29) + "[", i - 1, "]".repeat(30));
    let variables = (1..40).map(|i| format!("{{name: A{i}, value: '$(A{0})$(A{0})'}},", i - 1));
    let variables =
        format!("image: a, env: [{{name: A0, value: a}}, {}]", variables.collect::<String>());
    for (text, limit) in [
        (chain(&"x".repeat(10_000), &doubled), "limit of 32 MiB"),
        (chain("x", &nested), "limit of 64 levels"),
        (manifest("", "", &variables), "limit of 2 MiB"),
    ] {
        let error = import_error(Tool::Kubernetes, &text);
        assert!(error.contains(limit), "{error}");
    }
}

#[test]
fn the_server_zone_is_inferred_from_the_next_run() {
    for (next, zone) in [
        ("2027-01-04T09:00:00Z", Some("Etc/GMT-9")),
        ("2027-01-04T18:00:00-10:00", Some("Etc/GMT+10")),
        ("2027-01-04T18:00:00+09:00", Some("Etc/GMT-9")),
        ("2027-01-04T18:00:00+0900", Some("Etc/GMT-9")),
        ("2027-01-04T12:30:00Z", Some("Asia/Kolkata")),
        ("2027-01-04T18:00:00Z", None),
        ("0001-01-01T00:00:00Z", None),
    ] {
        let applied =
            dkron(&format!(r#""command": "a", "schedule": "0 0 18 * * *", "next": "{next}""#));
        assert_eq!(applied.file.schedules[0].time_zone.as_deref(), zone, "{next}");
        assert_eq!(applied.imported.warnings.len(), usize::from(zone.is_some()), "{next}");
    }
}

#[test]
fn a_command_keeps_its_user_and_its_name() {
    let applied = dkron(
        r#""schedule": "@daily", "tags": null, "executor_config":
           {"command": "printenv ENV_JOB_NAME Y 2>&1 | wc", "su": "db:ops", "env": "Y={secret:y}"}"#,
    );
    let confinement = &applied.action().confinement;
    assert_eq!(
        (confinement.user.as_deref(), confinement.group.as_deref()),
        (Some("db"), Some("ops"))
    );
    assert!(applied.file.schedules[0].policy.everywhere);
    assert!(!applied.action().environment.contains_key("Y"));
    assert_eq!(applied.run("/"), "a\n{secret:y}\n");
    applied.assert_warns("`2>&1 | wc` is omitted");
}

/// Runs a request against a server that redirects `/old` and answers all else with 404. Returns the requests
/// that the server got, and whether the job succeeded.
fn served(config: &str) -> (Vec<String>, bool) {
    use std::io::{BufRead as _, BufReader, Read as _, Write as _};
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let words = request(&config.replace("SERVER", &format!("http://{address}"))).words();
    let server = std::thread::spawn(move || {
        let mut requests = Vec::new();
        for stream in listener.incoming().take(3) {
            let mut stream = BufReader::new(stream.unwrap());
            let head =
                stream.by_ref().lines().map(Result::unwrap).take_while(|line| !line.is_empty());
            let head: Vec<_> = head.collect();
            let Some(first) = head.first() else { break };
            let length = head.iter().find_map(|line| line.strip_prefix("Content-Length: "));
            let mut body = vec![0; length.map_or(0, |length| length.parse().unwrap())];
            stream.read_exact(&mut body).unwrap();
            let status =
                if first.contains("/old") { "301 Moved\r\nLocation: /new" } else { "404 No" };
            write!(stream.get_mut(), "HTTP/1.1 {status}\r\nConnection: close\r\n\r\n").unwrap();
            requests.push(first.replace("HTTP/1.1", &String::from_utf8(body).unwrap()));
        }
        requests
    });
    let mut command = std::process::Command::new(&words[0]);
    let output = command.args(&words[1..]).env("no_proxy", "*").output().unwrap();
    // An empty connection ends the server.
    drop(std::net::TcpStream::connect(address));
    (server.join().unwrap(), output.status.success())
}

#[test]
fn a_request_is_sent_as_it_is_written() {
    let (requests, is_done) =
        served(r#""method": "POST", "url": "SERVER/old?a[]=1", "body": "@a""#);
    assert_eq!(requests, ["POST /old?a[]=1 @a", "GET /new "]);
    assert!(!is_done);
    assert!(served(r#""url": "SERVER/a", "expectCode": "200,404""#).1);
    assert!(!served(r#""url": "SERVER/old", "expectCode": "301""#).1);
}

#[test]
fn a_header_never_names_a_file() {
    let applied = request(r#""url": "http://127.0.0.1/", "headers": "[\"@a:b\", \"A: b\"]""#);
    assert!(!applied.words().contains(&"@a:b".to_owned()));
    assert!(applied.words().contains(&"A: b".to_owned()));
    applied.assert_warns("@a:b");
}

#[test]
fn a_number_is_read_or_reported() {
    let job = r#"{"name":"a","schedule":"@daily","retries":2.0,"executor":"shell","executor_config":{"command":"true"}}"#;
    assert_eq!(Applied::of(Tool::Dkron, job).action().defaults.retries, Some(2));
    assert!(import_error(Tool::Dkron, &job.replace("2.0", "\"two\"")).contains("not a number"));
}
