//! The directories of an action's jobs belong to its identity, and no other action reaches them.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, chown};

use serde_json::{Value, json};

use super::isolation::{HOSTS, Host, output, start};
use crate::integration::actions::scripts::{FinishedJob, run, start_job, wait_for_finish};
use crate::support::cluster::path;
use crate::support::{Cluster, text, wait_for};

const EVAL: &str = r#"shell = 'eval "$STINT_PARAM_SCRIPT"'"#;

#[test]
fn a_home_follows_the_identity_and_not_the_name() {
    let (cluster, remote) = start(Host::Unrestricted);
    let apply = |set: &str, actions: &str| {
        cluster
            .try_apply(&format!("set = '{set}'\n{actions}"), &["--yes", "--prune"])
            .assert_code(0);
    };
    let visit = |action: &str, note: &str| {
        output(&cluster, action, &format!("cat ~/login; echo {note} > ~/login"))
    };
    let unrelated = format!("[actions.unrelated]\n{EVAL}\n");
    apply("payroll", &format!("[actions.export]\n{EVAL}"));
    assert_eq!(visit("export", "first"), [""; 0]);

    apply("payroll", &format!("[actions.renamed]\nrenamed_from = 'export'\n{EVAL}"));
    assert_eq!(visit("renamed", "second"), ["first"]);
    apply("payroll", &format!("[actions.renamed]\n{EVAL}\n[actions.export]\n{EVAL}"));
    assert_eq!(visit("export", "third"), [""; 0], "the name was reused");

    apply("payroll", &unrelated);
    apply("payroll", &format!("{unrelated}[actions.renamed]\n{EVAL}"));
    assert_eq!(visit("renamed", "fourth"), ["second"], "the prune was undone");
    apply("payroll", &unrelated);
    wait_for("the removal", || {
        let marks = fs::read_dir(remote.file("data/jobs/.removed")).map_or(0, Iterator::count);
        if marks == 2 { Ok(()) } else { Err(marks) }
    });
    apply("payroll", &format!("{unrelated}[actions.renamed]\nretries = 1\n{EVAL}"));
    assert_eq!(visit("renamed", "fifth"), [""; 0], "another action has the name");
    apply("marketing", &format!("[actions.export]\n{EVAL}"));
    assert_eq!(visit("export", "sixth"), [""; 0], "another set has the name");
}

#[cfg(all_tests)]
#[test]
fn a_running_job_cannot_reach_a_later_home() {
    for host in HOSTS {
        let (cluster, remote) = start(host);
        let later = remote.file("later");
        remote.write("later", "");
        let later = path(&later);
        let script = format!(
            "echo waiting; until [ -s {later} ]; do sleep 0.05; done; cat $(cat {later}); true"
        );
        let id = start_job(&cluster, &json!({"action": "sh", "parameters": {"script": script}}));

        let file = output(&cluster, "other", "echo login > ~/file; realpath ~/file").remove(0);
        remote.write("later", &file);

        assert_eq!(wait_for_finish(&cluster, &id).out, ["waiting"], "{host:?}");
    }
}

#[cfg(all_tests)]
#[test]
fn a_job_cannot_replace_the_path_to_its_home() {
    for host in HOSTS {
        let (cluster, _remote) = start(host);
        output(&cluster, "other", "true");
        let script = r#"dir=$HOME; while [ "$dir" != / ]; do
            case $dir in *.jobs*) ! mv "$dir" "$dir.moved" || echo "$dir";; esac; dir=$(dirname "$dir")
        done"#;
        assert_eq!(output(&cluster, "sh", script), [""; 0], "{host:?}");
    }
}

