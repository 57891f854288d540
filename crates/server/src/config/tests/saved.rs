//! Tests of file encodings, of the separate actions file, and of host checks.

use std::fs;

use super::*;

/// Loads a file with these bytes and returns the configuration's debug output.
fn read(bytes: &[u8]) -> Result<String, String> {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("stint.toml");
    fs::write(&file, bytes).unwrap();
    let config = Config::of_file(&file).map_err(|error| error.to_string())?;
    Ok(format!("{config:?}").replace(&dir.path().display().to_string(), ""))
}

#[test]
fn file_encoding_does_not_change_the_result() {
    let script = "[actions.script]\ncommand = [\"sh\", \"-c\", '''\ncd /tmp\necho here\n''']\n";
    let text = format!("{VALID}{script}");
    let expected = read(text.as_bytes()).unwrap();
    assert!(expected.contains(r"cd /tmp\necho here\n"), "{expected}");
    let windows = text.replace('\n', "\r\n");
    let utf16 = format!("\u{feff}{windows}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (name, bytes) in [
        ("Windows line endings", windows.clone().into_bytes()),
        ("byte order mark", format!("\u{feff}{windows}").into_bytes()),
        ("UTF-16 from PowerShell", utf16),
        ("no-break spaces", text.replace(" = ", "\u{a0}= ").into_bytes()),
        ("no final newline", text.trim_end().as_bytes().to_vec()),
    ] {
        assert_eq!(read(&bytes).unwrap(), expected, "{name}");
    }
}

#[test]
fn unparsable_value_is_reported_with_its_line() {
    let (before, after) = VALID.split_once("\"echo\"").unwrap();
    let old = [before.as_bytes(), b"\"Pr\xfcft\"", after.as_bytes()].concat();
    let line = before.matches('\n').count() + 1;
    let error = read(&old).unwrap_err();
    assert!(error.contains(&format!("stint.toml:{line}:")) && error.contains("UTF-8"), "{error}");
    let (error, line) = error_after_replacing("deadline = \"1m\"", "deadline = 90");
    assert!(error.contains(&format!(":{line}:")) && error.contains("like \"90s\""), "{error}");
}

#[test]
fn actions_file_paths_are_relative_to_it() {
    let dir = tempfile::tempdir().unwrap();
    let (file, separate) = (dir.path().join("stint.toml"), dir.path().join("more/actions.toml"));
    fs::create_dir(dir.path().join("more")).unwrap();
    fs::write(dir.path().join("more/main.key"), "a-test-secret-0123\r\n").unwrap();
    let text = VALID.replace("[worker]\n", "[worker]\nactions_file = \"more/actions.toml\"\n");
    fs::write(&file, &text).unwrap();
    let webhook = "[webhook]\nsecret_files = { main = \"main.key\" }\n";
    let more = "[actions.more]\ncommand = [\"echo\"]\nworking_dir = \"here\"\n";
    fs::write(&separate, format!("{webhook}{more}")).unwrap();
    let actions = Config::of_file(&file).unwrap().worker.unwrap().actions;
    assert_eq!(actions.keys().collect::<Vec<_>>(), ["more", "say"]);
    let expected = dir.path().join("more/here");
    assert_eq!(actions["more"].working_dir.as_deref(), Some(expected.as_path()));
    assert_eq!(all_actions(&Layers::file(&file)).unwrap().len(), 2);

    for (text, expected) in [
        (
            "[actions.say]\ncommand = [\"echo\"]\n",
            "actions.toml:1:10: the action \"say\" is also defined in",
        ),
        ("[actions.a]\ncommand = []\n", "actions.toml:2:11: "),
        ("[replica]\n", "unknown key \"replica\""),
    ] {
        fs::write(&separate, text).unwrap();
        let error = Config::of_file(&file).unwrap_err().to_string();
        assert!(error.contains(expected), "{expected}: {error}");
    }
    fs::remove_file(&separate).unwrap();
    let error = Config::of_file(&file).unwrap_err().to_string();
    assert!(error.contains("stint.toml:") && error.contains("worker.actions_file"), "{error}");
}

#[test]
fn unrunnable_actions_are_reported_with_their_line() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("stint.toml");
    let found = |text: &str| {
        fs::write(&file, text).unwrap();
        let PreflightReport { missing, warnings, .. } = preflight(&Layers::file(&file)).unwrap();
        let join_errors = |errors: &[Error]| {
            errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n")
        };
        (join_errors(&missing), join_errors(&warnings))
    };
    assert_eq!(found(VALID), Default::default());
    let actions = "[actions.a]\ncommand = [\"sh\", \"-c\", \"\u{a0}ls\"]\nuser = \"no-such\"\n\
                   [actions.b]\ncommand = [\"/no/such\"]\nworking_dir = \"there\"\n";
    for before in [VALID, ""] {
        let (missing, warnings) = found(&format!("{before}{actions}"));
        let line = before.matches('\n').count();
        for (at, words) in [
            (3, "actions.a.user: user not found"),
            (5, "actions.b.command: program not found: /no/such"),
            (6, "actions.b.working_dir: directory not found"),
        ] {
            let place = format!("stint.toml:{}:", line + at);
            let is_reported = missing.lines().any(|it| it.contains(&place) && it.contains(words));
            assert!(is_reported, "{place} {words}: {missing}");
        }
        assert!(warnings.contains("line 1 of argument 2"), "{warnings}");
    }
    let off = VALID.replace("[worker]\n", "[worker]\nenabled = false\n");
    assert_eq!(found(&format!("{off}{actions}")), Default::default(), "the worker is disabled");
}

#[test]
fn suspicious_secret_files_get_a_warning() {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir_all(dir.path().join("secrets/team")).unwrap();
    for (name, text) in [
        (
            "worker.toml",
            "[machine]\n[worker]\nsecrets_dir = 'secrets'\n[webhook.secret_files]\na = 'key'",
        ),
        ("key", "0123456789abcdef\n\n"),
        ("secrets/fine", "value\n"),
        ("secrets/team/db", ""),
    ] {
        fs::write(dir.path().join(name), text).unwrap();
    }
    let report = preflight(&Layers::file(&dir.path().join("worker.toml"))).unwrap();
    let [key, db] = report.warnings.try_into().unwrap();
    assert!(key.to_string().contains("key starts or ends with a blank line"), "{key}");
    assert!(db.to_string().contains("team/db is empty"), "{db}");
}
