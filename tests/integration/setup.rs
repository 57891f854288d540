//! Clusters that are set up with `cluster create`, `cluster join` and `worker join`, and manage their own
//! certificates.
//!
//! The tests cover interruptions, bad input, rotations, removals, new addresses, scheduled backups, restores
//! and `cluster.peers`.

mod addresses;
mod bad_input;
mod contexts;
mod endurance;
mod hosts;
mod local_login;
mod members;
pub(crate) mod peers;
mod restore;
mod scheduled_backup;
pub(crate) mod site;
mod standbys;
mod takeover;
mod worker_secret;

use std::fs;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier as _;
use rustls::pki_types::UnixTime;
use rustls::{CertificateError, Error, RootCertStore};
use serde_json::Value;

use crate::support::{tls, wait_for};
use site::Site;

#[test]
fn work_continues_through_a_rotation() {
    let mut site = Site::on_loopback();
    let invitations = site.start_cluster(2, &[]);
    site.join_worker(2, &invitations.worker);
    let old_ca = site.read(0, "data/ca.pem");
    site.admin(&["cluster", "rotate-authority", "--wait"]).succeeds();

    let new_ca = site.admin(&["cluster", "authority"]).succeeds().out;
    assert!(!new_ca.contains(&old_ca), "the old authority is still trusted");
    wait_for("the other replica to finish", || same(site.read(1, "data/ca.pem"), &new_ca));
    // The administrator, this worker and the next one all have only the old authority.
    site.restart(2);
    site.join_worker(3, &invitations.worker);
    site.run_job();
    for worker in [2, 3] {
        wait_for("the worker to follow", || {
            same(site.read(worker, "data/cluster-ca.pem"), &new_ca)
        });
    }
    let audit = site.admin(&["audit"]).succeeds().out;
    assert!(audit.contains("RotateAuthority"), "{audit}");
}

#[cfg(all_tests)]
#[test]
fn each_step_of_a_setup_is_audited_and_logged_once() {
    let mut site = Site::on_loopback();
    let invitations = site.start_cluster(1, &[]);
    site.join_worker(1, &invitations.worker);
    site.run_job();
    site.admin(&["backup", &site.path(0, "backup")]).succeeds();
    restore::restore_in_place(&mut site, &[]);
    site.wait_until_ready(0);

    let audit = site.admin_json(&["audit", "--limit", "100"]).unwrap();
    let (records, log) = (audit["records"].as_array().unwrap(), site.read(0, "log"));
    for operation in
        ["Close", "InviteReplica", "InviteWorker", "JoinWorker", "Refound", "ResetAdmin"]
    {
        let record = records.iter().find(|it| it["operation"] == operation).expect(operation);
        let start = format!("audit record index={} ", record["index"]);
        let lines: Vec<_> = log.lines().filter(|line| line.contains(&start)).collect();
        let at = format!("at=\"{}", record["at"].as_str().unwrap().split_at(19).0);
        assert!(matches!(lines[..], [line] if line.contains(&at)), "{record}\n{log}");
        assert_eq!(lines[0].contains("Administrative"), operation != "JoinWorker", "{record}");
    }
    assert!(!Path::new(&site.path(0, "data/audit_unlogged")).exists());
}

#[cfg(all_tests)]
#[test]
fn a_connected_worker_follows_many_quick_rotations() {
    let mut site = Site::on_loopback();
    let invitations = site.start_cluster(1, &[]);
    site.join_worker(1, &invitations.worker);
    site.run_job();
    // One more than an old authority survives.
    for _ in 0..5 {
        site.admin(&["cluster", "rotate-authority", "--wait"]).succeeds();
        fs::write(site.path(0, "first-ca.pem"), site.read(0, "data/ca.pem")).unwrap();
    }

    let new_ca = site.admin(&["cluster", "authority"]).succeeds().out;
    wait_for("the worker to follow", || same(site.read(1, "data/cluster-ca.pem"), &new_ca));
    site.restart(0);
    site.run_job();
}

#[cfg(all_tests)]
#[test]
fn the_authoritys_keys_stay_in_their_file() {
    let mut site = Site::on_loopback();
    site.start_cluster(2, &["--set", "log.level=debug"]);
    site.admin(&["cluster", "rotate-authority", "--wait"]).succeeds();
    let backup = site.path(0, "backup");
    site.admin(&["backup", &backup]).succeeds();

    let keyring: Value = serde_json::from_str(&site.read(0, "data/authority.json")).unwrap();
    let answer = site.admin(&["cluster", "authority", "--output", "json"]).succeeds().out;
    let backup = String::from_utf8_lossy(&fs::read(backup).unwrap()).into_owned();
    for side in ["peers", "clients"] {
        let key = keyring["generations"][0][side]["key"].as_str().unwrap().lines().nth(2).unwrap();
        for text in [&backup, &answer, &site.read(0, "log"), &site.read(1, "log")] {
            assert!(!text.contains(key) && !text.contains("PRIVATE KEY"));
        }
    }
}

