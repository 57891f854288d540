//! Webhooks with the signature from GitHub's documentation. `external/formats/webhooks` has the other senders.

use serde_json::Value;

use super::{files_with, set, start};
use crate::integration::actions::scripts::wait_for_finish;
use crate::support::http::{self, Response};
use crate::support::{Cluster, Options, text, wait_for};

const SECRET: &str = "It's a Secret to Everybody";
const BODY: &str = "Hello, World!";
const SIGNATURE: &str = "sha256=757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17";

fn jobs_file(name: &str, more: &str) -> String {
    format!(
        "[actions.{name}]\nshell = 'echo \"$STINT_PARAM_EVENT: $STINT_PARAM_PAYLOAD\"'\n{more}\n\
         trigger = {{ verify = 'github', secret = ['{{secret:new}}', '{{secret:old}}'] }}"
    )
}

fn deliver(cluster: &Cluster, event: &str, body: &str) -> Response {
    let url =
        format!("http://{}/hooks/deploy", cluster.replicas[cluster.running_replica()].address);
    wait_for("an answer to the webhook", || {
        let request = http::agent().post(&url).header("X-GitHub-Event", event);
        let request = request.header("X-Hub-Signature-256", SIGNATURE);
        let response = http::read(request.send(body).map_err(|error| error.to_string())?)?;
        if response.status == 503 { Err(response.body) } else { Ok(response) }
    })
}

fn start_with(options: Options) -> Cluster {
    let cluster = start(&Options { worker: "declared_actions = true", ..options });
    cluster.apply(&jobs_file("deploy", ""));
    cluster
}

#[test]
fn only_a_signed_event_starts_a_job() {
    let cluster = start_with(Options { requires_token: true, ..Options::one_replica() });
    assert_eq!(deliver(&cluster, "push", BODY).status, 409);
    assert!(
        cluster.stint(&["cluster", "status"]).out.contains("1 trigger without a stored secret")
    );
    set(&cluster, "", "new", "a later secret");
    assert_eq!(deliver(&cluster, "push", BODY).status, 401);
    set(&cluster, "", "old", SECRET);
    let audit = || cluster.get_json(0, "/api/v0/audit?limit=100");
    let before = audit();
    assert_eq!(deliver(&cluster, "push", "Hello, World?").status, 401);
    assert_eq!(deliver(&cluster, "ping", BODY).status, 200);
    assert_eq!((audit(), cluster.list(0, "action=deploy")), (before, Ok(Vec::<Value>::new())));

    let id = deliver(&cluster, "push", BODY).json()["id"].clone();
    assert_eq!(wait_for_finish(&cluster, text(&id)).out, ["push: Hello, World!"]);
    assert!(files_with(cluster.dir(), SECRET).is_empty());
    let export = cluster.stint_ok(&["export"]).out;
    assert!(export.contains("trigger.secret = [\"{secret:new}\", \"{secret:old}\"]"), "{export}");
    cluster.apply(jobs_file("deploy", "").split("trigger =").next().expect("a text"));
    assert_eq!(deliver(&cluster, "push", BODY).status, 404);
}

#[test]
#[cfg(all_tests)]
fn a_redelivery_survives_a_rename_and_a_failover() {
    let mut cluster = start_with(Options::default());
    set(&cluster, "", "new", SECRET);
    let first = deliver(&cluster, "push", BODY).json();
    wait_for_finish(&cluster, text(&first["id"]));
    cluster.apply(&jobs_file("release", "renamed_from = 'deploy'"));
    cluster.kill(cluster.leader());
    assert_eq!(deliver(&cluster, "forged", BODY).json(), first);
    let jobs = wait_for("the list", || cluster.list(cluster.running_replica(), "action=release"));
    let parameters: Vec<_> = jobs.iter().map(|job| &job["parameters"]).collect();
    assert_eq!(parameters, [&serde_json::json!({"event": "push", "payload": BODY})]);
}
