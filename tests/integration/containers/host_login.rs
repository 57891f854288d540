//! Pulls with the host's `docker login` and credential helpers, from the private registry of `pulled`.

use super::Engine;
use super::teams::{TEAMS, run_as};
use crate::integration::actions::scripts::run;
use crate::support::remote::RemoteWorker;
use crate::support::{Cluster, Options};

const IMAGE: &str = "127.0.0.1:5000/app";

const HELPER: &str = r#"#!/bin/sh -e
[ "$1 $(cat)" = 'get 127.0.0.1:5000' ]
password=$(cat "$DOCKER_CONFIG/password")
echo "{\"Username\": \"me\", \"Secret\": \"$password\"}"
"#;

pub(super) fn assert_pulls_use_the_hosts_login(engine: &Engine) {
    let cluster = Cluster::for_remote_workers(Options::one_replica()).start_replicas();
    cluster.wait_for_newest_level();
    let config = format!(
        "actions.app.container = {{ image = '{IMAGE}', pull = 'always' }}\n\
         [worker]\ndeclared_actions = true\n\
         [worker.containers]\nsocket = '{}'\nhost_credentials = true\nteam_images.amber = ['{IMAGE}']",
        engine.socket
    );
    let mut remote = RemoteWorker::new(&cluster, &config);
    let dir = remote.file("").display().to_string();
    remote.env_vars =
        vec![("DOCKER_CONFIG", dir.clone()), ("PATH", format!("{dir}:/usr/bin:/bin"))];
    let remote = remote.start(&cluster);
    let assert_refused = |note: &str| {
        let failed = run(&cluster, "app", "");
        failed.assert_failed("host_credentials");
        assert!(failed.rest.contains(note), "{failed:?}");
    };

    assert_refused("config.json: No such file");
    engine.shell(&format!("docker --config {dir} login -u me -p open:sesame 127.0.0.1:5000"));
    assert_eq!(run(&cluster, "app", "").out, ["pulled"]);

    remote.write("config.json", r#"{"credHelpers": {"127.0.0.1:5000": "test"}}"#);
    assert_refused("docker-credential-test: No such file");
    remote.write("helper", HELPER);
    engine.shell(&format!("install {dir}/helper {dir}/docker-credential-test"));
    assert_refused("docker-credential-test: exit status: 1");
    remote.write("password", "expired");
    assert_refused("pulling");
    remote.write("password", "open:sesame");
    assert_eq!(run(&cluster, "app", "").out, ["pulled"]);

    cluster.apply(TEAMS);
    let container = format!("image = '{IMAGE}'");
    assert_eq!(run_as(&cluster, "amber", &container).job["status"], "done");
    run_as(&cluster, "cobalt", &container).assert_failed("team_images");
}
