//! Suggestions for unknown keys, and errors for shell habits.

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
fn text_that_would_stay_literal_is_refused() {
    for (keys, expected) in [
        ("shell = 'echo {secret:db}'", "write {{secret:db}}"),
        ("shell = 'echo {{param:a}} {scheduled:date-1d|%Y/%m}'", "STINT_SCHEDULED_DATE"),
        ("shell = 'echo ${secret:-x} {item} {a,b}'", ""),
        ("shell = \"# uses {secret:db}\\ntrue\"", ""),
        ("shell = 'true'\nenvironment.PATH = '/opt/bin:$PATH'", "write $$PATH"),
        ("shell = 'true'\nenvironment = { A = '${B}/a', B = '{secret:b}' }", "$B is not expanded"),
        ("shell = 'true'\nenvironment.A = '{param:a}'", "STINT_PARAM_NAME"),
        ("shell = 'true'\nenvironment.HASH = '$2b$PATHS$'", ""),
        ("shell = 'rm -r ${STINT_WORKSPACE}/*'", "${STINT_WORKSPACE:?}"),
        ("shell = 'rm -r ${STINT_WORKSPACE:?}/*'", ""),
        ("shell = '#!/usr/bin/awk -f'", "put the script in a file"),
    ] {
        let errors: String =
            action(keys).err().into_iter().flatten().map(|it| it.message).collect();
        assert!(
            errors.contains(expected) && errors.is_empty() == expected.is_empty(),
            "{keys}: {errors}"
        );
    }
}

#[test]
fn escaped_text_is_written_as_it_was_read() {
    let keys = "shell = \"echo {{secret:a}}{{{param:b}}} ${{param:c}}\"\nenvironment.A = \"$$$$HOME $$A {{param:b}} $x\"\n";
    let file = action(keys).unwrap();
    assert_eq!(file.actions["a"].environment["A"], "$$HOME $A {param:b} $x");
    assert_eq!(read(&[SourceFile::of_text("", &stint_declare::write(&file))]), Ok(file));
}

#[test]
fn the_first_line_of_a_script_chooses_its_interpreter() {
    for (line, expected) in [
        ("#!/bin/bash", "/bin/bash -c"),
        ("#! /bin/sh -e -", "/bin/sh -e -c"),
        ("#!/usr/bin/env -S python3.12 -u", "python3.12 -u -c"),
        ("#!/usr/bin/env node", "node -e"),
    ] {
        let file = action(&format!("shell = '{line}'\ninterpreter = '/bin/zsh'")).unwrap();
        assert_eq!(file.actions["a"].command.elements().join(" "), format!("{expected} {line}"));
    }
    // An upgrade does not change what a stored action runs.
    let stored = stint_declare::Action::parse("a", "shell = '#!/bin/bash'").unwrap();
    assert_eq!(stored.command.program(), "/bin/sh");
}
