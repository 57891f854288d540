//! Reads the input of `stint import` from a file, a directory or standard input.

use std::fmt::Display;
use std::fs;
use std::io::{self, IsTerminal as _};
use std::path::{Path, PathBuf};

use stint_console::usage::Usage;
use stint_import::{InputFile, Options, Tool};

use crate::print;

/// Reads the input files, sorted by name. Records the input's name and any skipped files in `options`.
pub(super) fn read(
    tool: Tool,
    file: &Path,
    options: &mut Options,
) -> Result<Vec<InputFile>, Usage> {
    if file == Path::new("-") {
        if io::stdin().is_terminal() {
            print::note("reading from the terminal; press Ctrl-D to finish");
        }
        let text = stint_text::read_from(io::stdin()).map_err(|error| unreadable(file, &error))?;
        return Ok(vec![InputFile { text, ..InputFile::default() }]);
    }
    // Resolve only the directory, because cron and systemd use a symlink's own name.
    let absolute = match file.parent().filter(|_| !file.is_dir()) {
        Some(parent) => fs::canonicalize(parent.join(".")).map(|parent| parent.join(name(file))),
        None => fs::canonicalize(file),
    };
    let absolute = absolute.map_err(|error| unreadable(file, &error))?;
    if file.is_dir() {
        options.input_name = Some(name(&absolute));
        return directory(tool, &absolute, options);
    }
    // The name of a pipe, such as /dev/fd/63, is meaningless.
    let stem = file.file_stem().filter(|_| file.is_file());
    options.input_name = stem.map(|stem| stem.to_string_lossy().into_owned());
    // A unit is named after its file, even if it is the only input.
    let label = (tool == Tool::Systemd).then(|| name(file));
    let text = stint_text::read(file).map_err(|error| unreadable(file, &error))?;
    let path = Some(absolute.to_string_lossy().into_owned());
    Ok(vec![InputFile { name: label, path, text }])
}

fn directory(tool: Tool, dir: &Path, options: &mut Options) -> Result<Vec<InputFile>, Usage> {
    let mut sources = Vec::new();
    for file in entries(dir)? {
        let label = name(&file);
        let has_drop_ins = ["timer.d", "service.d"].iter().any(|end| label.ends_with(end));
        if tool == Tool::Systemd && has_drop_ins && file.is_dir() {
            for drop_in in entries(&file)? {
                let label = format!("{label}/{}", name(&drop_in));
                if drop_in.is_file() && drop_in.extension().is_some_and(|end| end == "conf") {
                    sources.push(source(&drop_in, label)?);
                } else {
                    options
                        .skipped
                        .push(format!("{label}: not imported, because it is not a .conf file."));
                }
            }
            continue;
        }
        let reason = stint_import::skip_reason(tool, options.cron, &label);
        match reason.or((!file.is_file()).then_some("it is not a regular file")) {
            Some(reason) => {
                options.skipped.push(format!("{label}: not imported, because {reason}."));
            }
            None => sources.push(source(&file, label)?),
        }
    }
    Ok(sources)
}

fn entries(dir: &Path) -> Result<Vec<PathBuf>, Usage> {
    let entries = fs::read_dir(dir).and_then(|all| all.map(|entry| Ok(entry?.path())).collect());
    let mut files: Vec<_> = entries.map_err(|error: io::Error| unreadable(dir, &error))?;
    files.sort();
    Ok(files)
}

fn source(file: &Path, label: String) -> Result<InputFile, Usage> {
    let text = stint_text::read(file).map_err(|error| unreadable(file, &error))?;
    Ok(InputFile { name: Some(label), path: Some(file.to_string_lossy().into_owned()), text })
}

fn name(file: &Path) -> String {
    file.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

fn unreadable(file: &Path, error: &dyn Display) -> Usage {
    Usage(format!("{}: {error}", file.display()))
}
