//! `[cluster.backup]`: its files, alerts and rights, and a restore from one of its backups.

use std::fs;

use super::contexts::{LAPTOP, assert_fails, run};
use super::restore::{wait_for_status, worker_id};
use super::site::Site;
use crate::support::program::{CommandOutput, stint, under_test};
use crate::support::{text, wait_for};

/// The host of the remote worker.
const WORKER: usize = 3;

/// A schedule that does not fire during a test.
const RARELY: &str = "@every 1000h";

fn table(site: &Site, schedule: &str, keys: &str) -> String {
    format!(
        "[cluster.backup]\nschedule = '{schedule}'\ndirectory = '{}'\n{keys}\n",
        site.path(0, "backups")
    )
}

fn back_up(site: &Site) -> CommandOutput {
    site.admin(&["job", "submit", "cluster.backup", "--follow"])
}

fn files(site: &Site) -> Vec<String> {
    let entries = fs::read_dir(site.path(0, "backups")).expect("no directory");
    let mut names: Vec<_> =
        entries.map(|it| it.expect("I/O error").file_name().display().to_string()).collect();
    names.sort();
    names
}

#[test]
fn one_backup_with_its_key_replaces_all_hosts() {
    let mut site = Site::on_loopback();
    let invitations = site.start_cluster(3, &[]);
    site.join_worker(WORKER, &invitations.worker);
    let finished = site.run_job();
    let (address, token) = (format!("{}:7400", site.ip(0)), site.path(0, "admin.token"));
    let laptop = |site: &Site, args: &[&str]| run(site, LAPTOP, &[], args).succeeds().out;
    laptop(
        &site,
        &["login", &address, "--ca", &site.path(0, "data/ca.pem"), "--token-file", &token],
    );
    let [value, old_key, key, backup] =
        ["value", "old.key", "key", "backup"].map(|name| site.path(LAPTOP, name));
    fs::write(&value, "made-up").unwrap();
    laptop(&site, &["secret", "set", "db", "--file", &value]);
    for file in [&old_key, &key] {
        fs::write(file, laptop(&site, &["secret", "rotate-key"])).unwrap();
    }
    site.apply("[actions.check]\nwhere = 'remote'\nshell = 'test $DB = made-up'\nenvironment.DB = '{secret:db}'");
    laptop(&site, &["queue", "pause", "check"]);
    let waiting = laptop(&site, &["job", "submit", "check"]);
    let copy = format!(
        "copy = 'test $DB = made-up; ln -f \"$STINT_BACKUP\" {backup}'\nenvironment.DB = '{{secret:db}}'"
    );
    site.apply(&table(&site, "@every 2s", &copy));
    let bytes = wait_for("a scheduled backup", || fs::read(&backup));
    assert!(!String::from_utf8_lossy(&bytes).contains("PRIVATE KEY"));

    (0..=WORKER).for_each(|host| site.kill(host));
    for host in 0..WORKER {
        // A job's process may still be writing there, so a removal could fail.
        fs::rename(site.path(host, ""), site.path(LAPTOP, &format!("lost-{host}"))).unwrap();
    }
    let restore = ["cluster", "create", "--from-backup", &backup, "--recovery-key-file"];
    assert_fails(&site.set_up(0, &[&restore[..], &[&old_key]].concat()), "needs the one with id");
    let printed = site.set_up(0, &[&restore[..], &[&key]].concat()).succeeds().out;
    assert!(
        printed.contains("\n  stint worker readmit\n") && printed.contains("keep working"),
        "{printed}"
    );
    site.serve(0);
    site.serve(WORKER);
    laptop(&site, &["--timeout=2m", "maintenance", "end", "restore"]);

    assert_eq!(laptop(&site, &["--timeout=2m", "job", "logs", &finished]), "hello\n");
    laptop(&site, &["worker", "readmit"]);
    laptop(&site, &["queue", "resume", "check"]);
    let job = laptop(&site, &["--timeout=2m", "job", "wait", waiting.trim(), "--output=json"]);
    assert!(job.contains(&worker_id(&site, WORKER)), "{job}");
    wait_for("a scheduled backup of the new cluster", || {
        let summary = laptop(&site, &["backup", "--check", &backup, "--recovery-key-file", &key]);
        assert!(summary.contains("authority, under"), "{summary}");
        if summary.contains(&site.replica_id(0)) { Ok(()) } else { Err(summary) }
    });
}

#[cfg(all_tests)]
#[test]
fn a_backup_tied_to_a_host_resumes_after_a_restore() {
    let mut site = Site::on_loopback();
    let label = "--set=worker.labels.host=vault";
    site.start_cluster(1, &[label]);
    site.apply(&table(&site, RARELY, "where = 'host == vault'"));
    back_up(&site).succeeds();
    site.kill(0);

    let backup = site.path(0, &format!("backups/{}", files(&site).pop().unwrap()));
    site.set_up(1, &["cluster", "create", "--from-backup", &backup, label]).succeeds();
    site.serve(1);
    wait_for("a backup of the new cluster", || {
        let count = files(&site).iter().filter(|name| name.starts_with("stint-")).count();
        if count > 1 { Ok(()) } else { Err(count) }
    });
}