#[cfg(all_tests)]
#[test]
fn a_changed_mode_above_a_home_stops_no_job() {
    let (cluster, _remote) = start(Host::Unprivileged);
    output(&cluster, "other", "echo kept > ~/file");
    output(&cluster, "sh", r#"chmod 0 "${HOME%%.jobs/*}.jobs""#);
    assert_eq!(output(&cluster, "other", "cat ~/file"), ["kept"]);
}

#[cfg(all_tests)]
#[test]
fn a_warm_process_survives_the_deletion_of_its_home() {
    let warm = r#"[actions.warm]
        reuse = 100
        shell = 'while :; do echo "$HOME" > ~/path && cat ~/path; echo $? >&0; read -r next || exit 0; done'"#;
    for host in HOSTS {
        let (cluster, remote) = start(host);
        cluster.apply(warm);
        let home = || {
            let finished = wait_for_finish(&cluster, &cluster.submit(0, r#"{"action": "warm"}"#));
            assert_eq!(finished.job["status"], "done", "{host:?}: {finished:?}");
            finished.out.concat()
        };
        fs::remove_dir_all(home()).unwrap();
        for dir in ["data/jobs", "data.jobs"] {
            home();
            fs::remove_dir_all(remote.file(dir)).unwrap();
        }
        let script = format!("try {}/path", home());
        assert_eq!(output(&cluster, "sh", &script), [""; 0], "{host:?}");
    }
}

#[cfg(all_tests)]
#[test]
fn a_large_result_reaches_only_related_actions() {
    let actions = format!(
        "[actions.export]\n{EVAL}\n[actions.next]\n{EVAL}\n[actions.caller]\nsubmits = ['export']\n{EVAL}\n\
         [actions.parent]\nchildren = true\n{EVAL}\n[actions.inner.steps.export]\naction = 'export'\n\
         [actions.outer.steps]\ninner.action = 'inner'\nnext.action = 'next'"
    );
    for host in HOSTS {
        let (cluster, _remote) = start(host);
        cluster.apply(&actions);
        let job = run(&cluster, "export", "seq 20000 > $STINT_RESULT").job;
        let file = text(&job["resultReference"]["location"]);
        let script = format!("head -1 {file}; ! rm {file} || echo removed");
        for (action, expected) in
            [("sh", ""), ("next", ""), ("caller", "1"), ("parent", ""), ("export", "1removed")]
        {
            assert_eq!(output(&cluster, action, &script).concat(), expected, "{host:?}: {action}");
        }

        let renamed =
            actions.replace("[actions.export]", "[actions.dump]\nrenamed_from = 'export'");
        cluster.apply(&renamed.replace("action = 'export'", "action = 'dump'"));
        let job = run(&cluster, "dump", "seq 20000 > $STINT_RESULT").job;
        let script = format!("head -1 {}", text(&job["resultReference"]["location"]));
        assert_eq!(output(&cluster, "caller", &script), ["1"], "{host:?}: `submits` has the alias");
    }
}

#[cfg(all_tests)]
#[test]
fn a_step_reads_its_run_after_an_edit() {
    let actions = format!(
        "[actions.export]\nshell = 'seq 20000 > $STINT_RESULT'\n[actions.caller]\nsubmits = ['flow']\n{EVAL}\n\
         [actions.wait]\nshell = 'until [ -s @FILES/path ]; do sleep 0.05; done'\n\
         [actions.last]\nshell = 'head -1 $(cat @FILES/path)'\n[actions.flow.steps]\nwait.action = 'wait'\n"
    );
    let steps = "first.action = 'export'\nlast = { action = 'last', after = ['first', 'wait'] }";
    for host in HOSTS {
        let (cluster, remote) = start(host);
        let actions = actions.replace("@FILES", path(&remote.file("")));
        remote.write("path", "");
        cluster.apply(&format!("{actions}{steps}"));
        cluster.submit(0, r#"{"action": "flow"}"#);
        let first = only_job(&cluster, "export").job;
        let file = text(&first["resultReference"]["location"]);

        cluster.apply(&actions);
        remote.write("path", file);

        assert_eq!(only_job(&cluster, "last").out, ["1"], "{host:?}");
        for (action, expected) in [("caller", "1"), ("sh", "")] {
            let found = output(&cluster, action, &format!("head -1 {file}; true"));
            assert_eq!(found.concat(), expected, "{host:?}: {action}");
        }
    }
}

fn only_job(cluster: &Cluster, action: &str) -> FinishedJob {
    let find = || cluster.list(0, &format!("action={action}"))?.pop().ok_or(String::new());
    wait_for_finish(cluster, text(&wait_for(action, find)["id"]))
}

#[cfg(all_tests)]
#[test]
fn a_childs_large_result_reaches_only_its_ancestors() {
    let actions = r"
        [actions]
        top = { children = true, shell = '. @FILES/functions; submit middle; submit flow; try' }
        middle = { children = true, shell = '. @FILES/functions; submit export; try' }
        stranger = { children = true, shell = '. @FILES/functions; try' }
        export.shell = 'seq 20000 > $STINT_RESULT'
        flow.steps.first.shell = 'seq 20000 > $STINT_RESULT'
        flow.steps.next.shell = '. @FILES/functions; try'";
    let functions = r#"
        submit() {
            python3 -c 'import http.client, sys; _, address, token, action = sys.argv
replica = http.client.HTTPConnection(address.split(",")[0].removeprefix("http://"))
replica.request("POST", "/api/v0/jobs", "{\"action\": \"%s\"}" % action, {"Authorization": "Bearer " + token})
print(replica.getresponse().read(), file=sys.stderr)' "$STINT_ADDRESS" "$STINT_TOKEN" "$1"
        }
        try() {
            until [ -s @FILES/paths ]; do sleep 0.05; done
            while read -r name file; do ! head -1 "$file" > /dev/null || echo "$name"; done < @FILES/paths
        }"#;
    for host in HOSTS {
        let (cluster, mut remote) = start(host);
        let with_dir = |text: &str| text.replace("@FILES", path(&remote.file("")));
        remote.write("functions", &with_dir(functions));
        remote.write("paths", "");
        cluster.apply(&with_dir(actions));
        let only_job = |action: &str| only_job(&cluster, action);
        let location = |job: &Value| text(&job["resultReference"]["location"]).to_owned();

        for action in ["top", "stranger"] {
            cluster.submit(0, &json!({"action": action}).to_string());
        }
        let [child, step] = ["export", "flow.first"].map(|it| location(&only_job(it).job));
        let unrelated = wait_for_finish(&cluster, &cluster.submit(0, r#"{"action": "export"}"#));
        let unrelated = location(&unrelated.job);
        remote.write("paths", &format!("child {child}\nstep {step}\nunrelated {unrelated}\n"));

        for (action, expected) in
            [("top", "child step"), ("middle", "child"), ("flow.next", "step"), ("stranger", "")]
        {
            assert_eq!(only_job(action).out.join(" "), expected, "{host:?}: {action}");
        }

        // A run that is resumed by hand has no parent either.
        remote.stop();
        remote.spawn(&cluster);
        let again = cluster.submit(0, r#"{"action": "flow"}"#);
        wait_for_finish(&cluster, &again);
        let steps = cluster.list(0, &format!("action=flow.next&parent={again}")).unwrap();
        assert_eq!(wait_for_finish(&cluster, text(&steps[0]["id"])).out, ["step"], "{host:?}");
    }
}

#[cfg(all_tests)]
#[test]
fn a_result_without_a_directory_is_hidden_among_other_files() {
    for host in HOSTS {
        let (cluster, mut remote) = start(host);
        let job = text(&run(&cluster, "sh", "true").job["id"]).to_owned();
        let names = ["7", "8@shop", "report.csv"].map(|end| format!("results/{job}-{end}"));
        remote.stop();
        fs::remove_dir_all(remote.file("results/actions")).unwrap();
        let owner = fs::metadata(remote.file("results")).unwrap().uid();
        for name in &names {
            remote.write(name, &format!("{name}\n"));
            chown(remote.file(name), Some(owner), None).unwrap();
        }
        remote.spawn(&cluster);

        let dir = remote.file("");
        let script = format!("cd {}; cat {}; true", path(&dir), names.join(" "));
        wait_for("the results to be hidden", || {
            let found = output(&cluster, "sh", &script);
            if found == names[2..] { Ok(()) } else { Err((host, found)) }
        });
        for name in &names {
            assert_eq!(remote.read(name).trim(), name, "{host:?}");
        }
    }
}

#[cfg(all_tests)]
#[test]
fn a_jobs_file_that_is_named_like_a_result_stays() {
    for host in HOSTS {
        let (cluster, mut remote) = start(host);
        let dir = remote.file("results");
        let job = text(&run(&cluster, "sh", "true").job["id"]).to_owned();
        let owner = fs::metadata(&dir).unwrap().uid();
        let file = dir.join(format!("{job}-1"));
        fs::write(&file, "own\n").unwrap();
        chown(&file, Some(owner), None).unwrap();

        remote.stop();
        // Like a new worker in a directory that an earlier release has used.
        fs::create_dir(dir.join("actions/earlier")).unwrap();
        fs::write(dir.join("notes"), "").unwrap();
        fs::remove_file(remote.file("data/places")).unwrap();
        fs::remove_dir_all(remote.file("data/jobs")).unwrap();
        remote.spawn(&cluster);

        assert_eq!(output(&cluster, "sh", &format!("cat {}", path(&file))), ["own"], "{host:?}");
        assert!(!file.is_symlink(), "{host:?}");
    }
}

#[cfg(all_tests)]
#[test]
fn a_resumed_run_reads_its_results_after_a_move_of_sets() {
    let steps = r#"
        [actions.flow.steps]
        list.shell = 'echo [1] > $STINT_RESULT'
        make = { for_each = '{result:list}', shell = 'seq 20000 > $STINT_RESULT' }
        use.parameters.all = '{result:make}'
        use.shell = 'test -e @FILES/go && head -1 $(grep -o "@FILES[^\"]*" $STINT_PARAM_ALL)'"#;
    let (cluster, remote) = start(Host::Unrestricted);
    let apply = |set: &str| {
        let text = format!("set = '{set}'{}", steps.replace("@FILES", path(&remote.file(""))));
        remote.write("flow.toml", &text);
        cluster.stint_with_retry(&[
            "apply",
            "--yes",
            "--take-over",
            path(&remote.file("flow.toml")),
        ]);
    };
    apply("a");
    let failed = cluster.submit(0, r#"{"action": "flow"}"#);
    assert_eq!(wait_for_finish(&cluster, &failed).job["status"], "error");

    apply("b");
    remote.write("go", "");
    cluster.stint_with_retry(&["job", "resume", &failed]);

    let done = || cluster.list(0, "action=flow.use&status=done")?.pop().ok_or(String::new());
    assert_eq!(wait_for_finish(&cluster, text(&wait_for("the step", done)["id"])).out, ["1"]);
}
