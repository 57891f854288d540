//! Suggestions for unknown keys, and warnings about shell habits.

use stint_declare::{File, Problem, SourceFile, read};

fn action(keys: &str) -> Result<File, Vec<Problem>> {
    read(&[SourceFile::of_text("", &format!("[actions.a]\n{keys}"))])
}

#[test]
fn an_unknown_key_suggests_the_right_one() {
    for (line, meant) in [
        ("retry = 1", Some("retries")),
        ("env = {}", Some("environment")),
        ("timeout = '1h'", Some("deadline")),
        ("Max-Running = 1", Some("max_running")),
        ("schedule = '@daily'", Some("schedules")),
        ("schedules = [{ schedule = '@daily', timezone = 'UTC' }]", Some("time_zone")),
        ("notify.sucess = 'ops'", Some("success")),
        ("colour = 1", None),
    ] {
        for work in ["shell = 'true'", "steps.b.shell = 'true'"] {
            let message = action(&format!("{work}\n{line}")).unwrap_err().remove(0).message;
            let found =
                message.split_once("did you mean \"").and_then(|(_, rest)| rest.split('"').next());
            assert_eq!(found, meant, "{message}");
        }
    }
}

#[test]
fn text_that_no_shell_reads_has_a_warning() {
    for (keys, expected) in [
        ("shell = '#!/bin/bash'", "add interpreter = \"/bin/bash\""),
        ("shell = '#!/usr/bin/env python3'", "add interpreter = \"python3\""),
        ("shell = '#!/bin/sh -e'", "set the option -e"),
        ("shell = '#!/bin/sh'", ""),
        ("shell = '#!/usr/bin/env bash'\ninterpreter = '/bin/bash'", ""),
        ("shell = 'true'\nenvironment.PATH = '/opt/bin:$PATH'", "$PATH stays literal"),
        ("shell = 'true'\nenvironment.CACHE = '${HOME}/cache'", "$HOME stays literal"),
        ("shell = 'true'\nenvironment.HASH = '$2b$PATHS$'", ""),
    ] {
        let warnings: String = action(keys).unwrap().warnings().collect();
        assert!(warnings.contains(expected), "{keys}: {warnings}");
        assert_eq!(warnings.is_empty(), expected.is_empty(), "{keys}: {warnings}");
    }
}
