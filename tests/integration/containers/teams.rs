//! Containers of teams that share a worker.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

use serde_json::json;

use super::Engine;
use crate::integration::actions::scripts::{FinishedJob, run};
use crate::support::{Cluster, Options};

pub(super) const TEAMS: &str =
    "set = 'teams'\nteams.amber.users = ['5']\nteams.cobalt.users = ['54321']";

/// Declares and runs a team's action that prints its user and group.
pub(super) fn run_as(cluster: &Cluster, team: &str, container: &str) -> FinishedJob {
    let user = if team == "amber" { 5 } else { 54321 };
    cluster.apply(&format!(
        "set = '{team}'\nteam = '{team}'\n[actions.{team}]\nuser = '{user}'\ncontainer = {{ {container} }}\n\
         command = ['/bin/busybox', 'stat', '-Lc', '%u:%g', '/proc/self']"
    ));
    run(cluster, team, "")
}

/// Checks the access to a private image that the worker has already pulled.
pub(super) fn assert_cache_needs_credentials(engine: &Engine, cluster: &Cluster, image: &str) {
    cluster.apply(TEAMS);
    for (team, value) in [("amber", "me:open:sesame"), ("cobalt", "me:no")] {
        let body = json!({"team": team, "name": "registry", "value": value});
        cluster.assert_post(0, "/api/v0/secrets", &body.to_string(), 200);
    }
    let private = format!("image = '{image}', credentials = '{{secret:registry}}'");
    for is_first in [true, false] {
        let done = run_as(cluster, "amber", &private);
        assert_eq!((done.out.len(), done.rest.contains("pulling")), (1, is_first), "{done:?}");
    }
    run_as(cluster, "cobalt", &private).assert_failed("`credentials`");
    run_as(cluster, "cobalt", &format!("image = '{image}'")).assert_failed("`credentials`");
    for name in [image, &engine.shell(&format!("docker images --quiet {image}"))] {
        let cached = format!("image = '{name}', pull = 'never'");
        run_as(cluster, "cobalt", &cached).assert_failed("was not pulled for this team");
    }
}

#[test]
#[ignore = "needs root and docker.io"]
fn a_restricted_worker_chooses_the_containers_group() {
    let engine = Engine::shared("stint-test-teams");
    let worker = format!(
        "declared_actions.users = ['games', '54321']\ncontainers.socket = '{}'",
        engine.socket
    );
    let cluster = Cluster::start(&Options { worker: worker.leak(), ..Options::one_replica() });
    cluster.wait_for_newest_level();
    cluster.apply(TEAMS);
    for (team, expected) in [("amber", "5:60"), ("cobalt", "54321:54321")] {
        let done = run_as(&cluster, team, &format!("image = '{}', pull = 'never'", engine.image));
        assert_eq!(done.out, [expected], "{done:?}");
    }
}

#[test]
#[ignore = "needs root and docker.io"]
fn a_container_gets_the_ca_whatever_its_mode() {
    let (engine, dir) = (Engine::shared("stint-test-ca"), tempfile::tempdir().unwrap());
    let actions = "[actions.parent]\nuser = '5'\nchildren = true\nshell = 'cat $STINT_CA'\n\
                   container = { image = '$IMAGE' }";
    let cluster =
        engine.cluster(dir.path(), &Options { actions, tls: true, ..Options::one_replica() });
    let ca = cluster.ca().unwrap();
    for mode in [0o644, 0o600] {
        fs::set_permissions(ca, Permissions::from_mode(mode)).unwrap();
        let done = run(&cluster, "parent", "");
        assert_eq!(done.out.join("\n"), fs::read_to_string(ca).unwrap().trim(), "{done:?}");
    }
}
