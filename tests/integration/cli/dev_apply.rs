//! `stint dev --apply`.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Instant;

use rustix::process::Signal;

use crate::support::TIMEOUT;
use crate::support::program::{STINT, signal, stint, stint_with_stdin};

/// A `stint dev --apply` process, with both of its output streams.
struct DevProcess {
    child: Child,
    address: String,
    lines: Receiver<String>,
}

impl DevProcess {
    /// Starts the cluster in `dir`. Each test passes its own `slot`, below 5, which selects the ports.
    fn start(dir: &Path, file: &str, slot: u32) -> Self {
        // Stay above the ports of the `dev` tests, and below the ephemeral range.
        let base = 30_100 + std::process::id() % 80 * 30 + slot * 6;
        let (reader, writer) = std::io::pipe().expect("no pipe");
        let child = Command::new(STINT)
            .current_dir(dir)
            .args(["dev", "--apply", file, "--data-dir", "data"])
            .args(["--client-port", &base.to_string(), "--peer-port", &(base + 3).to_string()])
            .stdin(Stdio::null())
            .stdout(writer.try_clone().expect("I/O error"))
            .stderr(writer)
            .spawn()
            .expect("spawn failed");
        let (sender, lines) = channel();
        std::thread::spawn(move || {
            BufReader::new(reader)
                .lines()
                .map_while(Result::ok)
                .try_for_each(|line| sender.send(line))
        });
        Self { child, address: format!("127.0.0.1:{base}"), lines }
    }

    /// Returns the next line that contains `expected`.
    #[track_caller]
    fn next(&self, expected: &str) -> String {
        let (began, mut skipped) = (Instant::now(), Vec::new());
        while let Ok(line) = self.lines.recv_timeout(TIMEOUT.saturating_sub(began.elapsed())) {
            if line.contains(expected) {
                return line;
            }
            skipped.push(line);
        }
        panic!("no line with {expected:?} in {skipped:#?}");
    }

    fn call(&self, args: &[&str], input: &str) -> String {
        stint_with_stdin(&[&["--address", self.address.as_str()], args].concat(), input)
            .assert_code(0)
            .out
    }
}

impl Drop for DevProcess {
    fn drop(&mut self) {
        signal(self.child.id(), Signal::INT);
        let status = self.child.wait().expect("wait failed");
        assert!(status.success() || std::thread::panicking(), "{status}");
    }
}

fn scheduled(action: &str) -> String {
    format!("[actions.{action}]\nshell = 'true'\nschedules = [{{ schedule = '@every 1s' }}]\n")
}

fn save(dir: &Path, name: &str, text: &str) {
    fs::write(dir.join(name), text).expect("I/O error");
}

#[test]
fn only_valid_saves_replace_the_running_version() {
    let temporary = tempfile::tempdir().expect("no temp dir");
    let dir = temporary.path();
    save(dir, "jobs.toml", include_str!("../../../examples/jobs.toml"));
    let dev = DevProcess::start(dir, "jobs.toml", 0);
    dev.next(&format!("The page is at http://{}/", dev.address));
    dev.next(" hello done ");
    dev.next("    Hello from ");
    let good = dev.call(&["export"], "");

    for (text, message) in [
        ("[actions.a]\nshell = 'true'\nretrys = 1\n", "jobs.toml:3:"),
        ("[actions.a]\nshell = 'true'\n\nnotify = { failure = 'missing' }\n", "jobs.toml:4:"),
        ("", "jobs.toml is empty"),
    ] {
        save(dir, "jobs.toml", text);
        dev.next(message);
    }
    fs::remove_file(dir.join("jobs.toml")).expect("I/O error");
    dev.next("cannot be read");
    assert_eq!(dev.call(&["export"], ""), good);
    dev.next(" hello done ");

    save(dir, "jobs.toml", &scheduled("aa"));
    dev.next("- action hello");
    dev.next(" aa done ");
    signal(dev.child.id(), Signal::HUP);
    save(dir, "jobs.new", &scheduled("bb"));
    fs::rename(dir.join("jobs.new"), dir.join("jobs.toml")).expect("I/O error");
    dev.next(" bb done ");
}

#[cfg(all_tests)]
#[test]
fn a_restart_prunes_only_the_files_declarations() {
    let temporary = tempfile::tempdir().expect("no temp dir");
    let dir = temporary.path();
    save(dir, "jobs.toml", &format!("set = 'shop'\n{}", scheduled("previous")));
    let dev = DevProcess::start(dir, "jobs.toml", 1);
    dev.next("applied jobs.toml");
    dev.call(&["apply", "-"], "[actions.manual]\nshell = 'true'\n");
    drop(dev);

    save(dir, "jobs.toml", &scheduled("current"));
    let dev = DevProcess::start(dir, "jobs.toml", 1);
    dev.next(" current done ");
    let declared = dev.call(&["export"], "");
    assert!(declared.contains("actions.manual"), "{declared}");
    assert!(!declared.contains("previous"), "{declared}");
}

#[cfg(all_tests)]
#[test]
fn a_directory_is_watched_with_its_calendar_files() {
    let temporary = tempfile::tempdir().expect("no temp dir");
    let dir = temporary.path();
    save(dir, "jobs.toml", "[calendars.feasts]\nfile = 'feasts.ics'\n");
    let dev = DevProcess::start(dir, ".", 2);
    dev.next("jobs.toml:2:");
    for day in [25, 26] {
        let event =
            format!("BEGIN:VEVENT\nSUMMARY:Feast\nDTSTART;VALUE=DATE:203012{day}\nEND:VEVENT");
        save(dir, "feasts.ics", &format!("BEGIN:VCALENDAR\nVERSION:2.0\n{event}\nEND:VCALENDAR\n"));
        dev.next(&format!("+ 2030-12-{day}"));
    }
    save(dir, "more.toml", &scheduled("added"));
    dev.next(" added done ");
}

#[cfg(all_tests)]
#[test]
fn jobs_cannot_flood_or_control_the_terminal() {
    let temporary = tempfile::tempdir().expect("no temp dir");
    let dir = temporary.path();
    // `count` is also the name of a demo action, which must not take its place.
    let shell = r"seq 100; printf 'a\033[2J\rb%0900d\n' 0; exit 3";
    save(dir, "jobs.toml", &format!("[actions.count]\nshell = '''{shell}'''\n"));
    let dev = DevProcess::start(dir, "jobs.toml", 3);
    dev.next("applied jobs.toml");
    dev.call(&["job", "submit", "count"], "");
    dev.next(" count error: ");
    dev.next(" earlier lines: ");
    assert!(dev.next("    a\u{fffd}[2J\u{fffd}b").ends_with("0…"));

    dev.call(&["job", "submit", "--from", "-"], &"{\"action\":\"noop\"}\n".repeat(300));
    let (mut printed, mut counted) = (0, 0);
    while printed + counted < 300 {
        let line = dev.next("job");
        match line.split_once(" more job") {
            Some((count, _)) => counted += count.parse::<u32>().expect("invalid count"),
            None => printed += 1,
        }
    }
    assert_eq!(printed + counted, 300);
    assert!(counted > 0, "all jobs were printed");
}

#[cfg(all_tests)]
#[test]
fn a_path_that_cannot_be_watched_is_a_usage_error() {
    for path in ["/nonexistent/jobs.toml", "-", "/dev/null"] {
        let run = stint(&["dev", "--apply", path]).assert_code(2);
        assert!(run.err.contains(&format!("--apply {path}: ")), "{run:?}");
    }
}
