//! The `[cluster.backup]` table.

use stint_declare::{File, SourceFile, read, write};

const TABLE: &str = "[cluster.backup]\nschedule = '@daily'\ndirectory = '/b'\n";

fn parse(text: &str) -> Result<File, String> {
    read(&[SourceFile::of_text("jobs.toml", text)]).map_err(|all| format!("{all:?}"))
}

#[test]
fn an_export_has_the_table_again() {
    for more in [
        "",
        "time_zone = 'Europe/Berlin'\nkeep = 3\ncopy = '''\ncp \"${STINT_BACKUP}\" /c\nsync'''\nwhere = 'vault'\n\
         environment.KEY = '{secret:key}'\nuser = 'backup'\ndeadline = '2h'\nretries = 1",
        "[cluster]\ngrace = '30s'",
        "[actions.'cluster.backup']\nslow = '1h'\nschedules = [{ name = 'noon', schedule = '0 12 * * *' }]",
    ] {
        let file = parse(&format!("{TABLE}{more}")).unwrap();
        let text = write(&file);
        assert!(text.contains("[cluster.backup]") && !text.contains("command"), "{text}");
        assert_eq!(parse(&text), Ok(file), "{text}");
    }
}

#[test]
fn an_export_keeps_a_pause() {
    let mut file = parse(TABLE).unwrap();
    file.schedules[0].paused = Some(true);
    assert_eq!(parse(&write(&file)), Ok(file));
}

#[test]
fn the_table_does_not_replace_the_clusters_alerts() {
    assert!(parse(TABLE).unwrap().rules.is_empty());
}

#[test]
fn a_mistake_names_its_key() {
    for (text, expected) in [
        (TABLE.replace("/b", "b"), "cluster.backup.directory: must be an absolute"),
        (TABLE.replace("@daily", "often"), "cluster.backup.schedule"),
        (TABLE.replace("directory", "#"), "missing key"),
        (format!("{TABLE}keep = 0"), "cluster.backup.keep: 0 is out of range"),
        (format!("{TABLE}time_zone = 'Mars'"), "cluster.backup.time_zone"),
        (format!("{TABLE}copy = ' '"), "cluster.backup.copy: the script is empty"),
        (format!("{TABLE}copy = 'up {{secret:key}}'"), "would stay literal text"),
        (format!("{TABLE}environment.STINT_TOKEN = 'a'"), "STINT_TOKEN"),
        (format!("{TABLE}[actions.'cluster.backup']\nshell = 'true'"), "also declare"),
        ("cluster.backup = true".to_owned(), "expected a table"),
    ] {
        let error = parse(&text).unwrap_err();
        assert!(error.contains(expected), "{text}: {error}");
    }
}
