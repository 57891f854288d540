//! Tests that imported crontab entries behave as they did under cron.

use super::*;

fn crontab(text: &str) -> Applied {
    Applied::of(Tool::Crontab, text)
}

fn of_user(user: &str) -> Options {
    Options { form: Some(Form::User(Some(user.to_owned()))), ..Options::default() }
}

#[test]
fn hosts_and_users_get_their_own_sets_and_names() {
    let files = [("/tmp/old.cron", "0 3 * * * /usr/local/bin/backup.sh\n")];
    for (host, user, set, name) in [
        ("web1", "kim", "web1-crontab-kim", "web1-kim-backup"),
        ("web1", "lee", "web1-crontab-lee", "web1-lee-backup"),
        ("db.example.org", "kim", "db-example-org-crontab-kim", "db-example-org-kim-backup"),
    ] {
        let options = Options { host: Some(host.to_owned()), ..of_user(user) };
        let applied = Applied::of_files(Tool::Crontab, &files, options);
        assert_eq!((applied.file.set.as_str(), applied.names()), (set, vec![name]));
        assert_eq!(applied.file.exclusive, Some(true));
        assert!(applied.action().definition().contains(&format!("where = \"host == {host}\"")));
    }
}

#[test]
fn an_entry_expires_unless_it_waits_for_a_lock() {
    for (command, expires) in
        [("/bin/a", true), ("flock -n /l /bin/a", true), ("flock /l /bin/a", false)]
    {
        let applied = crontab(&format!("@daily {command}"));
        assert_eq!(applied.file.schedules[0].policy.expires.is_some(), expires, "{command}");
    }
}

#[test]
fn long_host_names_stay_distinct() {
    let [one, other] = ["1", "2"].map(|end| {
        let options = Options { host: Some("a".repeat(63) + end), ..Options::default() };
        Applied::of_files(Tool::Crontab, &[("/a", "@daily flock /l /bin/a")], options)
    });
    assert_ne!(one.file.set, other.file.set);
    assert_ne!(one.names(), other.names());
    assert_ne!(one.file.rules, other.file.rules);
}

#[test]
fn a_command_always_starts_in_the_home_directory() {
    assert_eq!(crontab("@daily /bin/true; pwd").run("/usr"), "/usr\n");
    assert_eq!(crontab("HOME=/etc\n@daily pwd").run("/usr"), "/etc\n");
    assert_eq!(crontab("@daily true; pwd").run("/no/such/home"), "", "it never runs in /");
}

#[test]
fn a_command_gets_crons_defaults() {
    let applied = crontab("MAILTO=\"\"\n@daily /bin/a &");
    let action = applied.action();
    let variables = [("MAILTO", ""), ("PATH", "/usr/bin:/bin"), ("SHELL", "/bin/sh")];
    assert_eq!(
        action.environment,
        variables.map(|(name, value)| (name.into(), value.into())).into()
    );
    let confinement = &action.confinement;
    assert_eq!((confinement.umask, confinement.private_pids), (Some(0o022), Some(false)));
    assert!(action.leaves_background);
    applied.assert_warns("--user NAME");
}

#[test]
fn input_reaches_a_command_that_ends_in_a_comment() {
    assert_eq!(crontab("@daily cat; cat # both%$a%END%").run("/"), "$a\nEND\n");
}

#[test]
fn another_shell_reads_only_the_command() {
    assert_eq!(crontab("SHELL=/bin/echo\n@daily a 'b'").run("/"), "-c a 'b'\n");
}

#[test]
fn only_cronie_keeps_spaces_at_the_end_of_a_value() {
    for (cron, value) in [(Cron::Debian, " a"), (Cron::Cronie, " a ")] {
        let options = Options { cron: Some(cron), ..Options::default() };
        let applied = Applied::of_files(Tool::Crontab, &[("/a", "A=' a '\n@daily a")], options);
        assert_eq!(applied.action().environment["A"], value);
    }
}

#[test]
fn a_variable_never_becomes_a_secret() {
    let applied = crontab("Y=it's {secret:db}\n@daily /usr/bin/printenv Y");
    assert!(!applied.action().environment.contains_key("Y"));
    assert_eq!(applied.run("/"), "it's {secret:db}\n");
}

#[test]
fn a_lock_is_shared_across_files() {
    let files = [
        ("/etc/cron.d/store-backup", "*/5 * * * * root flock -n /run/s.lock /opt/backup\n"),
        ("/etc/cron.d/tidy", "0 * * * * root flock -n /run/s.lock /opt/prune\n"),
    ];
    let both = Applied::of_files(Tool::Crontab, &files, Options::default());
    assert_eq!(both.names(), ["web1-store-backup", "web1-tidy-prune"]);
    for text in ["uses = [\"web1-run-s-lock\"]", "flock -n /run/s.lock /opt/"] {
        assert_eq!(both.imported.text.matches(text).count(), 2, "{}", both.imported.text);
    }
    let alone = Applied::of_files(Tool::Crontab, &files[1..], Options::default());
    assert_eq!(alone.names(), ["web1-tidy-prune"], "a name does not depend on other files");
}

