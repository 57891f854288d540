//! Replicas that keep their disks and get new addresses.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use super::site::{Site, finish};
use crate::support::program::CommandOutput;
use crate::support::wait_for;

const WORKER: usize = 3;
const CONTEXTS: &str = "user/stint/contexts.toml";

#[test]
fn workers_and_contexts_follow_a_rolling_change() {
    let mut site = Site::on_loopback();
    let invitations = site.start_cluster(3, &[]);
    site.join_worker(WORKER, &invitations.worker);
    // The context starts with only the founder's address.
    for host in [2, 1, 0] {
        site.kill(host);
        let old = format!("{}:7400", site.ip(host));
        site.move_by_editing(host);
        let checked = with_config(&site, host, &["config", "check"]).succeeds();
        assert!(checked.err.contains("announces them when it starts"), "{checked:?}");
        site.serve(host);
        let new = format!("{}:7400", site.ip(host));
        let has_followed =
            |text: String| (text.contains(&new) && !text.contains(&old)).then_some(()).ok_or(text);
        wait_for("the worker to follow", || has_followed(site.read(WORKER, "data/identity.json")));
        wait_for("the context to follow", || {
            stint(&site, 0, &["queue", "list"]).succeeds();
            has_followed(site.read(0, CONTEXTS))
        });
        site.wait_until_ready(host);
    }
    site.run_job();
}

#[cfg(all_tests)]
#[test]
fn readdress_recovers_when_all_addresses_change() {
    let mut site = Site::on_loopback();
    let invitations = site.start_cluster(3, &[]);
    site.join_worker(WORKER, &invitations.worker);
    let job = site.run_job();
    wait_until_recorded(&site, 3);
    assert_fails(&site.readdress(0, &[0]), "stop it first");
    assert_fails(&site.readdress(WORKER, &[0]), "must be stopped");
    (0..=WORKER).for_each(|host| site.kill(host));
    let old = format!("{}:7500", site.ip(2));
    site.move_by_editing(0);
    site.swap_ips(1, 2);
    site.give_new_ip(2);
    assert_fails(&with_config(&site, 0, &["config", "check"]), "stint cluster readdress --config");
    site.serve(0);
    wait_for_issue(&site, &format!("cannot connect to its peer port {old}"));
    site.kill(0);

    for host in 0..=WORKER {
        site.readdress(host, &[0, 1, 2]).succeeds();
    }
    with_config(&site, 0, &["config", "check"]).succeeds();
    (0..=WORKER).for_each(|host| site.serve(host));
    wait_until_recorded(&site, 3);
    stint(&site, 0, &["job", "get", &job]).succeeds();
    site.run_job();
}

#[cfg(all_tests)]
#[test]
fn a_repair_records_the_configured_address() {
    let mut site = Site::on_loopback();
    let invitations = site.start_cluster(2, &[]);
    site.join_worker(WORKER, &invitations.worker);
    site.run_job();
    for host in [0, 1, WORKER] {
        site.kill(host);
    }
    site.move_by_editing(1);
    let look = || with_config(&site, 1, &["repair", "--look"]).succeeds().out;
    let last = look().split("last entry is ").nth(1).unwrap().split(' ').next().unwrap().to_owned();
    with_config(&site, 1, &["repair", "--confirm", &last]).succeeds();
    assert!(look().contains(&format!("at {}:7500", site.ip(1))), "{}", look());
    site.serve(1);
    site.readdress(WORKER, &[1]).succeeds();
    site.serve(WORKER);
    let job = site.run_job();

    let contexts: toml::Table = site.read(0, CONTEXTS).parse().unwrap();
    let readdress = |to: &str| {
        stint(&site, 0, &["context", "readdress", contexts["current"].as_str().unwrap(), to])
    };
    assert_fails(&readdress(&site.ip(1)), "expected a host and a port");
    assert_fails(&stint(&site, 0, &["--timeout=1s", "job", "list"]), "stint context readdress");
    let address = format!("{}:7400", site.ip(1));
    let moved = readdress(&address).succeeds();
    assert!(moved.err.contains(&format!("now uses {address}")), "{moved:?}");
    stint(&site, 0, &["job", "get", &job]).succeeds();
}

#[cfg(all_tests)]
#[test]
fn the_certificate_still_covers_the_previous_host() {
    let mut site = Site::on_loopback();
    site.start_cluster(1, &[]);
    wait_until_recorded(&site, 1);
    site.kill(0);
    let key = |host: &str| format!("advertise_client = \"{host}:");
    site.edit_config(0, &key(&site.ip(0)), &key(&site.ip(1)));
    site.serve(0);
    wait_for_saved(&site, 0, "/client", &format!("{}:7400", site.ip(1)));
    site.restart(0);
    site.wait_until_ready(0);
}

