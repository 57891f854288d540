//! Fuzz targets for declarations, command templates and webhook templates.

use crate::{CommandLine, SourceFile, read, toml_string, write};

/// Turns each byte above 127 into a word of the format, so that random input gets past the first token.
fn text_of(bytes: &[u8], words: &[&str]) -> String {
    let word = |byte: &u8| match byte.checked_sub(128) {
        Some(number) => words[usize::from(number) % words.len()].to_owned(),
        None => char::from(*byte).to_string(),
    };
    bytes.iter().map(word).collect()
}

/// Reads a text. What is accepted must mean the same after an export.
fn checked(text: &str) -> Option<crate::File> {
    match read(&[SourceFile::of_text("jobs.toml", text)]) {
        Ok(file) => {
            let exported = write(&file);
            let again = read(&[SourceFile::of_text("export", &exported)]);
            assert_eq!(again.map(|again| write(&again)), Ok(exported), "{text}");
            Some(file)
        }
        Err(problems) => {
            assert!(problems.iter().any(|problem| problem.file == "jobs.toml"), "{text}");
            None
        }
    }
}

#[test]
fn declarations_are_refused_or_survive_an_export() {
    const WORDS: &[&str] = &[
        "\nset = 's'",
        "\n[defaults]\ntime_zone = 'Asia/Tokyo'",
        "\n[actions.a]\nshell = 'true'",
        "\n[actions.b]\ncommand = ['echo', '{param:p}']",
        "\n[[actions.a.schedules]]\nschedule = '0 3 * * *'",
        "\n[calendars.c]\ndates = [2027-01-01]",
        "\n[notifiers.n]\nwebhook = { url = 'https://example.org', form = 'slack' }",
        "\n[limits.l]\nmax_running = 1",
        "\n[checks.c]\nexpect_every = '1h'",
        "\n[action_configs.a]\nparameters = { p = 1 }",
        "\nnotify = { failure = 'n' }",
        "\nparameters.p = { pattern = 'a+' }",
        "\nconcurrency_key = '{param:p}'",
        "\nwhere = 'gpu'",
        "\nname = 'x'",
        "\nexcept = ['c']",
        "\ndeadline = '1m'",
        "\nretries = 1",
        "\n#",
        "é",
    ];
    bolero::check!().for_each(|bytes| {
        checked(&String::from_utf8_lossy(bytes));
        checked(&text_of(bytes, WORDS));
    });
}

const PLACEHOLDERS: &[&str] =
    &["{", "}", "{param:p}", "{secret:s}", "{param:", "{secret:", "{title}", "{output}", "\"", "é"];

#[test]
fn a_command_template_is_refused_or_can_be_filled() {
    bolero::check!().for_each(|bytes| {
        let text = text_of(bytes, PLACEHOLDERS);
        let elements: Vec<_> = text.split('\n').map(str::to_owned).collect();
        let Ok(command) = CommandLine::parse(&elements) else { return };
        let parameters = command.parameters().map(|name| (name.to_owned(), "x".to_owned()));
        let filled = command.arguments(&parameters.collect(), &|_| Ok("x".to_owned()));
        assert_eq!(filled.map(|all| all.len() + 1), Ok(elements.len()), "{text}");
    });
}

#[test]
fn a_webhook_template_is_refused_or_survives_an_export() {
    let notifier = |body: &str| {
        let body = toml_string(&format!("{{\"text\": \"{body}\"}}"));
        format!("[notifiers.n]\nwebhook = {{ url = 'https://example.org', template = {body} }}")
    };
    assert!(checked(&notifier("{title}")).is_some());
    bolero::check!().for_each(|bytes| {
        checked(&notifier(&text_of(bytes, PLACEHOLDERS)));
    });
}
