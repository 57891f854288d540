//! Switches the terminal to raw mode and the alternate screen, and always restores it.

use std::io::{self, IsTerminal as _, Stdout, stdin, stdout};
use std::panic;
use std::sync::Once;

use crossterm::cursor::{Hide, Show};
use crossterm::execute;
use crossterm::terminal::{
    EnterAlternateScreen, LeaveAlternateScreen, disable_raw_mode, enable_raw_mode,
};
use ratatui::Terminal;
use ratatui::backend::CrosstermBackend;

use crate::error::Error;

/// A guard for the terminal. It is restored on drop, and before a panic message is printed.
pub(crate) struct Screen {
    pub(crate) terminal: Terminal<CrosstermBackend<Stdout>>,
}

impl Screen {
    /// Takes over the terminal.
    ///
    /// # Errors
    /// [`Error::NoTerminal`] if standard input or output is not a terminal.
    pub(crate) fn take() -> Result<Self, Error> {
        if !stdin().is_terminal() || !stdout().is_terminal() {
            return Err(Error::NoTerminal);
        }
        restore_on_panic();
        enable_raw_mode()?;
        // From here on, every failure must restore the terminal.
        let terminal = execute!(stdout(), EnterAlternateScreen, Hide)
            .and_then(|()| Terminal::new(CrosstermBackend::new(stdout())));
        match terminal {
            Ok(terminal) => Ok(Self { terminal }),
            Err(error) => {
                restore();
                Err(error.into())
            }
        }
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        restore();
    }
}

/// Restores the terminal. There is nowhere to report a failure.
fn restore() {
    drop::<io::Result<()>>(execute!(stdout(), LeaveAlternateScreen, Show));
    drop::<io::Result<()>>(disable_raw_mode());
}

/// Restores the terminal before a panic message is printed, so that the message stays visible.
fn restore_on_panic() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let before = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            restore();
            before(info);
        }));
    });
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;
    use std::sync::Arc;
    use std::thread;

    use pty_process::blocking::{Command, Pty};
    use rustix::termios::Termios;

    use super::*;

    /// Set in the child process that should panic.
    const PANICS: &str = "STINT_TOP_PANICS";
    const NAME: &str = "terminal::tests::panic_restores_the_terminal_before_its_message";

    fn modes(pty: &Pty) -> String {
        let Termios { input_modes, output_modes, local_modes, .. } =
            rustix::termios::tcgetattr(pty).expect("terminal attributes");
        format!("{input_modes:?} {output_modes:?} {local_modes:?}")
    }

    #[test]
    fn panic_restores_the_terminal_before_its_message() {
        if std::env::var_os(PANICS).is_some() {
            let screen = Screen::take().expect("a terminal");
            // Unwinding would also restore the terminal, but only after the message.
            std::mem::forget(screen);
            panic!("deliberate panic");
        }
        // Run this same test in a new terminal, where it panics.
        let (pty, pts) = pty_process::blocking::open().expect("a pseudo-terminal");
        let (before, pty) = (modes(&pty), Arc::new(pty));
        let this = std::env::current_exe().expect("the test executable");
        let mut command =
            Command::new(this).args(["--exact", NAME, "--nocapture"]).env(PANICS, "1");
        let mut child = command.spawn_borrowed(&pts).expect("spawn the child");
        let from = Arc::clone(&pty);
        let reader = thread::spawn(move || {
            let mut text = Vec::new();
            // The read fails once the other end is closed.
            drop((&*from).read_to_end(&mut text));
            String::from_utf8_lossy(&text).into_owned()
        });
        assert!(!child.wait().expect("an exit status").success());
        // The other end is still open here, so the modes can be inspected.
        assert_eq!(modes(&pty), before);
        // The command also holds the other end.
        drop((command, pts));
        let text = reader.join().expect("the child's output");
        let at = |words| text.find(words).unwrap_or_else(|| panic!("{words:?} in {text:?}"));
        let (taken, left, shown) = (at("\u{1b}[?1049h"), at("\u{1b}[?1049l"), at("\u{1b}[?25h"));
        let why = at("deliberate panic");
        assert!(taken < left && left < why && shown < why, "{text:?}");
    }
}
