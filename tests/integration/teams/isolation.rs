//! Calls every operation over both protocols as every role of each team, and checks that nothing of the other team is
//! readable or changeable.
//!
//! The operations come from `docs.json` and from reflection, so a new one fails here until `routes.rs` classifies it.
//! Each request is also aimed at the caller's own team, so that a malformed request cannot pass as a refusal.

#![cfg(all_tests)]

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};
use tonic::Code;

use super::routes::{Belongings, Class, classify, jobs_file};
use super::{User, cluster, start_worker};
use crate::integration::parity::shape;
use crate::support::document::{ApiOperation, Document};
use crate::support::reflection::GrpcMethods;
use crate::support::{Cluster, http, text, wait_for};

const ROLES: [&str; 3] = ["viewer", "operator", "admin"];

/// The number of events to read from a watch. Filling a team causes more.
const EVENTS: usize = 8;

#[test]
fn no_operation_reaches_another_team() {
    let cluster = cluster();
    let workers = ["amber", "cobalt"].map(|team| (team, start_worker(&cluster, team)));
    let mut operations = Document::fetch(&cluster.replicas[0].address).operations;
    let names: BTreeSet<_> = operations.iter().map(|operation| &operation.name).collect();
    let methods = GrpcMethods::fetch(&cluster.replicas[0].address, cluster.admin.as_deref());
    assert_eq!(names, methods.by_name.keys().collect());
    // Reads come first, because the writes destroy what the caller's own team has.
    let destroys = |name: &str| ["BulkJobs", "Declare"].contains(&name);
    let reads = |one: &ApiOperation| one.method == "GET" || one.name == "WaitJobs";
    operations.sort_by_key(|one| (!reads(one), destroys(&one.name), one.method == "DELETE"));
    for (own, other) in [(&workers[0], &workers[1]), (&workers[1], &workers[0])] {
        let from = cluster.status(0)["appliedIndex"].as_u64().expect("no index") + 1;
        let other = fill(&cluster, other.0, other.1.id());
        let own = fill(&cluster, own.0, own.1.id());
        let before = snapshot(&cluster, &other);
        let callers = ROLES.map(|role| Caller::new(&cluster, own.team, role, from));
        for operation in &operations {
            for caller in &callers {
                caller.check(operation, &own, &other);
            }
        }
        assert_eq!(snapshot(&cluster, &other), before);
        let audit = cluster.get_json(0, "/api/v0/audit?limit=1000");
        let tokens: Vec<_> = callers.iter().map(|one| one.user.get("/caller").json()).collect();
        for record in audit["records"].as_array().expect("no records") {
            if tokens.iter().any(|token| token["tokenID"] == record["tokenID"]) {
                assert_eq!(leaks(&record.to_string(), "", &other), [""; 0], "{record}");
            }
        }
    }
}

#[test]
fn a_token_for_an_action_has_no_other_operation() {
    let cluster = cluster();
    let caller = User::of_team(&cluster, "amber", "admin");
    caller.apply(&jobs_file("amber"), &[]).assert_code(0);
    let hook = User::with_options(&cluster, "ci", &["--action", "amber-task"]);
    let allowed = "ApproveJob GetCaller GetJob GetJobLogs GetRun ListJobAttempts RejectJob SubmitJob SubmitJobs WaitJobs";
    let id = hook.submit("amber-task");
    for operation in Document::fetch(&cluster.replicas[0].address).operations {
        let body = operation.fields.as_ref().map(|_| json!({"action": "amber-task"}));
        let path = operation.path.replace("{id}", &id);
        let response = hook.request(&operation.method, &path, body.as_ref());
        let is_allowed = allowed.split(' ').any(|name| name == operation.name);
        assert_eq!(response.status != 403, is_allowed, "{}: {response:?}", operation.name);
    }
    assert_eq!(hook.post("/jobs", &json!({"action": "amber-page"})).status, 403);
    assert_eq!(hook.get(&format!("/jobs/{}", caller.submit("amber-page"))).status, 404);
}

#[test]
fn a_token_for_a_workflow_reads_only_its_steps() {
    let cluster = cluster();
    let _worker = start_worker(&cluster, "amber");
    let file = r#"set = 'flows'
[actions.task]
shell = 'echo from-task'
[actions.inner.steps.deep]
action = 'task'
[actions.flow.steps.list]
shell = 'echo from-list; echo [1] > "$STINT_RESULT"'
[actions.flow.steps.each]
for_each = '{result:list}'
shell = 'echo from-item'
[actions.flow.steps.nested]
action = 'inner'
"#;
    let admin = User::of_team(&cluster, "amber", "admin");
    admin.apply(file, &[]).assert_code(0);
    let hook = User::with_options(&cluster, "ci", &["--action", "flow"]);
    let run = hook.stint(&["job", "submit", "flow", "--follow"]).assert_code(0);
    for line in ["from-list", "from-item", "from-task"] {
        assert!(run.out.contains(line), "{line}: {run:?}");
    }
    let (task, inner) = (admin.submit("task"), admin.submit("inner"));
    let steps = admin.get(&format!("/jobs?parent={inner}")).json();
    for id in [task.as_str(), text(&steps["jobs"][0]["id"])] {
        assert_eq!(hook.get(&format!("/jobs/{id}/logs")).status, 404);
    }
    for query in ["action=flow", &format!("parent={inner}")] {
        assert_eq!(hook.get(&format!("/jobs?{query}")).status, 403, "{query}");
    }
}

