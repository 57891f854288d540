//! Checks that the command line and the server do not depend on each other, even through other crates.

use std::collections::BTreeSet;

use crate::{CRATES, manifest, names, package, read, root};

/// The crates that only replicas and workers need.
const SERVER_CRATES: &[&str] =
    &["server", "consensus", "storage", "dispatch", "gateway", "worker", "worker-api"];

#[test]
fn command_line_depends_on_no_server_crate() {
    let used = transitive_dependencies("cli");
    assert!(used.contains("stint-proto"), "indirect dependencies were not found: {used:?}");
    for name in SERVER_CRATES.iter().copied().map(package) {
        assert!(
            !used.contains(&name),
            "crates/cli depends on {name}: move that code to crates/host"
        );
    }
}

#[test]
fn server_depends_on_no_command_line() {
    let used = transitive_dependencies("server");
    assert!(used.contains("h2"), "indirect dependencies were not found: {used:?}");
    for name in ["stint-cli", "stint-console", "stint-import", "clap"] {
        assert!(
            !used.contains(name),
            "crates/server depends on {name}: move that code to crates/host"
        );
    }
}

/// Returns all packages that are compiled before a crate. The lock file describes only the external ones, because it
/// mixes our own crates' dependencies with those of their tests.
fn transitive_dependencies(dir: &str) -> BTreeSet<String> {
    let lock: toml::Table = read(&root().join("Cargo.lock")).parse().expect("invalid Cargo.lock");
    let locked = lock.get("package").and_then(toml::Value::as_array).expect("no locked packages");
    let (mut found, mut pending) = (BTreeSet::new(), vec![package(dir)]);
    while let Some(name) = pending.pop() {
        let direct = match CRATES.iter().find(|krate| package(krate.dir) == name) {
            Some(krate) => {
                let manifest = manifest(krate.dir);
                &names(&manifest, "dependencies") | &names(&manifest, "build-dependencies")
            }
            None => locked_dependencies(locked, &name),
        };
        pending.extend(direct.into_iter().filter(|name| found.insert(name.clone())));
    }
    found
}

/// Returns the dependencies of all versions of a package.
fn locked_dependencies(locked: &[toml::Value], name: &str) -> BTreeSet<String> {
    let versions = locked.iter().filter(|package| package.get("name") == Some(&name.into()));
    let entries = versions.filter_map(|package| package.get("dependencies")?.as_array()).flatten();
    // An entry also has a version if the name is ambiguous.
    entries.filter_map(|entry| Some(entry.as_str()?.split(' ').next()?.to_owned())).collect()
}
