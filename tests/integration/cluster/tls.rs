//! TLS clusters: which connections are accepted, how rejections are explained, and how certificates are
//! renewed.

use std::fs;
use std::io::{Read as _, Write as _};
use std::path::Path;
use std::time::Duration;

use stint_client::{Client, v0};

use crate::support::certificates::{Authority, peer_name};
use crate::support::program::stint;
use crate::support::{Cluster, Options, runtime, tls, wait_for};

fn options(replicas: usize) -> Options {
    Options { replicas, tls: true, ..Options::default() }
}

fn ca(cluster: &Cluster) -> &Path {
    cluster.ca().expect("TLS is off")
}

fn peer_address(cluster: &Cluster, i: usize) -> String {
    cluster.replicas[i].address.replace(":7400", ":7500")
}

fn wait_for_log(cluster: &Cluster, i: usize, texts: &[&str]) {
    for text in texts {
        cluster.wait_for_log(i, text);
    }
}

#[test]
fn tls_works_with_http_grpc_and_the_cli() {
    let cluster = Cluster::start(&options(3));
    let id = cluster.submit(0, r#"{"action":"noop"}"#);
    cluster.wait_for_status(1, &id, "done");

    let job = runtime().block_on(async {
        let addresses = cluster.replicas.iter().map(|item| format!("https://{}", item.address));
        let client = Client::builder().endpoints(addresses).ca_certificate(ca(&cluster)).build();
        let client = client.expect("client failed");
        let job = v0::SubmitJobRequest { action: "noop".into(), ..Default::default() };
        let job = client.submit_job(job).await.expect("no job");
        client.wait_job(&job.id, None).await.expect("wait failed")
    });
    assert_eq!(job.status, "done");

    let authority = ca(&cluster).to_str().expect("invalid path");
    let addresses = cluster.addresses();
    let list = stint(&["job", "list", "--address", &addresses, "--ca", authority]).assert_code(0);
    assert!(list.out.contains(&id), "{list:?}");
    stint(&["cluster", "status", "--address", &addresses, "--ca", authority]).assert_code(0);
}

/// The CLI must fail at once on errors that waiting cannot fix. The timeout is longer than any test may take.
#[cfg(all_tests)]
#[test]
fn cli_explains_tls_misconfiguration() {
    let cluster = Cluster::start(&options(1));
    let address = &cluster.replicas[0].address;
    let list = |address: &str, extra: &[&str]| {
        let base_args = ["job", "list", "--timeout", "10m", "--address", address];
        stint(&[&base_args[..], extra].concat())
    };
    let run = list(&format!("https://{address}"), &[]).assert_code(6);
    assert!(run.err.contains("--ca FILE"), "{run:?}");

    let run = list(address, &[]).assert_code(6);
    assert!(run.err.contains("https://"), "{run:?}");

    let unknown_ca = Authority::new(cluster.dir());
    let unknown_ca = unknown_ca.certificate.to_str().expect("invalid path");
    let run = list(address, &["--ca", unknown_ca]).assert_code(6);
    assert!(run.err.contains("not signed by"), "{run:?}");
    assert!(!run.err.contains("is the cluster running"), "{run:?}");

    let plain = Cluster::start(&Options::one_replica());
    let authority = ca(&cluster).to_str().expect("invalid path");
    let run = list(&plain.replicas[0].address, &["--ca", authority]).assert_code(6);
    assert!(run.err.contains("http://"), "{run:?}");
}

#[cfg(all_tests)]
#[test]
fn cli_accepts_the_self_signed_certificate_that_ca_names() {
    let mut cluster = Cluster::prepare(&options(1));
    let address = cluster.replicas[0].address.clone();
    let mut params = rcgen::CertificateParams::new([address.replace(":7400", "")]).unwrap();
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    let key = rcgen::KeyPair::generate().unwrap();
    let pem = cluster.dir().join("1-client.pem");
    fs::write(&pem, params.self_signed(&key).unwrap().pem()).unwrap();
    fs::write(pem.with_extension("key"), key.serialize_pem()).unwrap();
    cluster.spawn(0);
    let list =
        |ca: &Path| stint(&["job", "list", "--address", &address, "--ca", ca.to_str().unwrap()]);

    wait_for("the replica to answer", || {
        let run = list(&pem);
        if run.code == Some(0) { Ok(()) } else { Err(run) }
    });

    let run = list(ca(&cluster)).assert_code(6);
    assert!(run.err.contains("not signed by"), "{run:?}");
}

#[cfg(all_tests)]
#[test]
fn cli_accepts_ecdsa_with_sha_512() {
    let mut cluster = Cluster::prepare(&options(1));
    let address = cluster.replicas[0].address.clone();
    let params = rcgen::CertificateParams::new([address.replace(":7400", "")]).unwrap();
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P521_SHA512).unwrap();
    let pem = cluster.dir().join("1-client.pem");
    fs::write(&pem, params.self_signed(&key).unwrap().pem()).unwrap();
    fs::write(pem.with_extension("key"), key.serialize_pem()).unwrap();
    cluster.spawn(0);

    wait_for("the replica to answer", || {
        let run = stint(&["job", "list", "--address", &address, "--ca", pem.to_str().unwrap()]);
        if run.code == Some(0) { Ok(()) } else { Err(run) }
    });
}

