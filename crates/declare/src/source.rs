//! Loads declarations from a file, a directory or standard input.

mod positions;

use std::borrow::Cow;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::error::KeyError;
use crate::problem::Problem;

/// The text of one jobs file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SourceFile {
    /// The file name for messages.
    pub name: String,
    pub text: String,
    /// The base directory for files that the text refers to. If `None`, the text is untrusted and no files
    /// are read.
    pub dir: Option<PathBuf>,
}

/// The extension of jobs files.
const EXTENSION: &str = "toml";

impl SourceFile {
    /// Creates a source that may not refer to other files.
    pub fn of_text(name: &str, text: &str) -> Self {
        Self { name: name.to_owned(), text: text.to_owned(), dir: None }
    }

    /// Loads a file, all `.toml` files of a directory in name order, or standard input if `path` is `-`.
    ///
    /// # Errors
    /// Returns a problem for each file that cannot be read.
    pub fn load(path: &Path) -> Result<Vec<Self>, Vec<Problem>> {
        if path == Path::new("-") {
            let read = stint_text::read_from(io::stdin());
            let one = Self::from_read("standard input", Path::new("."), read);
            return one.map(|one| vec![one]).map_err(|problem| vec![problem]);
        }
        let name = path.display().to_string();
        let files = if path.is_dir() {
            let files = list_files(path);
            files.map_err(|error| {
                vec![Problem::of_file(&name, format!("cannot be read: {error}"))]
            })?
        } else {
            vec![path.to_owned()]
        };
        if files.is_empty() {
            let what = format!("this directory has no .{EXTENSION} files");
            return Err(vec![Problem::of_file(&name, what)]);
        }
        let (mut sources, mut problems) = (Vec::new(), Vec::new());
        for file in files {
            let dir = file.parent().unwrap_or(Path::new("."));
            match Self::from_read(&file.display().to_string(), dir, stint_text::read(&file)) {
                Ok(source) => sources.push(source),
                Err(problem) => problems.push(problem),
            }
        }
        if problems.is_empty() { Ok(sources) } else { Err(problems) }
    }

    fn from_read(
        name: &str,
        dir: &Path,
        read: Result<String, stint_text::Error>,
    ) -> Result<Self, Problem> {
        let text = read.map_err(|error| match error {
            stint_text::Error::Malformed { line, column, reason } => {
                Problem { file: name.to_owned(), line, column, message: reason }
            }
            error @ (stint_text::Error::Unreadable(_)
            | stint_text::Error::TooLarge
            | stint_text::Error::Pem(_)) => Problem::of_file(name, error.to_string()),
        })?;
        let text = stint_text::normalize_spaces(Cow::Owned(text)).into_owned();
        Ok(Self { name: name.to_owned(), text, dir: Some(dir.to_owned()) })
    }

    pub(crate) fn problem(&self, err: KeyError) -> Problem {
        Problem::new(&self.name, &self.text, err)
    }
}

fn list_files(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir)? {
        let file = entry?.path();
        let is_hidden =
            file.file_name().is_some_and(|name| name.to_string_lossy().starts_with('.'));
        if !is_hidden
            && file.extension().is_some_and(|ending| ending == EXTENSION)
            && file.is_file()
        {
            files.push(file);
        }
    }
    files.sort();
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_files_of_a_directory() {
        let dir = tempfile::tempdir().unwrap();
        let save = |name: &str, bytes: &[u8]| fs::write(dir.path().join(name), bytes).unwrap();
        save("b.toml", b"\xef\xbb\xbf[actions.a]\r\nshell\xc2\xa0= 'a'\r\n");
        save("a.toml", b"[calendars.feasts]\nfile = 'feasts.ics'\n");
        save("feasts.ics", b"BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VEVENT\r\nSUMMARY:Feast\r\nDTSTART;VALUE=DATE:20261225\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n");
        save(".c.toml", b"no");
        let sources = SourceFile::load(dir.path()).unwrap();
        assert_eq!(sources.len(), 2);
        let file = crate::read(&sources).unwrap();
        assert_eq!((file.actions.len(), file.calendars["feasts"].dates.len()), (1, 1));
        save("d.toml", b"# fine\n# Pr\xfcft\n");
        let problems = SourceFile::load(dir.path()).unwrap_err();
        assert!(problems[0].to_string().contains("d.toml:2:5: not UTF-8"), "{problems:?}");
        assert!(SourceFile::load(&dir.path().join("none")).is_err());
    }
}