#[cfg(all_tests)]
#[test]
fn a_removed_replica_cannot_sign_its_way_back() {
    let mut site = Site::on_loopback();
    site.start_cluster(3, &[]);
    let peer_authorities = |site: &Site, host| {
        let keyring: Value = serde_json::from_str(&site.read(host, "data/authority.json")).unwrap();
        let generations = keyring["generations"].as_array().unwrap();
        generations.iter().map(|one| one["peers"].clone()).collect::<Vec<_>>()
    };
    let (before, ca) = (peer_authorities(&site, 2), site.read(0, "data/ca.pem"));
    site.admin(&["cluster", "remove", &site.replica_id(2)]).succeeds();

    for host in [0, 1] {
        let is_replaced = || !peer_authorities(&site, host).contains(&before[0]);
        wait_for("the old authority to be dropped", || is_replaced().then_some(()).ok_or(host));
    }
    assert!(peer_authorities(&site, 2) == before, "the removed replica received the new keys");
    assert_eq!(site.read(0, "data/ca.pem"), ca, "clients are not affected");
    site.run_job();
}

#[cfg(all_tests)]
#[test]
fn interrupted_commands_can_be_repeated() {
    let mut site = Site::on_loopback();
    let interrupt = |site: &Site, host, args: &[&str], after: &str| {
        let mut command = site.setup_command(host, args);
        let mut child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        let began = std::time::Instant::now();
        // Pauses between polls would miss the moment.
        while !fs::exists(site.path(host, after)).unwrap() {
            assert!(began.elapsed() < crate::support::TIMEOUT, "{after} never appeared");
            std::thread::sleep(Duration::from_micros(200));
        }
        child.kill().unwrap();
        child.wait().unwrap();
    };
    let interrupt_at_each_stage = |site: &Site, host, args: &[&str]| {
        // This blocks the last step, so that no attempt finishes before it is killed.
        let obstacle = site.path(host, "stint.new");
        fs::create_dir_all(&obstacle).unwrap();
        for after in ["stint.toml.setup", "data/LOCK", "data/authority.json"] {
            interrupt(site, host, args, after);
        }
        let failed = site.set_up(host, args);
        assert!(failed.err.contains("stint.toml: cannot be written"), "{failed:?}");
        fs::remove_dir(obstacle).unwrap();
    };
    interrupt_at_each_stage(&site, 0, &["cluster", "create"]);
    let printed_ca = site.read(0, "data/ca.pem");
    let invitations = site.create(&[]);
    assert_eq!(site.read(0, "data/ca.pem"), printed_ca, "printed invitations must stay valid");
    site.serve(0);
    let join = ["cluster", "join", &invitations.replicas[0]];
    interrupt_at_each_stage(&site, 1, &join);
    site.set_up(1, &join).succeeds();
    site.serve(1);
    site.wait_for_voters(2);
    site.set_up(1, &[&join[..], &["--if-needed"]].concat()).succeeds();
}

#[cfg(all_tests)]
#[test]
fn a_restored_cluster_keeps_its_clients() {
    let mut site = Site::on_loopback();
    site.start_cluster(1, &[]);
    let job = site.run_job();
    let (backup, authority) = (site.path(0, "backup"), site.path(0, "data/authority.json"));
    site.admin(&["backup", &backup]).succeeds();
    site.kill(0);

    site.set_up(1, &["cluster", "create", "--from-backup", &backup, "--authority", &authority])
        .succeeds();
    site.serve(1);
    // This uses the first cluster's token and authority.
    site.admin(&["job", "get", &job]).succeeds();
}

#[cfg(all_tests)]
#[test]
fn a_certificate_of_an_old_authority_spans_under_398_days() {
    const DAY: u64 = 86_400;
    let mut site = Site::on_loopback();
    site.create(&["--set", "tls.certificate_lifetime=366d"]);
    let now = UnixTime::now().as_secs();
    let mut keyring: Value = serde_json::from_str(&site.read(0, "data/authority.json")).unwrap();
    keyring["generations"][0]["clients"]["valid_from"] = (now - 3_650 * DAY).into();
    fs::write(site.path(0, "data/authority.json"), keyring.to_string()).unwrap();
    site.serve(0);
    site.wait_until_ready(0);

    let (address, ca) = (format!("{}:7400", site.ip(0)), site.path(0, "data/ca.pem"));
    let certificate = tls::server_certificate(&address, Path::new(&ca)).unwrap();
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(tls::certificates(Path::new(&ca)));
    let provider = stint_tls::crypto_provider();
    let verifier = WebPkiServerVerifier::builder_with_provider(roots.into(), provider).build();
    let (verifier, name) = (verifier.unwrap(), "stint".try_into().unwrap());
    let verify = |day: u64| {
        let at = UnixTime::since_unix_epoch(Duration::from_secs(day * DAY));
        verifier.verify_server_cert(&certificate, &[], &name, &[], at).unwrap_err()
    };
    let (
        Error::InvalidCertificate(CertificateError::NotValidYetContext { not_before, .. }),
        Error::InvalidCertificate(CertificateError::ExpiredContext { not_after, .. }),
    ) = (verify(0), verify(100_000))
    else {
        panic!("unexpected errors: {:?}", (verify(0), verify(100_000)));
    };
    let (start, end) = (not_before.as_secs(), not_after.as_secs());
    assert!(end - start < 398 * DAY, "{} days", (end - start) / DAY);
    assert!(start < now - 30 * DAY && end >= now + 366 * DAY, "{start} to {end} at {now}");
}

fn same(found: String, expected: &str) -> Result<(), String> {
    if found == expected { Ok(()) } else { Err(found) }
}
