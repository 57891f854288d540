//! Drives `stint top` with key presses on a real pseudo-terminal, and reads its screen.

use std::io::{Read as _, Write as _};
use std::num::NonZeroU16;
use std::process::Child;
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::JoinHandle;

use pty_process::Size;
use pty_process::blocking::{Command, Pts, Pty};
use rustix::process::Signal;
use rustix::termios::Termios;
use vt100::{Color, Parser};

use crate::support::program::{STINT, signal, stint};
use crate::support::{Cluster, Options, lock, wait_for};

const ROWS: u16 = 24;
const COLUMNS: u16 = 80;
const ACTIONS: &str = r#"
[actions.say]
command = ["sh", "-c", "for i in $(seq 0 300); do echo word $i; [ -e \"$1\" ] || sleep 0.05; done", "--", "{param:fast}"]
"#;

/// A terminal that runs `stint top`.
struct Terminal {
    pty: Arc<Pty>,
    /// Held open, so that the terminal's state can be inspected after the program exits.
    _pts: Pts,
    before: String,
    child: Child,
    state: Arc<Mutex<ScreenState>>,
    reader: Option<JoinHandle<()>>,
}

/// The screen, and every message that has appeared in its status line.
struct ScreenState {
    parser: Parser,
    status_lines: Vec<String>,
}

impl Terminal {
    fn open(args: &[&str], env_vars: &[(&str, &str)]) -> Self {
        let (pty, pts) = pty_process::blocking::open().expect("no pty");
        pty.resize(Size::new(ROWS, COLUMNS)).expect("I/O error");
        let before = modes(&pty);
        let mut command = Command::new(STINT).args(args).arg("top").env("TERM", "xterm-256color");
        for variable in ["STINT_ADDRESS", "STINT_CA", "STINT_TOKEN", "NO_COLOR"] {
            command = command.env_remove(variable);
        }
        let child =
            command.envs(env_vars.iter().copied()).spawn_borrowed(&pts).expect("spawn failed");
        let size = |n| NonZeroU16::new(n).expect("out of range");
        let parser = Parser::new(size(ROWS), size(COLUMNS), 0);
        let state = Arc::new(Mutex::new(ScreenState { parser, status_lines: Vec::new() }));
        let pty = Arc::new(pty);
        let (from, to) = (Arc::clone(&pty), Arc::clone(&state));
        let reader = std::thread::spawn(move || read(&from, &to));
        Self { pty, _pts: pts, before, child, state, reader: Some(reader) }
    }

    fn state(&self) -> MutexGuard<'_, ScreenState> {
        lock(&self.state)
    }

    fn press(&self, keys: &str) {
        (&*self.pty).write_all(keys.as_bytes()).expect("I/O error");
    }

    fn screen(&self) -> String {
        self.state().parser.screen().contents()
    }

    fn wait_for_screen(&self, what: &str, predicate: impl Fn(&str) -> bool) -> String {
        wait_for(what, || {
            let screen = self.screen();
            if predicate(&screen) { Ok(screen) } else { Err(screen) }
        })
    }

    fn wait_for_text(&self, expected_text: &str) {
        self.wait_for_screen(expected_text, |screen| screen.contains(expected_text));
    }

    /// Waits for the program to exit, and checks that it restored the terminal.
    fn stop(mut self) {
        let code =
            wait_for("the program to exit", || match self.child.try_wait().expect("wait failed") {
                Some(status) => Ok(status.code()),
                None => Err(self.screen()),
            });
        assert_eq!(code, Some(0), "{}", self.screen());
        assert_eq!(modes(&self.pty), self.before, "the terminal modes were not restored");
        wait_for("the screen to be restored", || {
            let state = self.state();
            let screen = state.parser.screen();
            let terminal_state = (screen.alternate_screen(), screen.hide_cursor());
            if terminal_state == (false, false) { Ok(()) } else { Err(terminal_state) }
        });
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        // The reader exits once the other side is closed, so it is not joined.
        drop(self.child.kill());
        drop(self.child.wait());
        drop(self.reader.take());
    }
}

fn read(mut pty: &Pty, state: &Mutex<ScreenState>) {
    let mut bytes = [0; 4_096];
    while let Ok(count) = pty.read(&mut bytes) {
        if count == 0 {
            return;
        }
        let mut state = lock(state);
        state.parser.process(&bytes[..count]);
        let status_line = state.parser.screen().rows(0, COLUMNS).nth(usize::from(ROWS) - 2);
        let status_line = status_line.unwrap_or_default().trim().to_owned();
        if !status_line.is_empty() && state.status_lines.last() != Some(&status_line) {
            state.status_lines.push(status_line);
        }
    }
}

/// Returns the terminal's input, output and local modes.
fn modes(pty: &Pty) -> String {
    let Termios { input_modes, output_modes, local_modes, .. } =
        rustix::termios::tcgetattr(pty).expect("I/O error");
    format!("{input_modes:?} {output_modes:?} {local_modes:?}")
}

/// Returns the prefix of an ID that `stint top` shows.
fn short_id(id: &str) -> &str {
    &id[..18]
}

