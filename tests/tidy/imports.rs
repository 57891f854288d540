//! Checks the imports between the modules of a crate.

use std::collections::{BTreeMap, BTreeSet};

use crate::{CRATES, LAYERS, ROOT_MODULES_MAX, TEST_MODULES, read, source_dir, sources};

#[test]
fn crate_roots_have_few_modules() {
    for krate in CRATES {
        let count = declared_modules(&read(&source_dir(krate.dir).join("lib.rs"))).len();
        assert!(
            count <= ROOT_MODULES_MAX,
            "crates/{} has {count} modules at its root, more than {ROOT_MODULES_MAX}: group them by purpose",
            krate.dir
        );
    }
}

#[test]
fn modules_import_only_lower_layers() {
    for (krate, layers) in LAYERS {
        let graph = import_graph(krate);
        for (rank, layer) in layers.iter().enumerate() {
            let imports =
                graph.get(*layer).unwrap_or_else(|| panic!("{krate} has no module {layer}"));
            assert!(rank > 0 || !imports.is_empty(), "no imports were found in {krate}::{layer}");
            for higher in layers.iter().take(rank) {
                assert!(
                    !imports.contains(*higher),
                    "{krate}::{layer} imports {higher}, a higher layer: see LAYERS in tests/tidy.rs"
                );
            }
        }
    }
}

#[test]
fn modules_have_no_import_cycles() {
    for krate in CRATES {
        let cycles = cycles(import_graph(krate.dir));
        assert!(
            cycles.is_empty(),
            "modules of crates/{} import each other; move what they share to a lower one: {cycles:?}",
            krate.dir
        );
    }
}

#[test]
fn command_handlers_do_not_call_each_other_in_a_cycle() {
    let change = source_dir("core").join("change");
    let mut graph = ImportGraph::new();
    for path in sources(&change) {
        let relative = path.strip_prefix(&change).expect("outside the module").with_extension("");
        let parts: Vec<_> = relative.iter().map(|part| part.to_string_lossy()).collect();
        let text = read(&path).replace("crate::", "root::").replace("root::change::", "crate::");
        let imports = imported(&text.replace(&"super::".repeat(parts.len()), "crate::"));
        let others = imports.into_iter().filter(|other| *other != parts[0]);
        graph.entry(parts[0].to_string()).or_default().extend(others);
    }
    assert!(graph["cancel"].contains("consequence"), "no imports were found: {graph:?}");
    assert_eq!(cycles(graph), ImportGraph::new(), "queue a consequence instead of calling back");
}

#[test]
fn a_cycle_through_nested_imports_is_found() {
    let imports = imported("use crate::{b::{X, Y}, c};\nfn f() { crate::d::g() }\n// crate::e\n");
    assert_eq!(imports, ["b", "c", "d"].map(str::to_owned).into());
    let node = |name: &str, import: &str| (name.to_owned(), BTreeSet::from([import.to_owned()]));
    let graph = [("a".to_owned(), imports), node("b", "a"), node("c", "d"), node("top", "a")];
    assert_eq!(cycles(graph.into()), [node("a", "b"), node("b", "a")].into());
}

/// The top-level modules of a crate, each with the others that it imports.
type ImportGraph = BTreeMap<String, BTreeSet<String>>;

/// Returns the part of a graph that lies on or between cycles.
fn cycles(mut graph: ImportGraph) -> ImportGraph {
    loop {
        let before = graph.clone();
        graph.retain(|module, imports| {
            imports.retain(|import| before.contains_key(import));
            !imports.is_empty() && before.values().any(|others| others.contains(module))
        });
        if graph == before {
            return graph;
        }
    }
}

/// Reads the imports between a crate's top-level modules, excluding test code.
fn import_graph(krate: &str) -> ImportGraph {
    let src = source_dir(krate);
    let lib = read(&src.join("lib.rs"));
    let (modules, exported) = (declared_modules(&lib), exported(&lib));
    let mut graph = ImportGraph::new();
    for path in sources(&src) {
        let relative = path.strip_prefix(&src).expect("outside the crate").with_extension("");
        let parts: Vec<_> = relative.iter().map(|part| part.to_string_lossy()).collect();
        let is_test = parts.iter().any(|part| TEST_MODULES.contains(&&**part));
        let Some(own) = parts.first().and_then(|part| modules.get(&**part)) else { continue };
        if is_test {
            continue;
        }
        let text = read(&path).replace(&"super::".repeat(parts.len()), "crate::");
        // A name that lib.rs re-exports counts as an import of the module that defines it.
        let home = |name: String| modules.get(&name).or(exported.get(&name)).or(exported.get("*"));
        let imports = imported(&text).into_iter().filter_map(home).filter(|other| *other != own);
        graph.entry(own.clone()).or_default().extend(imports.cloned());
    }
    graph
}

fn declared_modules(lib: &str) -> BTreeSet<String> {
    let name = |line: &str| {
        Some(line.trim_start_matches("pub ").strip_prefix("mod ")?.strip_suffix(';')?.to_owned())
    };
    lib.lines().filter_map(name).collect()
}

/// Maps each name that a `lib.rs` re-exports to its top-level module. `*` stands for a glob.
fn exported(lib: &str) -> BTreeMap<String, String> {
    let mut names = BTreeMap::new();
    for statement in lib.split("\npub use ").skip(1).filter_map(|rest| rest.split(';').next()) {
        let (module, rest) = statement.split_once("::").unwrap_or((statement, statement));
        for name in rest.split(['{', '}', ',']).map(str::trim).filter(|name| !name.is_empty()) {
            let name = name.rsplit([' ', ':']).next().unwrap_or(name);
            names.insert(name.to_owned(), module.to_owned());
        }
    }
    names
}

/// Returns the top-level names that a source file imports from its own crate, excluding its tests.
fn imported(text: &str) -> BTreeSet<String> {
    let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let code: Vec<_> = code.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
    let code = code.join(" ");
    let mut names = BTreeSet::new();
    for rest in code.split("crate::").skip(1) {
        names.insert(first_word(rest));
        // In `crate::{a::{B, C}, d}`, only the entries of the outer list are top-level names.
        let mut depth = 0;
        for (at, c) in rest.char_indices() {
            depth += i32::from(c == '{') - i32::from(c == '}');
            if depth <= 0 {
                break;
            }
            if depth == 1 && matches!(c, '{' | ',') {
                names.insert(first_word(&rest[at + 1..]));
            }
        }
    }
    names.remove("");
    names
}

fn first_word(text: &str) -> String {
    text.trim_start().chars().take_while(|c| c.is_ascii_alphanumeric() || *c == '_').collect()
}
