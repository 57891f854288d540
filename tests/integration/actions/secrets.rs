//! The values of a job's secrets stay on its worker.

use std::fs;

use serde_json::json;

use super::scripts::{run, start_job, wait_for_finish};
use crate::integration::upgrade::installation::{Installation, upgrade};
use crate::support::cluster::path;
use crate::support::{Cluster, Options};

const ACTIONS: &str = r#"
[actions.sh]
command = ["bash", "-c", "{param:script}", "{secret:key}"]
environment.DB = "postgres://app:{secret:db}@db"
children = true

[actions.path]
command = ["nothere"]
environment.PATH = "{secret:db}"

[actions.warm]
shell = 'while echo "$$ $DB"; do echo 0 >&0; read -r next; case $next in *wrong*) echo "$DB" >&0; read -r next; esac; done'
environment.DB = "{secret:db}"
reuse = 5

[actions.url]
command = ["bash", "-c", "{param:script}"]
environment.URL = "{secret:url}"

[actions.reply]
shell = 'eval "echo \"$STINT_PARAM_SCRIPT\"" >&0; read -r next'
environment.URL = "{secret:url}"
reuse = 1
"#;

const PASSWORD: &str = "plum-Kettle-481";

fn start(installation: &Installation) -> Cluster {
    let worker = "secrets_dir = '.'\nresults_dir = 'results'";
    let options = Options { worker, actions: ACTIONS, ..Options::one_replica() };
    let mut cluster = Cluster::prepare(&options);
    fs::write(cluster.dir().join("db"), "it's-hunter2\n").expect("no secret");
    fs::write(cluster.dir().join("key"), "first-line\nsecond-line\n").expect("no secret");
    let url = format!("postgres://reporter:{PASSWORD}@db.example.org/warehouse");
    fs::write(cluster.dir().join("url"), url).expect("no secret");
    cluster.replicas[0].program = installation.program();
    cluster.spawn(0);
    cluster.wait_until_healthy();
    cluster.wait_for_newest_level();
    cluster
}

#[test]
fn secrets_are_masked_in_output_and_reasons() {
    let installation = Installation::new();
    let cluster = start(&installation);
    let script = r#"echo "$0" | sed 's/^/> /'; echo "$STINT_TOKEN"; printf %s "$DB" > "$STINT_RESULT"
        printf "it's"; set -x; : "$DB"; { set +x; } 2> /dev/null; exit 1"#;
    let done = run(&cluster, "sh", script);
    assert_eq!(done.out.join("|").replace(r"\x..", ""), "> ***|> ***|***|it's", "{done:?}");
    assert_eq!(done.rest, "+ : 'postgres://app:***@db'");
    assert_eq!(done.job["result"], "postgres://app:***@db");

    run(&cluster, "path", "").assert_failed("no such program in the PATH {secret:db}");

    let first = run(&cluster, "warm", "").out;
    assert!(first.concat().ends_with(" ***"), "{first:?}");
    assert_eq!(run(&cluster, "warm", "").out, first, "the same process");
    run(&cluster, "warm", "wrong").assert_failed(r#"answered "***\n""#);
}

#[cfg(all_tests)]
#[test]
fn the_password_of_a_changed_url_is_masked() {
    let installation = Installation::new();
    let cluster = start(&installation);
    let script = r#"echo "::stint-progress 5 ${URL%/*}"; echo "no ${URL%/*}/old" >&2; exit 1"#;
    let failed = run(&cluster, "url", script);
    assert_eq!(failed.rest, "no postgres://reporter:***@db.example.org/old");
    let shown = format!("{}{}", failed.job, cluster.stint(&["job", "failures"]).out);
    assert!(shown.contains("reporter:***@") && !shown.contains(PASSWORD), "{shown}");

    let cut_short = run(&cluster, "reply", &format!("{}$URL", "x".repeat(35)));
    cut_short.assert_failed("write one exit code");
    assert!(!format!("{cut_short:?}").contains("plum"), "{cut_short:?}");
}

#[cfg(all_tests)]
#[test]
fn a_result_with_the_names_in_a_secret_is_unchanged() {
    let installation = Installation::new();
    let cluster = start(&installation);
    let result = "reporter@db.example.org/warehouse.orders";
    let in_file = format!("printf {result} > $STINT_RESULT");
    for done in [run(&cluster, "url", &in_file), run(&cluster, "reply", &format!("0={result}"))] {
        assert_eq!((&done.job["status"], &done.job["result"]), (&json!("done"), &json!(result)));
    }
    let large = run(&cluster, "url", "yes warehouse | head -c 100000 > $STINT_RESULT");
    assert_eq!(large.job["resultReference"]["bytes"], 100_000, "{large:?}");
}

#[cfg(all_tests)]
#[test]
fn a_result_with_a_credential_fails_its_job() {
    let installation = Installation::new();
    let cluster = start(&installation);
    for (action, script) in [
        ("url", r#"echo "${URL%/*}" > $STINT_RESULT"#),
        ("url", r#"{ seq 50000; echo "${URL%/*}"; } > $STINT_RESULT"#),
        ("url", r#"printf '\377%s' "${URL%/*}" > $STINT_RESULT"#),
        ("sh", "echo $STINT_TOKEN > $STINT_RESULT"),
        ("reply", "0=${URL%/*}"),
    ] {
        let failed = run(&cluster, action, script);
        failed.assert_failed("its result contains a secret");
        assert!(!format!("{failed:?}").contains("reporter"), "{failed:?}");
    }
    let dirs = fs::read_dir(cluster.dir().join("results/actions")).unwrap().flatten();
    assert_eq!(dirs.flat_map(|dir| fs::read_dir(dir.path()).unwrap()).count(), 0);
}

#[cfg(all_tests)]
#[test]
fn a_secret_split_by_an_upgrade_is_masked() {
    let installation = Installation::new();
    let cluster = start(&installation);
    let wait = installation.shell_wait("go");
    let script = format!("printf %s \"${{DB:0:22}}\"; {wait}; echo \"${{DB:22}}\"");
    let id = start_job(&cluster, &json!({"action": "sh", "parameters": {"script": script}}));
    fs::write(cluster.dir().join("db"), "rotated").unwrap();
    upgrade(cluster.pid(0)).assert_code(0);
    installation.touch("go");
    assert_eq!(wait_for_finish(&cluster, &id).out, [r"postgres://app:\x..", "***@db"]);
}

#[cfg(all_tests)]
#[test]
fn apply_refuses_placeholders_in_shell() {
    let cluster = Cluster::start(&Options::one_replica());
    cluster.wait_for_newest_level();
    let file = cluster.dir().join("jobs.toml");
    let text = "[actions]\na.shell = 'login {secret:db}'\nb.shell = 'scan {param:image}'\n\
                c.shell = 'echo ${secret:-none} ${param:1}'\nd.command = ['sh', '-c', '{secret:db}']";
    fs::write(&file, text).unwrap();
    let refused = cluster.stint(&["apply", "--yes", path(&file)]).assert_code(1);
    let errors: Vec<_> = refused.err.lines().filter(|line| line.contains("literal")).collect();
    assert_eq!(errors.len(), 2, "{refused:?}");
    assert!(errors[0].contains("a.shell: {secret:db} is not filled in"), "{refused:?}");
    assert!(errors[1].contains("b.shell: {param:image} is not filled in"), "{refused:?}");
}
