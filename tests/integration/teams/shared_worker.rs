//! The files that a worker creates for the jobs of teams. Only root can run these jobs.

#![cfg(all_tests)]

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};

use crate::integration::actions::scripts::run;
use crate::support::{Cluster, Options, text, wait_for};

/// Starts a cluster in which each team has an action of its name that runs a script.
fn start(options: &Options) -> Cluster {
    let cluster = Cluster::start(options);
    cluster.wait_for_newest_level();
    cluster.apply("set = 'teams'\nteams.web.users = ['nobody']\nteams.etl.users = ['daemon']");
    for (team, user) in [("web", "nobody"), ("etl", "daemon")] {
        cluster.apply(&format!(
            "set = '{team}'\nteam = '{team}'\n[actions.{team}]\nuser = '{user}'\nchildren = true\n\
             shell = 'eval \"$STINT_PARAM_SCRIPT\"'"
        ));
    }
    cluster
}

#[test]
#[ignore = "needs only root"]
fn a_large_result_is_private_to_its_team() {
    let dir = tempfile::tempdir().unwrap();
    let worker = format!("declared_actions = true\nresults_dir = '{}'", dir.path().display());
    let cluster = start(&Options { worker: worker.leak(), ..Options::one_replica() });
    let write = "seq 20000 > $STINT_RESULT";
    cluster.apply(&format!("[actions.own]\nuser = 'daemon'\numask = '077'\nshell = '{write}'"));
    for (action, of_dir, of_file) in
        [("etl", 0o755, 0o600), ("own", 0o755, 0o600), ("etl", 0o2755, 0o640)]
    {
        fs::set_permissions(&dir, Permissions::from_mode(of_dir)).unwrap();
        let job = run(&cluster, action, write).job;
        let file = text(&job["resultReference"]["location"]);

        assert_eq!(fs::metadata(file).unwrap().mode() & 0o777, of_file);
        assert_eq!(fs::metadata(file).unwrap().uid(), 1, "the file belongs to daemon");
        let read = |action| run(&cluster, action, &format!("head -1 {file}")).out == ["1"];
        assert_eq!(["etl", "web"].map(read), [action == "etl", false]);
    }
}

#[test]
#[ignore = "needs only root"]
fn a_teams_job_gets_a_copy_of_a_private_ca_file() {
    let cluster =
        start(&Options { worker: "declared_actions = true", tls: true, ..Options::one_replica() });
    fs::set_permissions(cluster.dir(), Permissions::from_mode(0o700)).unwrap();
    let ca = cluster.ca().unwrap();
    let certificate = fs::read_to_string(ca).unwrap();
    let key = rcgen::KeyPair::generate().unwrap().serialize_pem();
    fs::write(ca, format!("{certificate}{key}")).unwrap();

    let done = run(&cluster, "web", "echo $STINT_CA; cat $STINT_CA");

    assert_eq!(done.out[1..].join("\n"), certificate.trim(), "{done:?}");
    wait_for("the copy to be removed", || fs::metadata(&done.out[0]).err().ok_or("it exists"));
}
