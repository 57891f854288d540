//! Tests that imported services behave as they did under systemd.

use super::*;

fn service(settings: &str) -> Applied {
    let text =
        format!("# a.timer\n[Timer]\nOnCalendar=daily\n# a.service\n[Service]\n{settings}\n");
    Applied::of(Tool::Systemd, &text)
}

#[test]
fn a_system_unit_runs_as_root_with_sbin_in_its_path() {
    let applied = service("ExecStart=ldconfig");
    assert_eq!(applied.action().confinement.user.as_deref(), Some("root"));
    assert!(applied.action().environment["PATH"].contains(":/usr/sbin:"));
    assert_eq!(applied.imported.warnings, []);
    let applied = service("DynamicUser=yes\nExecStart=/bin/a");
    assert_eq!(applied.action().confinement.user.as_deref(), Some("nobody"));
}

#[test]
fn only_a_persistent_timer_runs_late() {
    for is_persistent in [false, true] {
        let text = format!(
            "# a.timer\n[Timer]\nOnCalendar=daily\nPersistent={is_persistent}\n# a.service\n[Service]\nExecStart=/bin/a\n"
        );
        let applied = Applied::of(Tool::Systemd, &text);
        assert_eq!(applied.file.schedules[0].policy.expires.is_none(), is_persistent);
    }
}

#[test]
fn a_user_unit_runs_in_its_users_home() {
    let units = |dir: &str| {
        format!(
            "# {dir}/systemd/user/a.timer\n[Timer]\nOnCalendar=daily\n\
             # {dir}/systemd/user/a.service\n[Service]\nExecStart=/bin/sh -c 'pwd; echo %h/a'\n"
        )
    };
    let applied = Applied::of(Tool::Systemd, &units("/home/kim/.config"));
    assert_eq!(applied.action().confinement.user.as_deref(), Some("kim"));
    assert_eq!(applied.action().working_dir.as_deref(), Some("/home/kim".as_ref()));
    assert_eq!(applied.words()[2], "pwd; echo /home/kim/a");

    let packaged = units("/usr/lib");
    assert!(Applied::of(Tool::Systemd, &packaged).is_paused(), "its user is not known");
    let options = Options { unit_user: Some("kim".to_owned()), ..Options::default() };
    let applied = Applied::of_files(Tool::Systemd, &[("/units", &packaged)], options);
    assert_eq!((applied.names(), applied.is_paused()), (vec!["web1-kim-a"], false));
    assert_eq!(applied.run("/usr"), "/usr\n/usr/a\n");
}

#[test]
fn drop_ins_apply_in_the_order_of_their_names() {
    let files = [
        ("/s/db-dump@.service", "[Service]\nExecStart=/opt/dump --all\nNice=1"),
        ("/s/db-dump@.service.d/20.conf", "[Service]\nExecStart=\nExecStart=/opt/dump %i\nNice=3"),
        ("/s/db-.service.d/10.conf", "[Service]\nUser=nobody\n[Service]\nNice=2"),
        ("/s/service.d/20.conf", "[Service]\nUser=hidden"),
        ("/s/db-dump@shop.timer", "[Timer]\nOnCalendar=daily"),
        ("/s/db-dump@shop.timer.d/a.conf", "[Timer]\nOnCalendar=\nOnCalendar=Mon 06:00"),
        ("/s/other.timer.d/a.conf", "[Timer]\nOnCalendar=hourly"),
    ];
    let applied = Applied::of_files(Tool::Systemd, &files, Options::default());
    assert_eq!(applied.words(), ["/opt/dump", "shop"]);
    assert_eq!(applied.schedules(), ["0 6 * * MON"]);
    let confinement = &applied.action().confinement;
    assert_eq!((confinement.user.as_deref(), confinement.nice), (Some("nobody"), Some(3)));
    applied.assert_warns("other.timer.d");
}

#[test]
fn an_empty_trigger_resets_all_triggers() {
    let text = "# /lib/a.timer\n[Timer]\nOnBootSec=5min\nOnUnitActiveSec=15min\n\
                # /etc/a.timer.d/b.conf\n[Timer]\nOnCalendar=\nOnCalendar=Sun 04:00\nRandomizedDelaySec=0.5h\n\
                # /lib/a.service\n[Service]\nType=oneshot\nTimeoutStartSec=1.5h\nExecStart=/bin/a\n";
    let applied = Applied::of(Tool::Systemd, text);
    assert_eq!(applied.schedules(), ["0 4 * * SUN"]);
    for key in ["deadline = \"1h30m\"", "jitter = \"30m\""] {
        assert!(applied.imported.text.contains(key), "{}", applied.imported.text);
    }
}