/// Tries a bundle of an old CA and the signing CA, in the forms that `cat` and editors produce.
#[cfg(all_tests)]
#[test]
fn concatenated_ca_bundles_are_read_completely() {
    let cluster = Cluster::prepare(&options(1));
    let config = cluster.replicas[0].config.to_str().expect("invalid path");
    let text = fs::read_to_string(config).expect("I/O error");
    let is_ca = |line: &&str| line.starts_with("peer_ca = ");
    let ca_file =
        text.lines().find(is_ca).and_then(|line| line.split('"').nth(1)).expect("no peer_ca");
    let new = fs::read_to_string(cluster.dir().join(ca_file)).expect("I/O error");
    let old = fs::read_to_string(Authority::new(cluster.dir()).certificate).expect("no CA");
    let bundle = cluster.dir().join("bundle.pem");
    for contents in [
        format!("{old}{new}"),
        format!("{}{new}", old.trim_end()),
        format!("{old}\u{feff}{new}"),
        format!("\u{feff}{old}{new}").replace('\n', "\r\n"),
    ] {
        fs::write(&bundle, &contents).expect("I/O error");
        let set = format!("tls.peer_ca={}", bundle.display());
        let run = stint(&["config", "check", "--config", config, "--set", &set]);
        assert_eq!(run.code, Some(0), "{contents}{run:?}");
    }
    fs::write(&bundle, format!("{new}{}", old.trim_end().trim_end_matches("-----")))
        .expect("I/O error");
    let set = format!("tls.peer_ca={}", bundle.display());
    let run = stint(&["config", "check", "--config", config, "--set", &set]);
    assert!(run.code == Some(2) && run.err.contains("lacks its BEGIN or END"), "{run:?}");
}

#[cfg(all_tests)]
#[test]
fn certificates_reload_unless_they_are_invalid() {
    let cluster = Cluster::start(&options(1));
    let address = &cluster.replicas[0].address;
    let host = address.replace(":7400", "");
    let (pem, stem) = (cluster.dir().join("1-client.pem"), cluster.dir().join("1-client"));
    let presented = || tls::server_certificate(address, ca(&cluster));
    let first = presented().expect("no certificate");

    fs::write(&pem, "-----BEGIN CERTIFICATE-----\nbroken").expect("I/O error");
    cluster.send_sighup(0);
    wait_for_log(&cluster, 0, &["is invalid; the old one stays in use", "1-client.pem"]);
    assert_eq!(presented().expect("no certificate"), first);

    let authority = cluster.authority().expect("no CA");
    let wait_for_new = |old: &_| {
        let new = tls::certificates(&pem).remove(0);
        assert_ne!(&new, old);
        wait_for("the new certificate", || match presented() {
            Ok(presented) if presented == new => Ok(presented),
            other => Err(other),
        })
    };
    authority.sign(&host, &stem);
    cluster.send_sighup(0);
    let second = wait_for_new(&first);

    // The replica also picks up a new certificate without SIGHUP.
    authority.sign(&host, &stem);
    wait_for_new(&second);
}

