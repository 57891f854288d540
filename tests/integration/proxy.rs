//! A replica without TLS behind a proxy that has it. The browser tests run a real proxy.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use crate::support::http::{Response, status_by_name};
use crate::support::{Cluster, Options, wait_for};

/// Returns the cookie with which the replica ends a session. It has the attributes of every other one.
fn cookie(cluster: &Cluster, header: &str) -> String {
    let mut stream = TcpStream::connect(&cluster.replicas[0].address).expect("I/O error");
    let form = "Content-Type: application/x-www-form-urlencoded\r\nContent-Length: 0";
    write!(
        stream,
        "POST /logout HTTP/1.1\r\nHost: a\r\nConnection: close\r\n{header}{form}\r\n\r\n"
    )
    .expect("I/O error");
    let mut text = String::new();
    stream.read_to_string(&mut text).expect("I/O error");
    Response::parse(&text).expect("not HTTP").header("set-cookie").expect("no cookie").to_owned()
}

#[test]
fn a_cookie_is_secure_if_the_proxy_reports_tls() {
    let cluster = Cluster::start(&Options::one_replica());
    assert!(cookie(&cluster, "X-Forwarded-Proto: https\r\n").ends_with("; Secure"));
    assert!(!cookie(&cluster, "X-Forwarded-Proto: http\r\n").contains("Secure"));
}

#[cfg(all_tests)]
#[test]
fn a_cookie_is_limited_to_the_public_url() {
    let mut cluster = Cluster::prepare(&Options::one_replica());
    let file = &cluster.replicas[0].config;
    let table = "[replica]\npublic_url = 'https://a.example/stint/'";
    fs::write(file, fs::read_to_string(file).unwrap().replace("[replica]", table)).unwrap();
    cluster.spawn_all();
    cluster.wait_for_newest_level();
    let cookie = cookie(&cluster, "");
    assert!(cookie.starts_with("__Secure-stint=; Path=/stint;"), "{cookie}");
    assert!(cookie.ends_with("; Secure"), "{cookie}");
}

#[cfg(all_tests)]
#[test]
fn an_open_cluster_answers_to_its_advertised_name() {
    let mut cluster = Cluster::prepare(&Options::one_replica());
    let file = &cluster.replicas[0].config;
    let table = "[replica]\nadvertise_client = 'a.example:7400'";
    fs::write(file, fs::read_to_string(file).unwrap().replace("[replica]", table)).unwrap();
    cluster.spawn_all();
    let status = |host| status_by_name(&cluster.replicas[0].address, host);
    cluster.wait_for_newest_level();
    wait_for("the new address", || if status("a.example") == 200 { Ok(()) } else { Err(()) });
    assert_eq!(status("b.example"), 403);
}
