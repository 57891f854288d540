//! An installed program that a test replaces, as a package manager does.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

use crate::support::program::{CommandOutput, stint, under_test};
use crate::support::wait_for;

/// A directory whose `stint` starts out as a link to the program under test.
pub(crate) struct Installation(TempDir);

impl Installation {
    pub(crate) fn new() -> Self {
        let installation = Self(TempDir::new().expect("no temp dir"));
        symlink(under_test(), installation.program()).expect("I/O error");
        installation
    }

    pub(crate) fn program(&self) -> PathBuf {
        self.file("stint")
    }

    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub(crate) fn touch(&self, name: &str) {
        fs::write(self.file(name), "").expect("I/O error");
    }

    pub(crate) fn wait_for(&self, name: &str) {
        wait_for(name, || fs::metadata(self.file(name)));
    }

    /// Returns shell code that waits for a file of this directory, or for the end of the test.
    pub(crate) fn shell_wait(&self, name: &str) -> String {
        let dir = self.0.path().display();
        format!("while [ -d {dir} ] && [ ! -e {dir}/{name} ]; do sleep 0.05; done")
    }

    /// Replaces the program with a link to another.
    pub(crate) fn link_to(&self, program: &Path) {
        symlink(program.canonicalize().expect("no program"), self.file("new")).expect("I/O error");
        fs::rename(self.file("new"), self.program()).expect("I/O error");
    }

    /// Replaces the program with a shell script, in which `$REAL` is the program under test.
    pub(crate) fn install(&self, script: &str) {
        let text = format!("#!/bin/sh\nREAL='{}'\n{script}\n", under_test().display());
        // Write it from a child process. Another test's fork could inherit our open file and make it busy.
        let written = Command::new("sh")
            .args(["-ec", r#"printf %s "$1" > "$0.new"; chmod +x "$0.new"; mv "$0.new" "$0""#])
            .arg(self.program())
            .arg(text)
            .status();
        assert!(written.expect("spawn failed").success());
    }

    /// Installs a version that passes the check, and then creates `switching` and waits for `go` before it starts.
    fn install_paused(&self) {
        // A shell would unblock all signals while it waits.
        let pause = r#"$dir = shift; open FILE, ">$dir/switching";
            select undef, undef, undef, 0.05 while -d $dir and not -e "$dir/go"; exec @ARGV"#;
        self.install(&format!(
            r#"case "$*" in *--check-upgrade) exec "$REAL" "$@" ;; esac
            exec perl -e '{pause}' {} "$REAL" "$@""#,
            self.0.path().display()
        ));
    }

    /// Upgrades a process to the paused version, and calls `meanwhile` when neither version runs.
    pub(crate) fn upgrade_paused(&self, pid: u32, meanwhile: impl FnOnce()) -> CommandOutput {
        self.install_paused();
        let upgrading = std::thread::spawn(move || upgrade(pid));
        wait_for("the switch", || {
            let is_due = self.file("switching").exists() || upgrading.is_finished();
            is_due.then_some(()).ok_or("the old program")
        });
        if !upgrading.is_finished() {
            meanwhile();
        }
        self.touch("go");
        upgrading.join().expect("thread panicked")
    }
}

/// Runs `stint upgrade` for a process.
pub(crate) fn upgrade(pid: u32) -> CommandOutput {
    stint(&["upgrade", "--pid", &pid.to_string()])
}
