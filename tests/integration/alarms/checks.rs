//! Jobs that run outside stint report to a check, by URL or with the CLI.

use super::{declare, notifications, run, run_ok, wait_for_attention};
use crate::support::program::stint;
use crate::support::{Cluster, Options, http};

#[test]
fn checks_report_by_secret_url_or_by_wrapping_a_command() {
    let actions = "[log]\nlevel = \"info,stint_gateway=debug\"\n";
    let options = Options { requires_token: true, actions, ..Options::one_replica() };
    let mut cluster = Cluster::start(&options);
    declare(
        &cluster,
        "[checks.old]\nexpect_every = '25h'\nslow = '1s'\n[checks.other]\nslow = '1h'\n",
    );
    let address = cluster.replicas[0].address.clone();
    let create_url =
        || run_ok(&cluster, "check old --url").trim().replace(&format!("http://{address}"), "");
    let (revoked, url) = (create_url(), create_url());
    let get = |path: &str| http::get(&address, path).expect("request failed").status;
    assert_eq!([get(&revoked), get(&url.replace("/old/", "/other/"))], [404, 404]);
    assert_eq!(["/", "/256", "/stop"].map(|suffix| get(&format!("{url}{suffix}"))), [400; 3]);
    assert_eq!(get(&url.replace("/ping/", "/pong/")), 401);

    assert_eq!(get(&format!("{url}/start")), 200);
    wait_for_attention(&cluster, 0, &["slow old"]);
    let output = format!("{}disk full", "\u{20ac}".repeat(500_000));
    assert_eq!(
        http::post(&address, &format!("{url}/7"), &output).expect("request failed").status,
        200
    );
    wait_for_attention(&cluster, 0, &["failing old"]);
    let failure = |code: &str| {
        let notification =
            notifications(&cluster, 0).into_iter().find(|item| item["exit_code"] == code);
        notification.expect("no notification")["output"].as_str().expect("not a string").to_owned()
    };
    assert!(failure("7").ends_with("\u{20ac}disk full"));
    assert_eq!(get(&url), 200);
    let is_warned = !wait_for_attention(&cluster, 0, &[]).is_empty();
    assert_eq!(run(&cluster, &["status"]).code, Some(is_warned.into()));

    let secret = url.rsplit('/').next().expect("no secret");
    let [audit, metrics] = ["/api/v0/audit?limit=0", "/metrics"]
        .map(|path| cluster.get(0, path).expect("request failed").body);
    let log = cluster.log(0);
    assert!(audit.contains("check:old") && log.contains("/pong/old/"), "{audit}\n{log}");
    assert!([audit, metrics, log].iter().all(|text| !text.contains(secret)));

    let wrapper = ["check", "other", "--", "/bin/sh", "-c", "printf out; printf err >&2; exit 42"];
    let ran = run(&cluster, &wrapper);
    assert_eq!((ran.code, &*ran.out, &*ran.err), (Some(42), "out", "err"));
    assert!(["outerr", "errout"].contains(&&*failure("42")));
    assert_eq!(run(&cluster, &["check", "other", "--", "/no/such/program"]).code, Some(127));
    assert!(run_ok(&cluster, "check").contains("2x since"));
    assert_eq!(run_ok(&cluster, "check other"), "");
    wait_for_attention(&cluster, 0, &[]);
    assert_eq!(run(&cluster, &["check", "unheard-of"]).code, Some(7));

    assert!(run_ok(&cluster, "notifier test pager").contains("was sent"));
    run_ok(&cluster, "queue pause noop");
    let muted = run(&cluster, &["notifier", "test", "pager"]);
    assert!(muted.code == Some(1) && muted.err.contains("is paused"), "{muted:?}");

    cluster.kill(0);
    let ran = stint(&[&["--address", &address, "--timeout", "100ms"], &wrapper[..]].concat());
    assert_eq!((ran.code, &*ran.out), (Some(42), "out"));
    assert!(ran.err.contains("the end of \"other\" was not reported"), "{ran:?}");
}