#[cfg(all_tests)]
#[test]
fn following_a_waiting_backup_prints_the_reason() {
    let mut site = Site::on_loopback();
    site.start_cluster(1, &[]);
    site.apply(&table(&site, RARELY, ""));
    back_up(&site).succeeds();
    site.admin(&["queue", "pause", "cluster.backup"]).succeeds();

    let follow = ["--timeout=10s", "job", "submit", "cluster.backup", "--follow"];
    let followed = run(&site, 0, &[], &follow);
    assert_eq!(followed.err.matches("\"cluster.backup\" is paused").count(), 1, "{followed:?}");
}

#[cfg(all_tests)]
#[test]
fn incomplete_options_are_usage_errors() {
    for options in [
        &[][..],
        &["--check"],
        &["--keep=2"],
        &["--keep=2", "file"],
        &["--keep=2", "--check"],
        &["--copy=true", "--recovery-key-file=key"],
        &["--directory=dir", "--check"],
    ] {
        stint(&[&["backup"], options].concat()).assert_code(2);
    }
}

#[cfg(all_tests)]
#[test]
fn only_the_clusters_oldest_backups_are_removed() {
    let mut site = Site::on_loopback();
    site.start_cluster(1, &[]);
    site.apply(&table(&site, RARELY, "keep = 2"));
    back_up(&site).succeeds();
    let first = files(&site).pop().unwrap();
    // The oldest backup has the latest time, as after a wrong clock.
    let path = |name: &str| site.path(0, &format!("backups/{name}"));
    fs::rename(path(&first), path(&first.replacen("-2", "-9", 1))).unwrap();
    let foreign = ["stint-1999-01-01.backup", "stint-19990101T000000Z-0123456789ab-1.backup"];
    for name in foreign.into_iter().chain([".stint.partial"]) {
        fs::write(path(name), "").unwrap();
    }

    back_up(&site).succeeds();
    back_up(&site).succeeds();
    let names = files(&site);
    assert_eq!(names[..3], [".stint.lock", foreign[0], foreign[1]]);
    assert!(
        names.len() == 5 && names[3..].iter().all(|name| name.starts_with("stint-2")),
        "{names:?}"
    );
}

#[cfg(all_tests)]
#[test]
fn each_backup_problem_is_a_cluster_alert() {
    let mut site = Site::on_loopback();
    site.start_cluster(1, &[]);
    let alerts = "[notifiers.ops]\naction = 'noop'\n[cluster]\nnotify = 'ops'\ngrace = '1s'\n";
    let apply = |schedule, keys| site.apply(&format!("{alerts}{}", table(&site, schedule, keys)));
    let expect = |event: &str, title: &str| {
        wait_for(title, || {
            let list = site.admin_json(&["job", "list", "--action=noop"]).unwrap();
            let mut sent =
                list["jobs"].as_array().into_iter().flatten().map(|job| &job["parameters"]);
            let is_sent = sent.any(|it| it["event"] == event && it.to_string().contains(title));
            if is_sent { Ok(()) } else { Err(list.to_string()) }
        });
        assert_eq!(site.admin(&["status"]).out.contains(title), event == "failure", "{title}");
    };

    apply(RARELY, "copy = 'false; true'");
    back_up(&site).assert_code(1);
    expect("failure", "the last backup failed");

    apply(RARELY, "");
    site.admin(&["cron", "run", "cluster.backup"]).succeeds();
    expect("recovery", "the last backup failed");

    assert!(!site.admin(&["status"]).out.contains("overdue"));
    apply("@every 1s", "where = 'nowhere'");
    expect("failure", "a backup is overdue");
    site.admin(&["cron", "delete", "cluster.backup"]).succeeds();
    assert!(site.admin(&["status"]).out.contains("deleted"));
}

#[cfg(all_tests)]
#[test]
fn only_the_declared_backup_may_download() {
    let mut site = Site::on_loopback();
    let invitations = site.start_cluster(1, &["--set", "worker.enabled=false"]);
    let labels = "worker.labels={ 'stint.replica' = '', vault = '' }";
    site.set_up(WORKER, &["worker", "join", &invitations.worker, "--set", labels]).succeeds();
    site.serve(WORKER);
    wait_for_status(&site, &worker_id(&site, WORKER), "running");
    let assert_refused = |action: &str| {
        let job = site.admin_json(&["job", "submit", action, "--wait"]).unwrap();
        let logs = site.admin(&["job", "logs", text(&job["id"])]);
        assert!(format!("{logs:?}").contains("a run token can only"), "{logs:?}");
    };

    let script = format!("{} backup {}", under_test().display(), site.path(0, "file"));
    for action in ["other", "cluster.backup"] {
        site.apply(&format!(
            "[actions.'{action}']\nwhere = 'vault'\nchildren = true\nshell = '{script}'"
        ));
        assert_refused(action);
    }
    site.apply(&table(&site, RARELY, ""));
    assert_refused("cluster.backup");
    site.apply(&table(&site, RARELY, "where = 'vault'\ncopy = 'test -z \"$STINT_TOKEN\"'"));
    back_up(&site).succeeds();

    site.apply("[teams.data]\nworkers = 'vault'");
    let file = site.path(0, "team.toml");
    fs::write(&file, format!("set = 'data'\nteam = 'data'\n{}", table(&site, RARELY, ""))).unwrap();
    assert_fails(&site.admin(&["apply", "--take-over", &file]), "a set without `team`");
}
