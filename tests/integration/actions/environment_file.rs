//! Variables from files on the worker.

#![cfg(all_tests)]

use std::fs;

use super::scripts::wait_for_finish;
use crate::support::{Cluster, Options};

#[test]
fn each_job_reads_its_files() {
    let options = Options { worker: "declared_actions = true", ..Options::one_replica() };
    let cluster = Cluster::start(&options);
    let dir = tempfile::tempdir().expect("no temp dir");
    let file = dir.path().join("shop.env");
    cluster.apply(&format!(
        "[actions.show]\nshell = 'printenv A STINT_ACTION C'\nenvironment.A = 'default'\n\
         environment_file = ['-/no/such/file', '-/no/such/*.env', '{}/*.env', {file:?}]",
        dir.path().join("env.d").display()
    ));
    let run = || wait_for_finish(&cluster, &cluster.submit(0, r#"{"action":"show"}"#));
    run().assert_failed("no file matches");
    fs::create_dir(dir.path().join("env.d")).expect("I/O error");
    for (name, text) in [("1.env", "C=1"), ("2.env", "C=2"), (".3.env", "SHELL=/x\nno name")] {
        fs::write(dir.path().join("env.d").join(name), text).expect("I/O error");
    }
    run().assert_failed("shop.env: cannot be read");

    fs::write(&file, "\u{feff}A=green$tea7&b\r\nSTINT_ACTION=other\r\nexport B=1\r\n")
        .expect("I/O error");
    let job = run();
    assert_eq!(job.out, ["green$tea7&b", "show", "2"]);
    assert!(
        job.rest.contains("shop.env: line 1: unlike") && !job.rest.contains(".3.env"),
        "{job:?}"
    );
    assert!(job.rest.contains("shop.env: line 3: ignored"), "{job:?}");

    for name in ["a", "a-b"] {
        fs::create_dir(dir.path().join(name)).expect("I/O error");
        let text = format!("{}C={name}", "B=1 # note\n".repeat(12));
        fs::write(dir.path().join(name).join("x"), text).expect("I/O error");
    }
    let patterns = ["*/x", "[^b]/x", "[[:alpha:]]/x"];
    let actions = patterns.into_iter().enumerate().map(|(number, pattern)| {
        let path = dir.path().join(pattern);
        format!(
            "[actions.p{number}]\nshell = 'printenv C'\nenvironment_file = '-{}'",
            path.display()
        )
    });
    cluster.apply(&format!("set = 'patterns'\n{}", actions.collect::<Vec<_>>().join("\n")));
    let [sorted, negated, class] = [0, 1, 2].map(|number| {
        wait_for_finish(&cluster, &cluster.submit(0, &format!(r#"{{"action":"p{number}"}}"#)))
    });
    assert_eq!(sorted.out, ["a"]);
    assert!(sorted.rest.contains("a/x: and 2 more"), "{sorted:?}");
    negated.assert_failed("is not supported in a pattern");
    class.assert_failed("is not supported in a pattern");

    fs::remove_file(&file).expect("I/O error");
    std::os::unix::fs::symlink(&cluster.replicas[0].config, &file).expect("I/O error");
    run().assert_failed("belongs to stint");
}
