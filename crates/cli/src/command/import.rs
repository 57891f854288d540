//! `stint import`: converts the files of another scheduler to a file of actions with their schedules.

use stint_console::args::import::Command;
use stint_console::exit::Exit;
use stint_console::usage::Usage;
use stint_import::{Imported, Tool, Warning};
use stint_schedule::Zone;

use crate::print::{self, counted};

mod host;
mod input;

/// Maximum warnings in the summary. The output contains all of them.
const WARNINGS_MAX: usize = 50;

/// Maximum actions that the summary names for one warning.
const ACTIONS_MAX: usize = 3;

pub(crate) fn run(command: Command) -> anyhow::Result<Exit> {
    let (tool, input, mut options) = command.into_parts();
    options.time_zone = input.time_zone;
    options.host = input.host;
    if matches!(tool, Tool::Crontab | Tool::Systemd) {
        let this_host = host::name();
        if options.host.is_none() || options.host == this_host {
            host::add_settings(tool, &mut options);
        }
        if options.host.is_none() && !input.anywhere {
            let unknown =
                || Usage("this host has no name: use --host NAME or --anywhere".to_owned());
            options.host = Some(this_host.ok_or_else(unknown)?);
        }
        options.time_zone = options.time_zone.or_else(|| Zone::system().name().map(str::to_owned));
    }
    let sources = input::read(tool, &input.file, &mut options)?;
    let imported = stint_import::import(tool, &sources, &options).map_err(|error| {
        for skipped in options.skipped.iter().take(WARNINGS_MAX) {
            print::note(&print::plain(&format!("warning: {skipped}")));
        }
        Usage(format!("{}: {error}", input.file.display()))
    })?;
    print::text(&imported.text)?;
    for line in summary(&imported) {
        print::note(&print::plain(&line));
    }
    Ok(Exit::Done)
}

/// Returns the lines for standard error: the assumptions, the differences, and the counts.
fn summary(imported: &Imported) -> Vec<String> {
    let Imported { actions, schedules, notes, warnings, paused, .. } = imported;
    let mut lines: Vec<_> = notes.iter().map(|note| format!("note: {note}")).collect();
    lines.extend(warnings.iter().take(WARNINGS_MAX).map(warning));
    let count = format!("{} with {}", counted(*actions, "action"), counted(*schedules, "schedule"));
    lines.push(match warnings.len() {
        0 => count,
        all @ ..=WARNINGS_MAX => format!("{count}; {}", counted(all, "warning")),
        all => format!("{count}; {all} warnings, the rest of which are comments in the output"),
    });
    if !paused.is_empty() {
        lines.push(format!(
            "paused until you have added what the warnings name: {}",
            paused.join(", ")
        ));
    }
    lines
}

fn warning(Warning { actions, text }: &Warning) -> String {
    let named = actions.get(..ACTIONS_MAX).unwrap_or(actions).join(", ");
    match actions.len() {
        0 => format!("warning: {text}"),
        1..=ACTIONS_MAX => format!("warning: {named}: {text}"),
        all => format!("warning: {named} and {} more: {text}", all - ACTIONS_MAX),
    }
}
