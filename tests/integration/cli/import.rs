//! `stint import` on files and directories, and its output under `stint apply`.

use std::fs;
use std::path::Path;

use crate::support::program::stint;
use crate::support::{Cluster, Options};

fn write(dir: &Path, name: &str, text: &str) -> String {
    let file = dir.join(name);
    fs::create_dir_all(file.parent().expect("I/O error")).expect("I/O error");
    fs::write(&file, text).expect("I/O error");
    file.to_str().expect("invalid UTF-8").to_owned()
}

#[test]
fn a_crontab_is_tied_to_this_host_by_default() {
    let dir = tempfile::tempdir().expect("I/O error");
    let file = write(dir.path(), "old.cron", "0 3 * * * /opt/backup\n");
    let host = fs::read_to_string("/proc/sys/kernel/hostname").expect("I/O error");
    let here = stint(&["import", "crontab", &file]);
    assert!(here.out.contains(&format!("where = \"host == {}\"", host.trim())), "{here:?}");
    let anywhere = stint(&["import", "crontab", &file, "--anywhere"]);
    assert!(anywhere.out.contains("[actions.backup]"), "{anywhere:?}");
    assert!(!anywhere.out.contains("where ="), "{anywhere:?}");
    assert!(anywhere.err.contains("warning: backup: Runs as the worker's user"), "{anywhere:?}");
}

#[cfg(all_tests)]
#[test]
fn each_skipped_file_of_a_directory_is_named() {
    let dir = tempfile::tempdir().expect("I/O error");
    for name in ["report", "report~", "sync.cron"] {
        write(dir.path(), name, &format!("0 2 * * * root /opt/{name}\n"));
    }
    let import =
        ["import", "crontab", dir.path().to_str().expect("invalid UTF-8"), "--host", "no-such"];
    let debian = stint(&import);
    for output in
        ["warning: report~: not imported", "warning: sync.cron: not imported", "1 action "]
    {
        assert!(debian.err.contains(output), "{output}: {debian:?}");
    }
    let cronie = stint(&[&import[..], &["--cron", "cronie"]].concat());
    assert!(
        cronie.out.contains("/opt/sync.cron") && !cronie.out.contains("/opt/report~"),
        "{cronie:?}"
    );
}

#[cfg(all_tests)]
#[test]
fn drop_in_directories_are_read() {
    let dir = tempfile::tempdir().expect("I/O error");
    write(dir.path(), "a.timer", "[Timer]\nOnCalendar=daily\n");
    write(dir.path(), "a.service", "[Service]\nExecStart=/opt/old\n");
    write(dir.path(), "a.service.d/b.conf", "[Service]\nExecStart=\nExecStart=/opt/new\n");
    let imported = stint(&["import", "systemd", dir.path().to_str().expect("invalid UTF-8")]);
    assert!(imported.out.contains("command = [\"/opt/new\"]"), "{imported:?}");
}

#[cfg(all_tests)]
#[test]
fn the_imports_of_two_hosts_do_not_prune_each_other() {
    let cluster = Cluster::start(&Options::one_replica());
    let (dir, address) = (tempfile::tempdir().expect("I/O error"), cluster.addresses());
    let crontab = write(dir.path(), "old.cron", "0 3 1 1 * /no/such/backup.sh\n");
    for host in ["web", "db"] {
        let imported = stint(&["import", "crontab", &crontab, "--host", host]).out;
        let file = write(dir.path(), "jobs.toml", &imported);
        stint(&["--address", &address, "apply", "--prune", &file]).assert_code(0);
    }
    let all = stint(&["--address", &address, "export"]).out;
    assert!(all.contains("host == web") && all.contains("host == db"), "{all}");
}

