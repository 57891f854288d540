//! Fuzz targets for the readers of crontabs and systemd units.

use crate::{InputFile, Options, Tool, import};

/// Turns each byte above 127 into a word of the format, so that random input gets past the first token.
fn text_of(bytes: &[u8], words: &[&str]) -> String {
    let word = |byte: &u8| match byte.checked_sub(128) {
        Some(number) => words[usize::from(number) % words.len()].to_owned(),
        None => char::from(*byte).to_string(),
    };
    bytes.iter().map(word).collect()
}

/// Checks that an import gives an error message, a valid file, or an invalid file with a warning that says
/// so.
fn check(tool: Tool, text: &str) {
    let source = InputFile { text: text.to_owned(), ..InputFile::default() };
    match import(tool, &[source], &Options::default()) {
        Ok(imported) => {
            let file =
                stint_declare::read(&[stint_declare::SourceFile::of_text("", &imported.text)]);
            let is_warned = imported.warnings.iter().any(|one| one.text.contains("will refuse"));
            assert_eq!(file.is_err(), is_warned, "{file:?}\n{text:?}\n{}", imported.text);
        }
        Err(error) => assert!(!error.to_string().is_empty()),
    }
}

#[test]
fn a_crontab_is_refused_or_imported() {
    const WORDS: &[&str] = &[
        "\n0 3 * * * ",
        "\n*/7 1-5,9 * jan MON ",
        "\n0~30 22-6 1 * 7 ",
        "\n@daily ",
        "\n@reboot ",
        "\nMAILTO=",
        "\nPATH=",
        "\nSHELL=",
        "\nCRON_TZ=",
        "\nA=",
        "\n# ",
        "root ",
        "/bin/job ",
        "flock -n /run/lock ",
        "timeout 5 ",
        "cd /srv && ",
        "{secret:s}",
        "\\%",
        "é",
    ];
    check(Tool::Crontab, "@daily /bin/job \0");
    bolero::check!().for_each(|bytes| {
        let text = text_of(bytes, WORDS);
        check(Tool::Crontab, &String::from_utf8_lossy(bytes));
        check(Tool::Crontab, &text);
        check(Tool::Crontab, &format!("0 3 * * * {text}"));
    });
}

#[test]
fn a_systemd_unit_is_refused_or_imported() {
    const WORDS: &[&str] = &[
        "\n[Timer]",
        "\n[Service]",
        "\n# /etc/systemd/system/a.service.d/b.conf\n",
        "\nOnCalendar=",
        "\nOnUnitActiveSec=",
        "\nRandomizedDelaySec=",
        "\nExecStart=",
        "\nExecStartPre=",
        "\nEnvironment=",
        "\nUser=",
        "\nWorkingDirectory=",
        "\nTimeoutStartSec=",
        "Mon..Fri ",
        "*-*~1 ",
        "6:0/15",
        "1.5h",
        "/bin/job ",
        "A=b ",
        "${A}",
        "%n",
        "\\x2d",
        "\\\n",
        "é",
    ];
    bolero::check!().for_each(|bytes| {
        let text = text_of(bytes, WORDS);
        let (timer, service) = text.split_once('\0').unwrap_or(("", &text));
        check(Tool::Systemd, &String::from_utf8_lossy(bytes));
        check(
            Tool::Systemd,
            &format!(
                "# /etc/systemd/system/a.timer\n[Timer]\nOnCalendar=daily\n{timer}\n\
                 # /etc/systemd/system/a.service\n[Service]\nExecStart=/bin/job {service}"
            ),
        );
    });
}
