//! Configures failpoints from the `FAILPOINTS` variable at startup, and from a file that is reloaded when it
//! changes.

use std::io::Write as _;
use std::path::PathBuf;
use std::sync::Once;
use std::time::Duration;
use std::{env, fs, io, process, thread};

use crate::Injected;

/// The variable that names the configuration file. Each line is `NAME=ACTION` in the syntax of the `fail`
/// crate, whose `return` value is `crash`, `error` or `pause`.
const FILE: &str = "STINT_FAILPOINTS_FILE";

/// How often the file is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The length of a pause: longer than most operations, and shorter than the timeouts.
const PAUSE: Duration = Duration::from_millis(800);

/// Runs the configured action of a failpoint, if there is one, and reports that on standard error.
///
/// # Errors
/// If the failpoint is configured to return an error.
pub fn reached(name: &'static str) -> Result<(), Injected> {
    static INIT: Once = Once::new();
    INIT.call_once(init);
    let Some(configured) = configured(name) else { return Ok(()) };
    // A test waits for this line, and fails by itself if it cannot be written.
    writeln!(io::stderr(), "failpoint {name}: {configured}").ok();
    match configured.as_str() {
        "crash" => process::abort(),
        "pause" => {
            thread::sleep(PAUSE);
            Ok(())
        }
        _ => Err(Injected { name }),
    }
}

fn configured(name: &str) -> Option<String> {
    fail::fail_point!(name, |text: Option<String>| text);
    None
}

fn init() {
    // The scenario lasts until the process exits.
    std::mem::forget(fail::FailScenario::setup());
    let Some(path) = env::var_os(FILE).map(PathBuf::from) else { return };
    let mut applied = String::new();
    reload(&path, &mut applied);
    let watch = move || {
        loop {
            thread::sleep(POLL_INTERVAL);
            reload(&path, &mut applied);
        }
    };
    let thread = thread::Builder::new().name("failpoints".into()).spawn(watch);
    thread.expect("the failpoint thread starts");
}

/// Applies the configuration file if it has changed.
fn reload(path: &PathBuf, applied: &mut String) {
    let text = fs::read_to_string(path).unwrap_or_default();
    if text == *applied {
        return;
    }
    for (name, _) in applied.lines().filter_map(|line| line.split_once('=')) {
        fail::remove(name);
    }
    for (name, action) in text.lines().filter_map(|line| line.split_once('=')) {
        if let Err(error) = fail::cfg(name, action) {
            writeln!(io::stderr(), "failpoint {name}={action} is invalid: {error}").ok();
        }
    }
    *applied = text;
}
