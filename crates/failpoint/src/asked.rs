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
const LOOK: Duration = Duration::from_millis(5);

/// The length of a pause: longer than most operations, and shorter than the timeouts.
const PAUSE: Duration = Duration::from_millis(800);

/// Runs the configured action of a failpoint, if there is one, and reports that on standard error.
///
/// # Errors
/// If the failpoint is configured to return an error.
pub fn reached(place: &'static str) -> Result<(), Injected> {
    static BEGUN: Once = Once::new();
    BEGUN.call_once(begin);
    let Some(wanted) = wanted(place) else { return Ok(()) };
    // A test waits for this line, and fails by itself if it cannot be written.
    writeln!(io::stderr(), "failpoint {place}: {wanted}").ok();
    match wanted.as_str() {
        "crash" => process::abort(),
        "pause" => {
            thread::sleep(PAUSE);
            Ok(())
        }
        _ => Err(Injected { place }),
    }
}

fn wanted(place: &str) -> Option<String> {
    fail::fail_point!(place, |said: Option<String>| said);
    None
}

fn begin() {
    // The scenario lasts until the process exits.
    std::mem::forget(fail::FailScenario::setup());
    let Some(path) = env::var_os(FILE).map(PathBuf::from) else { return };
    let mut known = String::new();
    take_up(&path, &mut known);
    let follow = move || {
        loop {
            thread::sleep(LOOK);
            take_up(&path, &mut known);
        }
    };
    let thread = thread::Builder::new().name("failpoints".into()).spawn(follow);
    thread.expect("the failpoint thread starts");
}

/// Applies the configuration file if it has changed.
fn take_up(path: &PathBuf, known: &mut String) {
    let said = fs::read_to_string(path).unwrap_or_default();
    if said == *known {
        return;
    }
    for (place, _) in known.lines().filter_map(|line| line.split_once('=')) {
        fail::remove(place);
    }
    for (place, action) in said.lines().filter_map(|line| line.split_once('=')) {
        if let Err(error) = fail::cfg(place, action) {
            writeln!(io::stderr(), "failpoint {place}={action} is invalid: {error}").ok();
        }
    }
    *known = said;
}