#[test]
fn keys_cancel_a_job_and_the_view_survives_failover() {
    let mut cluster = Cluster::start(&Options { actions: ACTIONS, ..Options::default() });
    let leader = cluster.leader();
    // Pass only the leader's address. `stint top` discovers the others from its member list.
    let terminal = Terminal::open(&["--address", &cluster.replicas[leader].address], &[]);
    terminal.wait_for_text("no jobs");
    terminal.wait_for_text(&format!("via {}", cluster.replicas[leader].id));

    let job = cluster.submit(leader, r#"{"action":"sleep","parameters":{"seconds":"300"}}"#);
    terminal.wait_for_screen("the job", |screen| {
        screen.lines().any(|line| line.contains(short_id(&job)) && line.contains("running"))
    });
    terminal.press("c");
    terminal.wait_for_text("cancel job");
    assert_eq!(
        cluster.job(leader, &job)["status"],
        "running",
        "the job was canceled before the confirmation"
    );
    terminal.press("y");
    cluster.wait_for_status(leader, &job, "cancel");
    terminal.wait_for_screen("the job to be shown as canceled", |screen| {
        screen.lines().any(|line| line.contains(short_id(&job)) && line.contains(" cancel "))
    });

    // The job prints slowly until this file exists.
    let fast = cluster.dir().join("fast");
    let say = serde_json::json!({ "action": "say", "parameters": { "fast": fast } });
    let chatty = cluster.submit(leader, &say.to_string());
    terminal.wait_for_text(short_id(&chatty));
    terminal.press("l");
    terminal.wait_for_text("word 20");
    cluster.kill(leader);
    terminal.wait_for_screen("a new connection and a new leader", |screen| {
        let dead = &cluster.replicas[leader].id;
        screen.contains("voters 3")
            && screen.contains("via ")
            && !screen.lines().next().is_some_and(|head| head.contains(dead))
    });
    std::fs::write(fast, "").unwrap();
    // All output arrives, whichever worker finishes the job.
    terminal.wait_for_text("word 300");
    terminal.wait_for_text("lines; complete");
    let status_lines = terminal.state().status_lines.clone();
    assert!(
        status_lines.iter().any(|status_line| status_line.contains("is not responding,")),
        "{status_lines:?}"
    );
    assert!(
        status_lines.iter().any(|status_line| status_line.contains("leader is now ")),
        "{status_lines:?}"
    );

    terminal.press("\u{1b}");
    let after = cluster.submit((leader + 1) % 3, r#"{"action":"noop"}"#);
    terminal.wait_for_screen("the list to be live again", |screen| {
        screen.lines().any(|line| line.contains(short_id(&after)) && line.contains("done"))
    });
    terminal.press("5");
    terminal.wait_for_text("see below");
    terminal.press("q");
    terminal.stop();
}

#[cfg(all_tests)]
#[test]
fn viewer_is_read_only_and_sigterm_restores_the_terminal() {
    let cluster = Cluster::start(&Options { requires_token: true, ..Options::one_replica() });
    let address = cluster.addresses();
    let created = cluster.stint_ok(&["token", "create", "--user", "ann", "--role", "viewer"]);
    let viewer = created.out.trim();
    let printed = stint(&["--address", &address, "--token", viewer, "token", "show"]);
    assert!(printed.out.contains("ann") && printed.out.contains("viewer"), "{printed:?}");

    let job = cluster.submit(0, r#"{"action":"sleep","parameters":{"seconds":"300"}}"#);
    let env_vars = [("STINT_TOKEN", viewer), ("NO_COLOR", "1")];
    let terminal = Terminal::open(&["--address", &address], &env_vars);
    terminal.wait_for_text(short_id(&job));
    terminal.wait_for_text("ann (read-only)");
    terminal.press("cdr");
    // Keys are handled in order, so the help appears after the earlier keys took effect.
    terminal.press("?");
    let help = terminal.wait_for_screen("the help", |screen| screen.contains("show this help"));
    assert!(!help.contains("cancel"), "{help}");
    assert_eq!(cluster.job(0, &job)["status"], "running");
    let state = terminal.state();
    let screen = state.parser.screen();
    let cells =
        (0..ROWS).flat_map(|row| (0..COLUMNS).filter_map(move |column| screen.cell(row, column)));
    assert!(
        cells
            .clone()
            .all(|cell| (cell.fgcolor(), cell.bgcolor()) == (Color::Default, Color::Default))
    );
    drop(state);
    signal(terminal.child.id(), Signal::TERM);
    terminal.stop();

    let anonymous = stint(&["--address", &address, "top", "--once"]).assert_code(1);
    assert!(anonymous.err.contains("STINT_TOKEN"), "{anonymous:?}");
}

#[cfg(all_tests)]
#[test]
fn without_a_terminal_only_once_mode_works() {
    let cluster = Cluster::start(&Options::one_replica());
    let address = cluster.addresses();
    let run = |args: &[&str]| stint(&[&["--address", address.as_str()], args].concat());
    let job = cluster.submit(0, r#"{"action":"sleep","parameters":{"seconds":"300"}}"#);
    cluster.wait_for_status(0, &job, "running");
    let snapshot = run(&["top", "--once"]).assert_code(0);
    for expected_text in
        [short_id(&job), "running 1", "IN USE OF CAPACITY", "OLDEST", "no schedules", "term "]
    {
        assert!(snapshot.out.contains(expected_text), "{expected_text}: {}", snapshot.out);
    }
    assert!(!snapshot.out.contains('\u{1b}'), "{}", snapshot.out);
    let found = run(&["job", "get", short_id(&job)]);
    assert!(found.out.contains(&job), "the shown prefix should find the job: {found:?}");
    let live = run(&["top"]).assert_code(2);
    assert!(live.err.contains("--once"), "{live:?}");
    let json = run(&["--output", "json", "top", "--once"]);
    assert!(json.code == Some(2) && json.err.contains("stint job list"), "{json:?}");

    run(&["cluster", "statistics"]).assert_code(0);
    let recent = run(&["--output", "json", "cluster", "statistics", "--since", "1h"]);
    let recent: serde_json::Value = serde_json::from_str(&recent.out).expect("invalid JSON");
    assert_eq!(
        (&recent["intervalSeconds"], recent["samples"].is_array()),
        (&30.into(), true),
        "{recent}"
    );
}
