//! Runs the features together for an hour under random operations, and checks that no resource grows.
//!
//! A restart would hide a leak, so the operations spare one replica and the remote worker, and those are measured.
//!
//! `.ci/proof soak` runs it. It needs root, libfaketime, `openssl`, `docker.io`, `python3-aiosmtpd` and the
//! Python package with its dependencies. `STINT_SOAK_SECONDS` sets the duration. A shorter run reports caches
//! that are still filling.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant, SystemTime};

use super::operator::{DESK, Operator, json, output};
use super::plan::{FOUNDER, Plan};
use super::usage::Usage;
use super::workflows::WORKER;
use crate::integration::containers::Engine;
use crate::integration::notifications::servers::{MailServer, Receiver};
use crate::integration::operations::traces::Collector;
use crate::integration::setup::site::finish;
use crate::integration::sign_in::provider::Provider;
use crate::support::{lock, number, print, text};

const SECONDS_PER_MOVE: u64 = 30;

/// The interval of the clients' requests, and of the samples.
const ROUND: Duration = Duration::from_secs(5);
const ROUNDS_PER_EDIT: u64 = 12;

/// Enough jobs to fill the bounded caches, and to purge the log, within a third of the hour.
const NOOPS_PER_ROUND: usize = 1_000;
const CALLS_PER_ROUND: usize = 50;

const JOBS: &str = include_str!("soak.toml");
const FUNCTIONS: &str = "
import stint

@stint.job(preload=True, reuse=200, prefetch=8, max_running=3)
def greet() -> str:
    print('greeting')
    return 'hello'
";

/// A script that signs in, reads as a browser and Prometheus do, and abandons a stream: DESK ADDRESS
const HTTP_CLIENTS: &str = r#"
visit() { curl -fsS --cacert "$0/ca.pem" -b "$0/cookies" -c "$0/cookies" -D - -o /dev/null "$1"; }
rm -f "$0/cookies"
begun=$(visit "https://$1/login/sso") || exit
field() { grep -oPm1 "[?&]$1=\K[\w-]+" <<< "$begun"; }
visit "https://$1/login/callback?state=$(field state)&code=$(field nonce)" | grep -q '^set-cookie: [^;]*=stint_' || exit
get() { curl -fsS --cacert "$0/ca.pem" --oauth2-bearer "$(cat "$0/admin.token")" "$@" > /dev/null; }
get -H "Accept: text/html" "https://$1/" || exit
get --fail-early "https://$1/"{metrics,api/v0/jobs,api/v0/crons,api/v0/workers,api/v0/statistics} || exit
timeout -s KILL 0.5 "$0/stint" --address "$1" --ca "$0/ca.pem" --token-file "$0/admin.token" watch > /dev/null
[ $? = 137 ]
"#;

struct Soak {
    operator: Operator,
    hook: Receiver,
    mail: MailServer,
    collector: Collector,
    _collector_runtime: tokio::runtime::Runtime,
    usage: Usage,
    rounds: u64,
}

#[test]
#[ignore = "takes an hour; `.ci/proof soak` provides what it needs"]
fn resources_stay_flat_with_all_features_in_use() {
    let seconds = number("STINT_SOAK_SECONDS", 3_600);
    let seed =
        number("STINT_OPERATIONS_SEEDS", SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs());
    let (plan, days) = (Plan::sparing_founder(seed, seconds / SECONDS_PER_MOVE), seconds / 2);
    let mut soak = Soak::start(seed, days);

    let pause = Duration::from_secs(seconds) / u32::try_from(plan.steps.len()).unwrap();
    let mut next = Instant::now();
    for step in &plan.steps {
        soak.operator.perform(*step);
        next += pause;
        while soak.operator.has_majority() && Instant::now() < next {
            soak.round();
        }
    }

    let grown = soak.usage.report().join("; ");
    // The worker may have used one connection through all rotations and changes of members.
    soak.operator.site.kill(WORKER);
    soak.operator.site.serve(WORKER);
    soak.check_features();
    let steps = soak.operator.finish_workflows(days).len();
    soak.operator.check_everything();
    assert!(grown.is_empty(), "these have grown: {grown}");
    let (operations, rounds) = (plan.steps.len(), soak.rounds);
    print(&format!(
        "seed {seed}: {operations} operations, {rounds} rounds, {steps} workflow steps"
    ));
}