#[test]
fn a_team_lists_only_its_own_periods() {
    let cluster = cluster();
    cluster.apply(&(jobs_file("amber") + "[[actions.amber-flow.schedules]]\nschedule = '@yearly'"));
    cluster.stint_ok(&["cron", "run", "amber-flow", "--at", "2020-01-01"]);
    let list = |team| {
        User::of_team(&cluster, team, "viewer").get("/runs?action=amber-flow&byPeriod=true").json()
    };
    assert_eq!(list("amber")["periods"][0]["outcome"], "unfinished");
    assert_eq!(list("cobalt"), json!({"runs": []}));
}

#[test]
fn metrics_need_a_role_in_the_whole_cluster() {
    let cluster = cluster();
    let bearer = format!("Bearer {}", User::of_team(&cluster, "amber", "admin").token);
    let response =
        http::request(&cluster.replicas[0].address, "GET", "/metrics", Some(&bearer), None);
    assert_eq!(response.expect("request failed").status, 403);
}

/// Gives a team one of everything, and waits until none of it changes by itself.
pub(super) fn fill(cluster: &Cluster, team: &'static str, worker: String) -> Belongings {
    let admin = User::of_team(cluster, team, "admin");
    let task = format!("{team}-task");
    // The jobs of an earlier round would never finish.
    let cleared = admin.post("/jobs/bulk", &json!({"operation": "delete", "all": true}));
    assert_eq!(cleared.status, 200, "{cleared:?}");
    admin.apply(&jobs_file(team), &[]).assert_code(0);
    admin.stint(&["queue", "resume", &task]).assert_code(0);
    for held in admin.get("/maintenance").json()["maintenance"].as_array().expect("no list") {
        let path = format!("/maintenance/{}", text(&held["id"]));
        assert_eq!(admin.request("DELETE", &path, None).status, 204);
    }
    let secret = json!({"name": format!("{team}-key"), "team": team, "value": "made up"});
    assert!(admin.post("/secrets", &secret).status < 300);
    let finished = admin.submit(&task);
    cluster.wait_for_status(0, &finished, "error");
    wait_for("the team's jobs to finish", || {
        let jobs = admin.get("/jobs?status=waiting,running,cancel_request").json();
        if jobs["jobs"] == json!([]) { Ok(()) } else { Err(jobs) }
    });
    let later = json!({"action": task, "scheduledAt": "2090-01-01T00:00:00Z"});
    let waiting = text(&admin.post("/jobs", &later).json()["id"]).to_owned();
    let run = admin.submit(&format!("{team}-flow"));
    cluster.wait_for_status(0, &run, "running");
    let cron = text(&admin.get(&format!("/crons/{task}")).json()["id"]).to_owned();
    let hold = json!({"actions": [format!("{team}-flow")], "duration": "1h"});
    let maintenance = text(&admin.post("/maintenance", &hold).json()["id"]).to_owned();
    Belongings { team, worker, cron, finished, waiting, run, maintenance }
}

/// Returns what a team has, as its own administrator sees it.
fn snapshot(cluster: &Cluster, of: &Belongings) -> Vec<String> {
    let admin = User::of_team(cluster, of.team, "admin");
    let paths =
        "/jobs?limit=0 /crons /queues /maintenance /action_configs /checks /secrets /declarations";
    // The rates of a queue fall as time passes.
    let without_rates = |body: &str| -> String {
        body.split_inclusive(',').filter(|field| !field.contains("PerMinute")).collect()
    };
    paths.split(' ').map(|path| without_rates(&admin.get(path).body)).collect()
}

/// Returns the words of a response that belong to `other`, except those that the request had.
fn leaks<'a>(response: &'a str, request: &str, other: &Belongings) -> Vec<&'a str> {
    fn words(text: &str) -> impl Iterator<Item = &str> {
        text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '-')
    }
    let sent: BTreeSet<_> = words(request).collect();
    words(response).filter(|word| !sent.contains(word) && mentions(word, other)).collect()
}

fn mentions(text: &str, team: &Belongings) -> bool {
    team.markers().iter().any(|marker| text.contains(marker))
}

/// A user of both protocols.
pub(super) struct Caller<'a> {
    user: User<'a>,
    /// Its role in its team, or empty.
    role: &'static str,
    methods: GrpcMethods,
    /// The log index at which a watch starts.
    from: u64,
}