#[cfg(all_tests)]
#[test]
fn removing_a_ca_closes_its_connections() {
    let cluster = Cluster::start(&options(3));
    let dir = cluster.dir();
    let (old, file) = (fs::read(ca(&cluster)).expect("I/O error"), dir.join("peer-ca.pem"));
    // Simulate a thief who uses the key of replica 2 to hold a connection to replica 1.
    let stolen = dir.join("stolen");
    for extension in ["pem", "key"] {
        let copied = fs::copy(
            dir.join("2-peer").with_extension(extension),
            stolen.with_extension(extension),
        );
        copied.expect("I/O error");
    }
    let name = |i: usize| peer_name(&format!("{:012x}", i + 1));
    let thief = tls::connect(&peer_address(&cluster, 0), &name(0), ca(&cluster), Some(&stolen));
    let mut thief = thief.expect("connection failed");
    thief.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0").expect("I/O error");
    thief.flush().expect("I/O error");
    assert!(
        thief.read(&mut [0; 64]).expect("request failed") > 0,
        "replica 1 should accept the connection"
    );

    // Rotate the CA as docs/operations/security.md describes, without restarting any replica.
    let next = Authority::new(dir);
    let new = fs::read(&next.certificate).expect("I/O error");
    fs::write(&file, [old, new.clone()].concat()).expect("I/O error");
    let reload = |texts: &[&str], count: usize| {
        for i in 0..3 {
            cluster.send_sighup(i);
            wait_for("the replica to reload its certificates", || {
                let log = cluster.log(i);
                let is_logged = texts.iter().all(|text| log.matches(text).count() >= count);
                if is_logged { Ok(()) } else { Err(log) }
            });
        }
    };
    reload(&["the peer CAs have changed"], 1);
    for i in 0..3 {
        next.sign(&name(i), &dir.join(format!("{}-peer", i + 1)));
    }
    reload(&["the certificate for peers was reloaded"], 2);
    fs::write(&file, new).expect("I/O error");
    reload(&["the peer CAs have changed"], 2);

    let mut rest = Vec::new();
    // The connection must end; how it ends does not matter.
    let _broken = thief.read_to_end(&mut rest).is_err();
    let reconnected =
        tls::connect(&peer_address(&cluster, 0), &name(0), &next.certificate, Some(&stolen));
    let received =
        reconnected.and_then(|mut item| item.read(&mut [0; 64]).map_err(|error| error.to_string()));
    assert!(!matches!(received, Ok(1..)), "the stolen certificate is still accepted: {received:?}");
    for i in 0..3 {
        cluster.run_job(i, r#"{"action":"noop"}"#);
    }
    cluster.wait_until_healthy();
}

#[cfg(all_tests)]
#[test]
fn expiring_certificate_is_reported_until_renewed() {
    let mut cluster = Cluster::prepare(&options(1));
    let host = cluster.replicas[0].address.replace(":7400", "");
    let stem = cluster.dir().join("1-client");
    let week = Duration::from_hours(7 * 24);
    cluster.authority().expect("no CA").sign_for(&host, &stem, week);
    cluster.spawn(0);
    cluster.wait_until_healthy();
    let health = |cluster: &Cluster| {
        let status = cluster.status(0);
        status["replica_health"]["000000000001"].as_str().expect("not a string").to_owned()
    };
    let wait_for_health = |cluster: &Cluster, text: &str| {
        wait_for(&format!("the health status to contain {text:?}"), || {
            let health = health(cluster);
            if health.contains(text) { Ok(()) } else { Err(health) }
        });
    };
    wait_for_health(&cluster, "1-client.pem: a certificate expires in 6 days");
    wait_for_log(&cluster, 0, &["ERROR", "1-client.pem: a certificate expires in 6 days"]);

    cluster.authority().expect("no CA").sign(&host, &stem);
    cluster.send_sighup(0);
    wait_for_health(&cluster, "OK");
}

/// Replica 3 has a certificate from an unknown CA. It trusts either only that CA, or the cluster's CA too.
#[cfg(all_tests)]
#[test]
fn peer_with_an_unknown_ca_is_rejected_with_a_reason() {
    for (trusts_cluster_ca, outsider_error, member_error) in [
        (false, "not signed by a trusted CA", "rejected a connection to the peer address"),
        (true, "UnknownCA", "not signed by a trusted CA"),
    ] {
        let mut cluster = Cluster::prepare(&options(3));
        let dir = cluster.dir().to_owned();
        let unknown_ca = Authority::new(&dir);
        unknown_ca.sign(&peer_name("000000000003"), &dir.join("3-peer"));
        let mut trusted = fs::read(&unknown_ca.certificate).expect("I/O error");
        if trusts_cluster_ca {
            trusted.extend(fs::read(ca(&cluster)).expect("I/O error"));
        }
        fs::write(dir.join("trusted.pem"), trusted).expect("I/O error");
        cluster.edit_config(2, "peer-ca.pem", "trusted.pem");
        start_third_last(&mut cluster);
        wait_for_log(&cluster, 2, &["a peer cannot be reached", outsider_error]);
        wait_for_log(&cluster, 0, &["refused", member_error]);
        assert_ne!(cluster.get(2, "/readyz").expect("request failed").status, 200);
    }
}

fn start_third_last(cluster: &mut Cluster) {
    cluster.spawn(0);
    cluster.spawn(1);
    cluster.wait_until_healthy();
    cluster.spawn(2);
}

#[cfg(all_tests)]
#[test]
fn peer_without_a_certificate_is_rejected_with_a_reason() {
    let mut cluster = Cluster::prepare(&options(3));
    let text = fs::read_to_string(&cluster.replicas[2].config).expect("I/O error");
    let lines = text.lines().filter(|line| !line.starts_with("peer_") || line.contains(":7500"));
    let text: String = lines.flat_map(|line| [line, "\n"]).collect();
    fs::write(&cluster.replicas[2].config, text).expect("I/O error");
    start_third_last(&mut cluster);
    wait_for_log(&cluster, 2, &["a peer cannot be reached", "this port speaks TLS only"]);
    wait_for_log(&cluster, 0, &["received plain text on a TLS port"]);
    assert_ne!(cluster.get(2, "/readyz").expect("request failed").status, 200);

    // A TLS client without a certificate is rejected too.
    let name = peer_name("000000000001");
    let connection = tls::connect(&peer_address(&cluster, 0), &name, ca(&cluster), None);
    let received = connection.and_then(|mut connection| {
        connection.read(&mut [0; 64]).map_err(|error| error.to_string())
    });
    assert!(
        received.as_ref().is_err_and(|error| error.contains("CertificateRequired")),
        "{received:?}"
    );
    wait_for_log(&cluster, 0, &["presented no certificate"]);
}