impl Soak {
    fn start(seed: u64, days: u64) -> Self {
        let mut operator = Operator::new(seed, &[]);
        operator.test = "soak";
        let (provider, collector) = (Provider::start(), Collector::default());
        *lock(&provider.answers) = json(r#"{"id": {"groups": ["platform"]}}"#);
        let (runtime, endpoint) = collector.serve(([127, 0, 0, 1], 0).into());
        operator.config = format!(
            "[traces]\nendpoint = 'http://{endpoint}'\n\
             [oidc]\nissuer = '{}'\nurl = 'https://{}'\nclient_id = 'stint'\ngroups.platform = 'viewer'\n",
            provider.issuer,
            operator.address(FOUNDER)
        );
        operator.create_cluster(true);
        operator.run(&["settings", "set", "--job-history-to-keep=30000"]);
        operator.run(&["cron", "set", "onlinegc_joblogs", "@every 1m", "--yes"]);
        let socket = format!("--set=worker.containers.socket={}", Engine::shared("soak").socket);
        operator.start_workflows(days, &[&socket]);

        let desk = operator.site.path(DESK, "");
        operator.write("functions.py", FUNCTIONS);
        let mut declare = Command::new("python3");
        declare.args(["-m", "stint", "declare", "functions"]).current_dir(&desk);
        operator.apply(&finish(declare).assert_code(0).out);

        let mail = MailServer::on(&operator.site.ip(DESK), Path::new(&desk), 2025, "none").start();
        Self {
            operator,
            hook: Receiver::start(0),
            mail,
            collector,
            _collector_runtime: runtime,
            usage: Usage::default(),
            rounds: 0,
        }
    }

    fn round(&mut self) {
        let began = Instant::now();
        self.operator.via = FOUNDER;
        if self.rounds.is_multiple_of(ROUNDS_PER_EDIT) {
            self.edit();
        }
        self.rounds += 1;
        lock(&self.collector.0).clear();
        self.call_as_clients();
        let list = ["job", "list", "--action=review", "--limit=1000", "--output=json"];
        let listed = json(&self.operator.run(&list));
        let runs = listed["jobs"].as_array().into_iter().flatten();
        let runs: Vec<_> = runs.map(|run| text(&run["id"])).collect();
        for (name, host) in [("replica", FOUNDER), ("worker", WORKER)] {
            let data_dir = self.operator.site.path(host, "data");
            self.usage.sample(name, self.operator.pid(host), Path::new(&data_dir), &runs);
        }
        std::thread::sleep(ROUND.saturating_sub(began.elapsed()));
    }

    /// Changes a declaration and a secret, and resumes a failed workflow.
    fn edit(&mut self) {
        let jobs = JOBS.replace("$HOOK", &self.hook.url).replace("$EDIT", &self.rounds.to_string());
        let operator = &mut self.operator;
        operator
            .apply(&(jobs + &self.mail.notifier("mail", "to = 'ops@example.org', tls = 'none'")));
        let secret = operator.write("secret", &format!("made-up-{}", self.rounds));
        operator.run(&["secret", "set", "db", "--file", &secret]);
        operator.run(&["job", "submit", "daily"]);
        operator.run(&["check", "outside"]);
        let failed = operator.run(&["job", "submit", "resumed"]);
        operator.run(&["job", "resume", failed.trim()]);
    }

    fn call_as_clients(&mut self) {
        let operator = &mut self.operator;
        let jobs = |action: &str, count| format!("{{\"action\": \"{action}\"}}\n").repeat(count);
        let batch = operator
            .write("batch", &(jobs("noop", NOOPS_PER_ROUND) + &jobs("greet", CALLS_PER_ROUND)));
        // Without a new key, the same file would count as a repeated submission.
        let key = format!("--idempotency-key=round-{}", self.rounds);
        operator.run(&["job", "submit", "--from", &batch, &key]);
        let delayed = operator.run(&["job", "submit", "noop", "--at=1h", "--priority=9"]);
        let after =
            operator.run(&["job", "submit", "relay", "--after", delayed.trim(), "--when=always"]);
        operator.run(&["job", "cancel", delayed.trim()]);
        operator.run(&["job", "logs", "--follow", after.trim()]);
        operator.run(&["job", "list", "--failed"]);
        operator.run(&["action", "stats", "flaky"]);
        operator.until("the HTTP clients", |operator| {
            let mut command = Command::new("bash");
            command.args([
                "-c",
                HTTP_CLIENTS,
                &operator.site.path(DESK, ""),
                &operator.address(FOUNDER),
            ]);
            output(finish(command))
        });
    }

    /// Checks that every action and notifier still works. Retention has removed all but the last minutes.
    fn check_features(&mut self) {
        let file: toml::Table = JOBS.parse().expect("invalid TOML");
        let declared = file["actions"].as_table().expect("no actions").keys().map(String::as_str);
        for action in declared.chain(["greet", "cluster.backup", "onlinegc_joblogs"]) {
            self.operator.until(&format!("a success of {action}"), |operator| {
                let list = ["job", "list", "--action", action, "--limit=100", "--output=json"];
                let jobs = &json(&operator.call(&list)?)["jobs"];
                let has_success =
                    jobs.as_array().into_iter().flatten().any(|job| job["status"] == "done");
                has_success.then_some(()).ok_or(format!("{} {}", jobs[0], jobs[1]))
            });
        }
        self.hook.requests(self.hook.requests(0).len() + 1);
        self.operator.until("a span", |_| lock(&self.collector.0).pop().ok_or("none".to_owned()));
        assert!(!self.mail.mails().is_empty(), "no mail has arrived");
    }
}