#[test]
fn a_timer_without_a_schedule_gets_a_warning() {
    let text = "[Timer]\nOnCalendar=daily\nOnBootSec=\n[Service]\nExecStart=/bin/a\n";
    Applied::of(Tool::Systemd, text).assert_warns("has no schedule");
}

#[test]
fn arguments_are_expanded_as_in_systemd() {
    let variables = "Environment=A=old \"B=x 'y z'\" F=%%Y\nEnvironment=A=* S={secret:a}";
    for (arguments, printed) in [
        (r"'.*\.tmp' 'a\x2db' %%h %N", r"[.*\.tmp][a-b][%h][a]"),
        ("$A ${B} $B ${F}", "[*][x 'y z'][x][y z][%Y]"),
        ("$$A a$A ${A:-b} ${UNSET} $UNSET ${S}", "[$A][a$A][${A:-b}][][{secret:a}]"),
        (r"a \; ; -/bin/false ; printenv S", "[a][;]{secret:a}\n"),
        ("a ; /bin/false ; printenv S", "[a]"),
    ] {
        let applied = service(&format!("{variables}\nExecStart=/usr/bin/printf [%%s] {arguments}"));
        assert_eq!(applied.run("/"), printed, "{}", applied.imported.text);
    }
}

#[test]
fn a_condition_can_skip_the_command() {
    for (condition, printed) in [("true", "a\n"), ("false", "")] {
        let applied = service(&format!("ExecStart=echo a\nExecCondition=/bin/{condition}"));
        assert_eq!(applied.run("/"), printed);
    }
}

#[test]
fn an_environment_file_is_left_to_the_worker() {
    let applied = service(
        "Environment=ID=none\nEnvironmentFile=-/etc/a\nEnvironmentFile=/etc/b\nExecStart=/bin/a ${ID}",
    );
    assert_eq!(applied.action().environment_files, ["-/etc/a", "/etc/b"]);
    assert!(applied.words()[2].contains("\"${ID}\""), "a file can replace the value");
    assert_eq!(applied.imported.warnings, []);
}

#[test]
fn a_variable_from_a_file_is_split_as_by_systemd() {
    let applied = service("EnvironmentFile=/etc/a\nExecStart=/usr/bin/printf [%%s] 'a b' $V ${V}");
    for (value, words) in [
        ("", ""),
        ("--skip '*.key'\t--label \"Night's copy\"", "[--skip][*.key][--label][Night's copy]"),
        ("a\\ b'' '' é\\'\n$(id);`id` >x", "[a b][][é'][$(id);`id`][>x]"),
        ("'open \\\" end", "[open \" end]"),
    ] {
        let words_of_job = applied.words();
        let mut shell = std::process::Command::new(&words_of_job[0]);
        let printed = shell.args(&words_of_job[1..]).env("V", value).output().unwrap().stdout;
        assert_eq!(String::from_utf8(printed).unwrap(), format!("[a b]{words}[{value}]"));
    }
}

#[test]
fn only_a_setting_that_changes_the_job_pauses_it() {
    for (setting, matters) in [
        ("Wants=prune.service", true),
        ("OnSuccess=upload.service", true),
        ("RequiresMountsFor=/mnt/vault", true),
        ("ConditionPathExists=/etc/a\nConditionPathExists=", false),
        ("Wants=network-online.target a.timer\nAfter=db.service", false),
    ] {
        let applied = service(&format!("ExecStart=/bin/a\n[Unit]\n{setting}"));
        assert_eq!(
            (applied.is_paused(), applied.imported.paused == ["a"]),
            (matters, matters),
            "{setting}"
        );
        assert!(applied.imported.text.contains("max_running = 1"), "{}", applied.imported.text);
    }
}

#[test]
fn a_job_with_an_unknown_path_is_paused() {
    for settings in [
        "ExecStart=/bin/rm -r /var/log/%m/",
        "RuntimeDirectory=a\nExecStart=/bin/rm -r ${RUNTIME_DIRECTORY}/",
        "RootDirectory=/srv/jail\nExecStart=/bin/rm -r /tmp",
    ] {
        let applied = service(settings);
        assert!(applied.is_paused(), "{settings}");
        applied.assert_warns("paused");
    }
}
