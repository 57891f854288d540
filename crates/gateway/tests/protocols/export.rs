//! Exporting and applying are inverses, for generated clusters whose sets refer to each other in every way.

use std::fmt::Write as _;

use serde_json::{Value, json};
use stint_test_rng::{Rng, seeds};

use crate::harness::TestCluster;

const SETS: [&str; 4] = ["billing", "default", "shop", "a.b"];

/// The keys of an application that takes large values.
const LARGE: &str = "command = ['/bin/true']\nreuse = 10\ndescribe = true\nlarge_values = true\n";

/// The files of some sets. Each item refers only to earlier ones, of any set.
#[derive(Default)]
struct Files {
    texts: [String; SETS.len()],
    actions: Vec<String>,
    notifiers: Vec<String>,
    limits: Vec<String>,
    calendars: Vec<String>,
}

impl Files {
    /// Adds an item to a file, and returns that file.
    fn grow(&mut self, rng: &mut Rng, name: &str, sets: usize) -> String {
        let set = rng.index(sets);
        let mut refer = |key: &str, all: &[String]| {
            let is_set = !all.is_empty() && rng.chance(2, 3);
            if is_set { format!("{key} = ['{}']\n", rng.one_of(all)) } else { String::new() }
        };
        let notify = refer("notify.failure", &self.notifiers);
        let (uses, except) = (refer("uses", &self.limits), refer("except", &self.calendars));
        let other = (!self.actions.is_empty()).then(|| rng.one_of(&self.actions).clone());
        let schedule = format!("name = '{name}'\nschedule = '0 0 29 2 *'\n{except}");
        let (text, all) = match (rng.below(9), other) {
            (0, _) => (format!("[limits.{name}]\nmax_running = 2\n"), Some(&mut self.limits)),
            (1, _) => {
                (format!("[calendars.{name}]\ndates = ['2031-01-01']\n"), Some(&mut self.calendars))
            }
            (2, _) => (format!("[notifiers.{name}]\naction = 'noop'\n"), Some(&mut self.notifiers)),
            (3, _) if !self.texts[set].contains("[defaults]") && !notify.is_empty() => {
                (format!("[defaults]\n{notify}"), None)
            }
            (4, Some(other)) => {
                (format!("[[actions.{other}.schedules]]\n{schedule}paused = true\n{notify}"), None)
            }
            (5 | 6, Some(other)) => (
                format!(
                    "[actions.{name}.steps.a]\naction = '{other}'\n[actions.{name}.steps.b]\nshell = 'b'\n{uses}"
                ),
                Some(&mut self.actions),
            ),
            _ => (
                format!(
                    "[actions.{name}]\nshell = 'echo {{{{param:x}}}}'\n{uses}{notify}[[actions.{name}.schedules]]\n{schedule}\
                     [action_configs.{name}]\nparameters.zone = 'eu'\n"
                ),
                Some(&mut self.actions),
            ),
        };
        if let Some(all) = all {
            all.push(name.to_owned());
        }
        self.texts[set].write_str(&text).expect("a string");
        self.file(set)
    }

    /// Adds the action `large`, and to any set a schedule whose value fits no environment. Returns both files.
    fn add_large(&mut self, rng: &mut Rng, sets: usize) -> Vec<String> {
        let schedule = format!(
            "[[actions.large.schedules]]\nschedule = '0 0 29 2 *'\nparameters.payload = '{}'\n",
            "x".repeat(140_000)
        );
        let mut files = Vec::new();
        for text in [
            format!("[applications.large]\n{LARGE}[actions.large]\napplication = 'large'\n"),
            schedule,
        ] {
            let set = rng.index(sets);
            self.texts[set].push_str(&text);
            files.push(self.file(set));
        }
        files
    }

    fn file(&self, set: usize) -> String {
        format!("set = '{}'\n{}", SETS[set], self.texts[set])
    }
}

async fn apply(cluster: &TestCluster, text: &str) -> Value {
    let body = json!({"text": text, "prune": true}).to_string();
    let response = cluster.post("/api/v0/declarations", &body).await;
    assert_eq!(response.status, 200, "{text}\n{response:?}");
    response.json()["differences"].clone()
}