#[cfg(all_tests)]
#[test]
fn a_piped_crontab_replaces_or_doubles_nothing_silently() {
    use crate::support::program::stint_with_stdin;

    let cluster = Cluster::start(&Options::one_replica());
    let address = cluster.addresses();
    let import = |crontab: &str, flags: &[&str]| {
        let command = [&["import", "crontab", "--host", "db1", "--system"], flags].concat();
        stint_with_stdin(&command, crontab).assert_code(0).out
    };
    let apply = |file: &str, flags: &[&str]| {
        stint_with_stdin(&[&["--address", address.as_str(), "apply", "-"], flags].concat(), file)
    };
    let export = || stint(&["--address", &address, "export"]).out;
    let shop = "0 1 1 1 * root /no/tidy\n0 2 1 1 * root /no/shop/backup\n";
    apply(&import(shop, &[]), &[]).assert_code(0);
    let before = export();

    let billing = shop.replace("shop", "billing");
    let renamed = "0 1 1 1 * root /no/other\n";
    for other in [billing.as_str(), &shop.replace("0 2", "0 3"), renamed] {
        let refused = apply(&import(other, &[]), &[]).assert_code(1);
        assert!(refused.err.contains("--name") && refused.err.contains("--prune"), "{refused:?}");
        assert_eq!(export(), before);
    }
    apply(&import(&billing, &[]), &["--keep"]).assert_code(1);

    let longer = import(&format!("{shop}0 4 1 1 * root /no/more\n"), &[]);
    apply(&longer, &[]).assert_code(0);
    apply(&longer.replace("/no/more", "/no/edited"), &[]).assert_code(0);
    let named = import(&billing, &["--name", "billing"]);
    let doubled = apply(&named, &[]).assert_code(1);
    assert!(doubled.err.contains("same command as db1-tidy"), "{doubled:?}");
    assert!(!doubled.err.contains("db1-backup"), "{doubled:?}");
    apply(&named, &["--keep"]).assert_code(0);
    apply(&named, &[]).assert_code(0);
    assert_eq!(export().matches("/backup").count(), 2);
    apply(&import(renamed, &[]), &["--prune"]).assert_code(0);
    let after = export();
    assert!(after.contains("/no/billing/backup") && !after.contains("/no/shop"), "{after}");
}

#[cfg(all_tests)]
#[test]
fn files_of_one_name_do_not_replace_each_other() {
    let cluster = Cluster::start(&Options::one_replica());
    let dir = tempfile::tempdir().expect("I/O error");
    let apply = |name: &str, text: &str, flags: &[&str]| {
        let import =
            ["import", "crontab", &write(dir.path(), name, text), "--host=db1", "--user=kim"];
        let file = write(dir.path(), "jobs.toml", &stint(&import).assert_code(0).out);
        cluster.stint(&[&["apply", file.as_str()], flags].concat())
    };
    apply("shop/jobs.cron", "0 1 1 1 * /no/shop/backup\n", &[]).assert_code(0);
    apply("shop/jobs.cron", "0 2 1 1 * /no/shop/backup\n", &[]).assert_code(0);

    let other = "0 2 1 1 * /no/billing/backup\n";
    let refused = apply("billing/jobs.cron", other, &[]).assert_code(1);

    assert!(refused.err.contains("--name"), "{refused:?}");
    assert!(cluster.stint_ok(&["export"]).out.contains("/no/shop/backup"));
    apply("billing/jobs.cron", other, &["--prune"]).assert_code(0);
}

#[cfg(all_tests)]
#[test]
fn an_edited_crontab_is_not_doubled_under_another_name() {
    use crate::support::program::stint_with_stdin;

    let cluster = Cluster::start(&Options::one_replica());
    let apply = |crontab: &str, flags: &[&str]| {
        let import = [&["import", "crontab", "--host=db1", "--user=kim"], flags].concat();
        let file = stint_with_stdin(&import, crontab).assert_code(0).out;
        stint_with_stdin(&["--address", &cluster.addresses(), "apply", "-"], &file)
    };
    apply("0 1 1 1 * /no/backup\n", &["--name=shop"]).assert_code(0);

    let refused = apply("5 1 1 1 * /no/backup\n", &[]).assert_code(1);

    assert!(refused.err.contains("same command as db1-shop-backup"), "{refused:?}");
}