#[test]
fn the_user_comes_from_the_path_or_the_column_names() {
    for (path, text, user) in [
        ("/a", "# m h dom mon dow user command\n@daily shop $BASE/run\n", Some("shop")),
        ("/etc/cron.d/a", "@daily backup /opt/a\n", Some("backup")),
        ("/var/spool/cron/crontabs/kim", "@daily mytool /opt/a\n", Some("kim")),
        ("/a", "@daily shop $BASE/run\n", None),
    ] {
        let applied = Applied::of_files(Tool::Crontab, &[(path, text)], Options::default());
        assert_eq!(applied.action().confinement.user.as_deref(), user, "{text}");
        if user.is_none() {
            applied.assert_warns("--system");
        }
    }
}

#[test]
fn an_anacrontab_makes_up_for_missed_runs() {
    let text = "START_HOURS_RANGE=3-22\n1\t65\tnotes.daily\techo 100% \\\n  tidy\n@monthly 20 pack true\n3 0 sync true";
    let applied = imported(Tool::Crontab, text);
    assert_eq!(applied.warnings, []);
    let file =
        stint_declare::read(&[stint_declare::SourceFile::of_text("", &applied.text)]).unwrap();
    let schedules: Vec<_> = file.schedules.iter().map(|it| (&*it.action, &*it.schedule)).collect();
    assert_eq!(
        schedules,
        [("notes.daily", "5 4 * * *"), ("pack", "20 3 1 * *"), ("sync", "@every 72h")]
    );
    assert!(file.schedules.iter().all(|it| it.policy.missed == stint_core::Missed::One));
    assert!(applied.text.contains("echo 100%   tidy"), "{}", applied.text);
    assert!(import_error(Tool::Crontab, &format!("{text}\n0 5 * * * a")).contains("line 6"));
}

#[test]
fn an_input_is_tagged_with_its_origin() {
    let text = |text: &str| Some(text.to_owned());
    let on_db1 = Options { host: text("db1"), ..Options::default() };
    let named = Options { name: text("shop"), ..on_db1.clone() };
    let file = Options { input_name: text("shop"), ..on_db1.clone() };
    let (cron, anacron) = ("@daily /opt/backup", "1 5 backup /opt/backup");
    for (entry, options, set, name, tags) in [
        (cron, on_db1.clone(), "db1-crontab", "db1-backup", 1),
        (cron, of_user("kim"), "crontab-kim", "backup", 1),
        (
            cron,
            Options { host: text("db1"), ..of_user("kim") },
            "db1-crontab-kim",
            "db1-kim-backup",
            1,
        ),
        (cron, named.clone(), "db1-crontab-named-shop", "db1-shop-backup", 1),
        (cron, file.clone(), "db1-crontab-shop", "db1-backup", 0),
        (anacron, on_db1, "db1-crontab-anacron", "db1-backup", 1),
        (anacron, named, "db1-crontab-named-shop", "db1-shop-backup", 1),
        (anacron, file, "db1-crontab-anacron-shop", "db1-backup", 0),
    ] {
        let source = InputFile { text: entry.to_owned(), ..InputFile::default() };
        let applied = Applied::new(import(Tool::Crontab, &[source], &options).unwrap());
        let found = (applied.file.set.as_str(), applied.names(), applied.action().tags.len());
        assert_eq!(found, (set, vec![name], tags));
    }
}

#[test]
fn the_syntax_of_cronie_is_recognized() {
    let applied = crontab("0 3 * * ~ -n /bin/echo 'a\\\\b'");
    assert_eq!(applied.run("/"), "a\\\\b\n");
    assert!(applied.action().environment["PATH"].contains("sbin"));
    applied.assert_warns("always uses");
    applied.assert_warns("option -n");
}

#[test]
fn only_cronie_applies_cron_tz() {
    let files = [("/a", "CRON_TZ=Asia/Tokyo\n@daily /bin/a\n")];
    for (cron, zone) in [(None, Some("Asia/Tokyo")), (Some(Cron::Debian), None)] {
        let applied = Applied::of_files(Tool::Crontab, &files, Options { cron, ..of_user("a") });
        assert_eq!(applied.file.schedules[0].time_zone.as_deref(), zone);
        applied.assert_warns("Debian cron ignores");
    }
}

#[test]
fn an_entry_that_never_ran_is_paused() {
    let applied = crontab("0 22-6 * * * /bin/a");
    assert!(applied.is_paused());
    applied.assert_warns("never ran this entry");
}

#[test]
fn only_cronie_expands_the_user_in_an_address() {
    for (cron, address, is_expanded) in [
        (Cron::Cronie, "$USER@example.org", true),
        (Cron::Cronie, "${LOGNAME}@example.org", true),
        (Cron::Cronie, "$USER@$DOMAIN", false),
        (Cron::Debian, "$USER@example.org", false),
    ] {
        let text = format!("MAILTO={address}\n@daily /bin/a\n");
        let options = Options { cron: Some(cron), ..of_user("kim") };
        let applied = Applied::of_files(Tool::Crontab, &[("/a", &text)], options);
        assert_eq!(applied.imported.text.contains("kim@example.org"), is_expanded, "{address}");
        if !is_expanded {
            applied.assert_warns("does not expand");
        }
    }
}