#[cfg(all_tests)]
#[test]
fn config_check_names_an_edit_that_has_no_effect() {
    let site = Site::on_loopback();
    site.create(&[]);
    let check = || with_config(&site, 0, &["config", "check"]).succeeds().err;
    assert!(!check().contains("no effect"), "{}", check());
    let key = |host: usize| format!("peer_address = \"{}:", site.ip(host));
    site.edit_config(0, &key(0), &key(1));
    let note = format!("{}:7500 in [[cluster.members]] has no effect", site.ip(1));
    assert!(check().contains(&note), "{}", check());
}

#[cfg(all_tests)]
#[test]
fn only_one_copy_of_a_moved_replica_runs() {
    const COPY: usize = 4;
    let mut site = Site::on_loopback();
    site.start_cluster(3, &[]);
    wait_until_recorded(&site, 3);
    site.kill(2);
    let mut copy = Command::new("cp");
    copy.args(["-a", &site.path(2, ""), &site.path(COPY, "")]);
    finish(copy).succeeds();
    site.edit_config(COPY, &site.path(2, "data"), &site.path(COPY, "data"));
    site.move_by_editing(2);
    site.serve(2);
    wait_until_recorded(&site, 3);

    site.serve(COPY);
    site.wait_for_exit(COPY);
    assert!(site.read(COPY, "log").contains("runs twice"), "{}", site.read(COPY, "log"));
    site.wait_until_ready(2);
}

#[cfg(all_tests)]
#[test]
fn a_blocked_peer_port_is_named() {
    let mut site = Site::on_loopback();
    site.start_cluster(3, &[]);
    site.kill(2);
    let key = |port: u16| format!("peer_address = \"{}:{port}", site.ip(2));
    site.edit_config(2, &key(7500), &key(7501));
    site.serve(2);
    let blocked = "its peer port is blocked: its client port accepts connections, but not";
    wait_for_issue(&site, &format!("{blocked} {}:7500", site.ip(2)));
    site.kill(2);
    wait_for_issue(&site, &format!("cannot connect to its peer port {}:7500", site.ip(2)));
}

#[cfg(all_tests)]
#[test]
fn readdress_changes_only_valid_addresses() {
    let site = Site::on_loopback();
    site.create(&[]);
    let (id, file) = (site.replica_id(0), site.path(0, "stint.toml"));
    site.edit_config(0, "[replica]", "[replica]   # a comment");
    fs::set_permissions(&file, fs::Permissions::from_mode(0o640)).unwrap();
    let before = site.read(0, "stint.toml");
    let readdress = |args: &str| {
        let args = format!("cluster readdress {}", args.replace("ID", &id));
        with_config(&site, 0, &args.split_whitespace().collect::<Vec<_>>())
    };
    for (args, error) in [
        ("new", "expected ID=HOST"),
        ("ID=new:7500", "without a port"),
        ("ID=10.0.0.256", "expected a name or IP address"),
        ("ID=0.0.0.0", "wildcard"),
        ("ID=one ID=two", "given twice"),
        ("00000000002a=new", "not among the members"),
        ("ID=new --set replica.advertise_peer=old:7500", "overrides the file"),
    ] {
        assert_fails(&readdress(args), error);
        assert_eq!(site.read(0, "stint.toml"), before, "{args}");
    }
    assert_eq!(readdress("").succeeds().out.trim(), format!("{id}={}", site.ip(0)));
    let moved = readdress("ID=::1").succeeds();
    assert!(moved.err.contains("If a majority"), "{moved:?}");
    assert_eq!(site.read(0, "stint.toml"), before.replace(&site.ip(0), "[::1]"));
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o640);
}

fn stint(site: &Site, host: usize, args: &[&str]) -> CommandOutput {
    let mut command = site.command(host);
    command
        .env_remove("STINT_ADDRESS")
        .env_remove("STINT_CA")
        .env_remove("STINT_CONTEXT")
        .args(args);
    finish(command)
}

fn with_config(site: &Site, host: usize, args: &[&str]) -> CommandOutput {
    stint(site, host, &[args, &["--config", &site.path(host, "stint.toml")]].concat())
}

#[track_caller]
fn assert_fails(run: &CommandOutput, text: &str) {
    assert!(run.code != Some(0) && run.err.contains(text), "{run:?}");
}

/// Waits until the logs of the first `replicas` hosts have each other's current addresses.
fn wait_until_recorded(site: &Site, replicas: usize) {
    for member in 0..replicas {
        let key = format!("/peers/{}", site.replica_id(member));
        for host in 0..replicas {
            wait_for_saved(site, host, &key, &format!("{}:7500", site.ip(member)));
        }
    }
}

fn wait_for_saved(site: &Site, host: usize, pointer: &str, address: &str) {
    wait_for(&format!("host {host} to record {address}"), || {
        let text = fs::read_to_string(site.path(host, "data/addresses.json")).unwrap_or_default();
        let saved: serde_json::Value = serde_json::from_str(&text).unwrap_or_default();
        saved.pointer(pointer).is_some_and(|found| found == address).then_some(()).ok_or(text)
    });
}

fn wait_for_issue(site: &Site, text: &str) {
    wait_for(text, || {
        let run = site.admin(&["cluster", "status"]);
        run.out.contains(text).then_some(()).ok_or(run)
    });
}