/// A response of either protocol.
#[derive(Debug)]
pub(super) struct Answer {
    pub(super) status: u16,
    pub(super) text: String,
}

impl<'a> Caller<'a> {
    fn new(cluster: &'a Cluster, team: &str, role: &'static str, from: u64) -> Self {
        Self::of(User::of_team(cluster, team, role), role, from)
    }

    pub(super) fn of(user: User<'a>, role: &'static str, from: u64) -> Self {
        let methods = GrpcMethods::fetch(&user.cluster.replicas[0].address, Some(&user.token));
        Self { user, role, methods, from }
    }

    fn check(&self, operation: &ApiOperation, own: &Belongings, other: &Belongings) {
        let name = operation.name.as_str();
        let class =
            |of| classify(name, of).unwrap_or_else(|| panic!("routes.rs has no class for {name}"));
        let rank = |role: &str| ROLES.iter().position(|one| *one == role);
        let has_role = rank(self.role) >= rank(&operation.role);
        let send = |requests: &[Value], expected: &dyn Fn(&Answer) -> bool| {
            let mut texts = String::new();
            for request in requests {
                for answer in self.send(operation, request) {
                    let context =
                        format!("{name} {request} by {} of {}: {answer:?}", self.role, own.team);
                    assert!(
                        if has_role { expected(&answer) } else { answer.status == 403 },
                        "{context}"
                    );
                    assert_eq!(
                        leaks(&answer.text, &request.to_string(), other),
                        [""; 0],
                        "{context}"
                    );
                    texts.push_str(&answer.text);
                }
            }
            texts
        };
        let succeeds = |answer: &Answer| answer.status < 300;
        match (class(other), class(own)) {
            (Class::Named(foreign), Class::Named(own)) => {
                send(&foreign, &|answer| [403, 404].contains(&answer.status));
                // An earlier write may have removed the resource.
                let may_be_gone = |answer: &Answer| ![401, 403, 500].contains(&answer.status);
                send(&own, if operation.method == "GET" { &succeeds } else { &may_be_gone });
            }
            (Class::Filtered(foreign), Class::Filtered(requests)) => {
                let texts = send(&requests, &succeeds) + &send(&foreign, &succeeds);
                let shows_own = mentions(&texts, own) || name == "BulkJobs";
                assert_eq!(shows_own, has_role || name == "BulkJobs", "{name}: {texts}");
            }
            (Class::Neutral(request), _) => drop(send(&[request], &succeeds)),
            _ => drop(send(&[json!({})], &|answer| answer.status == 403)),
        }
    }

    /// Sends a request over HTTP and over gRPC.
    pub(super) fn send(&self, operation: &ApiOperation, request: &Value) -> [Answer; 2] {
        let mut fields = request.as_object().expect("not an object").clone();
        if operation.name == "Watch" {
            fields.insert("from".to_owned(), self.from.into());
        }
        [self.by_grpc(operation, &fields), self.by_http(operation, fields)]
    }

    fn by_grpc(&self, operation: &ApiOperation, fields: &Map<String, Value>) -> Answer {
        let method = &self.methods.by_name[&operation.name];
        match self.methods.call(method, shape::message(&method.input(), fields), EVENTS) {
            Ok(all) => Answer {
                status: 200,
                text: all.iter().map(shape::json).collect::<Value>().to_string(),
            },
            Err(error) => {
                let known = [
                    (Code::Unauthenticated, 401),
                    (Code::PermissionDenied, 403),
                    (Code::NotFound, 404),
                    (Code::Internal, 500),
                ];
                let status = known.iter().find(|(code, _)| *code == error.code());
                Answer {
                    status: status.map_or(400, |(_, status)| *status),
                    text: error.message().to_owned(),
                }
            }
        }
    }

    fn by_http(&self, operation: &ApiOperation, mut fields: Map<String, Value>) -> Answer {
        let plain = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let id = operation.path.contains("{id}").then(|| {
            fields.remove(&shape::id_field(&self.methods.by_name[&operation.name].input()))
        });
        let mut path =
            operation.path_for(&id.flatten().as_ref().map_or_else(|| "x".to_owned(), plain));
        let body = operation.fields.is_some().then(|| Value::from(fields.clone()).to_string());
        if body.is_none() && !fields.is_empty() {
            let pairs = fields.iter().map(|(name, value)| format!("{name}={}", plain(value)));
            path = format!("{path}?{}", pairs.collect::<Vec<_>>().join("&"));
        }
        let address = &self.user.cluster.replicas[0].address;
        let bearer = format!("Bearer {}", self.user.token);
        let answer = http::request_lines(
            address,
            &operation.method,
            &path,
            Some(&bearer),
            body.as_deref(),
            EVENTS,
        );
        let (status, lines) = answer.expect("request failed");
        Answer { status, text: lines.concat() }
    }
}