async fn export(cluster: &TestCluster) -> String {
    let response = cluster.get("/api/v0/declarations").await.json();
    response["text"].as_str().expect("a string").to_owned()
}

/// Lists the schedules without the export, which could lose the same thing twice.
async fn schedules(cluster: &TestCluster) -> Vec<Value> {
    let all = cluster.get("/api/v0/crons?all=true").await.json();
    let fields =
        ["action", "name", "set", "schedule", "parameters", "encodings", "except", "isPaused"];
    let own = |cron: &Value| fields.iter().map(|field| cron[field].clone()).collect();
    all["crons"].as_array().expect("a list").iter().map(own).collect()
}

/// A manual schedule stays when its action changes, and must not make the cluster refuse its own export.
async fn check_outdated_schedule(cluster: &TestCluster) {
    let file = |name: &str| {
        format!(
            "set = 'pay'\n[applications.pay]\n{LARGE}[actions.pay]\napplication = 'pay'\nparameters.{name}.required = true\n"
        )
    };
    apply(cluster, &file("euros")).await;
    let parameters = json!({"euros": "5".repeat(140_000)});
    let cron = json!({"action": "pay", "schedule": "0 0 29 2 *", "parameters": parameters});
    assert_eq!(cluster.post("/api/v0/crons", &cron.to_string()).await.status, 202);
    apply(cluster, &file("cents")).await;
    let exported = export(cluster).await;
    assert_eq!(apply(cluster, &exported).await, json!([]));
    let changed = json!({"text": exported.replace("euros", "pounds")}).to_string();
    let refusal = cluster.post("/api/v0/declarations", &changed).await;
    assert_eq!(refusal.status, 400, "{refusal:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recorded_version_is_no_difference() {
    let cluster = TestCluster::start().await;
    let action = "[actions.pay]\napplication = 'pay'\ncode_version = 1";
    apply(&cluster, &format!("set = 'pay'\n[applications.pay]\n{LARGE}{action}")).await;
    for keys in ["name = 'bare'", "name = 'fee'\nparameters.euros = 5"] {
        let file =
            format!("[[actions.pay.schedules]]\nschedule = '@yearly'\nmanual = true\n{keys}");
        assert_ne!(apply(&cluster, &file).await, json!([]));
        assert_eq!(apply(&cluster, &file).await, json!([]));
    }
    let exported = export(&cluster).await;
    assert!(exported.contains("stint_version"), "{exported}");
    assert_eq!(apply(&cluster, &exported).await, json!([]));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn export_and_apply_are_inverses() {
    for seed in 0..seeds(16) {
        let (first, second) = tokio::join!(TestCluster::start(), TestCluster::start());
        let (mut rng, mut files) = (Rng::stream(seed, 0), Files::default());
        let sets = SETS.len() - usize::try_from(seed).expect("a small number") % SETS.len();
        for number in 0..24 {
            apply(&first, &files.grow(&mut rng, &format!("n{number}"), sets)).await;
        }
        if seed % 4 == 1 {
            for file in files.add_large(&mut rng, sets) {
                apply(&first, &file).await;
            }
        }
        for action in files.actions.iter().map(String::as_str).take(2).chain(["noop"]) {
            let cron = json!({
                "action": action, "name": "manual", "schedule": "0 0 29 2 *", "paused": rng.one_in(2),
                "parameters": {"day": "2031-01-01"}, "encodings": {"day": r#"{"type":"date","version":2}"#},
            });
            assert_eq!(first.post("/api/v0/crons", &cron.to_string()).await.status, 202);
        }
        let exported = export(&first).await;
        assert_eq!(apply(&first, &exported).await, json!([]), "seed {seed}: {exported}");
        apply(&second, &exported).await;
        assert_eq!(export(&second).await, exported, "seed {seed}");
        for set in 0..sets {
            assert_eq!(
                apply(&second, &files.file(set)).await,
                json!([]),
                "seed {seed}: {exported}"
            );
        }
        assert_eq!(schedules(&second).await, schedules(&first).await, "seed {seed}");
        if seed == 0 {
            check_outdated_schedule(&first).await;
        }
        tokio::join!(first.stop(), second.stop());
    }
}
