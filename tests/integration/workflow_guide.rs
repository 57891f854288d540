//! Runs the workflow guides: their files, their commands and the output that they show.

#![cfg(all_tests)]

use std::fs;
use std::process::{Command, Stdio};

use crate::support::cluster::path;
use crate::support::program::under_test;
use crate::support::{Cluster, Options, read_repository_file};

/// The line that the script prints after each command, followed by the exit code.
const END: &str = "@exit ";

/// A command of the guide, and the lines that follow it there.
struct Example {
    command: String,
    output: Vec<String>,
}

/// Returns the contents of the fenced blocks in this language.
fn blocks<'a>(guide: &'a str, language: &'a str) -> impl Iterator<Item = &'a str> {
    guide
        .split("```")
        .skip(1)
        .step_by(2)
        .filter_map(move |it| it.strip_prefix(language)?.strip_prefix('\n'))
}

fn examples(guide: &str) -> Vec<Example> {
    let mut all: Vec<Example> = Vec::new();
    for line in blocks(guide, "console").flat_map(str::lines) {
        match line.strip_prefix("$ ") {
            Some(command) => all.push(Example { command: command.to_owned(), output: Vec::new() }),
            None => all.last_mut().expect("output before a command").output.push(line.to_owned()),
        }
    }
    all
}

/// Returns the words of a line, without the ids and durations that differ between runs.
fn stable_words(line: &str) -> Vec<&str> {
    let is_id =
        |word: &str| word.len() >= 8 && word.bytes().all(|it| it.is_ascii_hexdigit() || it == b'-');
    let is_duration =
        |word: &str| word.starts_with(|c: char| c.is_ascii_digit()) && word.ends_with('s');
    line.split_whitespace().filter(|word| !is_id(word) && !is_duration(word)).collect()
}

#[test]
fn every_command_of_the_guide_does_what_it_shows() {
    follow("docs/guides/workflows.md");
}

#[test]
fn every_command_of_the_daily_load_does_what_it_shows() {
    follow("docs/guides/daily-load.md");
}

#[test]
fn the_backfill_guide_exports_every_day() {
    follow("docs/guides/backfill.md");
}

fn follow(page: &str) {
    let cluster =
        Cluster::start(&Options { worker: "declared_actions = true", ..Options::one_replica() });
    cluster.wait_for_newest_level();
    let guide = read_repository_file(page);
    let guide = guide.replace("/tmp/etl", path(&cluster.dir().join("etl")));
    for file in blocks(&guide, "toml").chain(blocks(&guide, "sh")) {
        let name =
            file.lines().next().and_then(|line| line.strip_prefix("# ")).expect("no file name");
        fs::write(cluster.dir().join(name), file).expect("I/O error");
    }
    let examples = examples(&guide);
    let commands =
        examples.iter().map(|example| format!("{}\necho \"{END}$?\"\n", example.command));
    let script = format!(
        "exec 2>&1\nstint() {{ \"$PROGRAM\" \"$@\"; }}\n{}",
        commands.collect::<Vec<_>>().concat()
    );

    let shell = Command::new("timeout")
        .args(["120", "sh", "-c", &script])
        .current_dir(cluster.dir())
        .env("LC_ALL", "C")
        .env("PROGRAM", under_test())
        .env("STINT_ADDRESS", cluster.addresses())
        .stdin(Stdio::null())
        .output()
        .expect("cannot run the shell");

    let transcript = String::from_utf8(shell.stdout).expect("invalid UTF-8");
    let mut lines = transcript.lines();
    for Example { command, output } in &examples {
        let mut shown = output.iter().peekable();
        let code = lines.find_map(|line| {
            shown.next_if(|shown| stable_words(shown) == stable_words(line));
            line.strip_prefix(END)
        });
        assert_eq!(code, Some("0"), "{command}\n{transcript}");
        assert_eq!(shown.next(), None, "{command} did not print this\n{transcript}");
    }
}
