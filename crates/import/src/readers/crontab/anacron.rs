//! Imports an anacrontab, as anacrontab(5) describes it.
//!
//! Anacron runs a job as early as it may on a day when the job is due. The schedule has that time, and makes up for a
//! missed run.

use super::line::{display, split};
use super::variables::Variables;
use crate::limits::ENVIRONMENT_BYTES_MAX;
use crate::names::Names;
use crate::options::{Cron, InputFile, Options};
use crate::plan::{Action, DEFAULT_SHELL, Item, Plan, Schedule, Value, interpreter};
use crate::readers::timing::{self, Dialect};
use crate::shell;

/// The minute of the day at which Debian starts anacron, unless the file names an hour.
const START_DEFAULT: u32 = 7 * 60 + 30;

/// Parses an anacrontab into a plan.
///
/// # Errors
/// Returns a message for every invalid line.
pub(super) fn read(source: &InputFile, options: &Options) -> Result<Plan, Vec<String>> {
    let file = options.input_name.as_deref().filter(|name| *name != "anacrontab");
    let scope = file.map_or_else(|| "anacron".to_owned(), |name| format!("anacron-{name}"));
    let mut plan = Plan { scope: Some(scope), ..Plan::default() };
    let (mut names, mut problems) = (Names::for_actions(options), Vec::new());
    names.set_scope(options.name.as_deref());
    let path = [("PATH".to_owned(), "/usr/sbin:/usr/bin:/sbin:/bin".to_owned())];
    let mut variables = Variables::new(Cron::Cronie, &[&path, &*options.host_variables].concat());
    let (mut lines, mut bytes) = (source.text.lines().zip(1..), 0);
    while let Some((first, number)) = lines.next() {
        let mut line = first.trim().to_owned();
        while line.ends_with('\\') {
            line.pop();
            line.extend(lines.next().map(|(next, _)| next));
        }
        let place = source.lines(number, number);
        let assignment = line.split_once('=').map(|(name, value)| (name.trim_end(), value));
        if line.starts_with('#') {
            plan.parts.push(Item::Comment(vec![line]));
        } else if let Some((name, value)) = assignment.filter(|(name, _)| shell::is_name(name)) {
            plan.parts.extend(variables.set(name, value, &place).into_iter().map(Item::Remark));
        } else if let Some(mut action) = job(&line, &variables, &place, options) {
            bytes += variables.put(&mut action.keys);
            if bytes > ENVIRONMENT_BYTES_MAX {
                return Err(vec![format!(
                    "{place}: the variables of all entries are too large; split the file"
                )]);
            }
            action.name = names.allocate(&action.name);
            plan.parts.push(Item::Action(Box::new(action)));
        } else if !line.is_empty() {
            problems.push(format!(
                "{place}: `{}` is not a valid anacrontab entry: write a number of days, @daily, @weekly, @monthly or \
                 @yearly, then a delay in minutes, a name and a command",
                display(&line)
            ));
        }
    }
    plan.parts.extend(variables.unused().map(Item::Remark));
    plan.notes = vec![
        "Anacron counts from the last run of a job. Here weekly jobs run on Sundays, monthly and yearly ones on the \
         first day, and other periods count from when you apply this file."
            .to_owned(),
        timing::zone_note(options),
    ];
    if problems.is_empty() { Ok(plan) } else { Err(problems) }
}

/// Translates `PERIOD DELAY IDENTIFIER COMMAND`, or returns `None` if the line is invalid.
fn job(line: &str, variables: &Variables, place: &str, options: &Options) -> Option<Action> {
    let (head, command) = split(line, 3)?;
    let [period, delay, name] = head.split(' ').collect::<Vec<_>>().try_into().ok()?;
    let hour = |name| variables.get(name)?.split('-').next()?.trim().parse::<u32>().ok();
    let start = hour("PREFERRED_HOUR").or_else(|| hour("START_HOURS_RANGE"));
    let start = start.map_or(START_DEFAULT, |hour| hour % 24 * 60);
    let minutes = start + delay.parse::<u32>().ok()? % (24 * 60);
    let time = format!("{} {}", minutes % 60, minutes / 60 % 24);
    let text = match period {
        "1" | "@daily" => format!("{time} * * *"),
        "7" | "@weekly" => format!("{time} * * 0"),
        "@monthly" => format!("{time} 1 * *"),
        "@yearly" | "@annually" | "@annualy" => format!("{time} 1 1 *"),
        days => format!("@every {}h", days.parse::<u32>().ok()?.checked_mul(24)?),
    };
    let mut schedule = Schedule::default();
    timing::of(&text, Dialect::Cron, options.time_zone.as_deref()).ok()?.put(&mut schedule.keys);
    schedule.keys.set("missed", "one");
    schedule.keys.set("overlap", "skip");
    if let Some(jitter) = variables.jitter() {
        schedule.keys.set("jitter", jitter);
    }
    let mut action =
        Action { name: name.to_owned(), schedules: vec![schedule], ..Action::default() };
    let (keys, program) = (&mut action.keys, variables.shell());
    match interpreter(program) {
        Some(DEFAULT_SHELL) => keys.set("shell", command),
        _ => keys.run([program, "-c", command].map(str::to_owned).into()),
    }
    keys.set("user", "root");
    keys.set("umask", "022");
    keys.set("private_pids", Value::False);
    keys.set("leave_background", Value::True);
    // Distributions start `anacron -s`, which runs one job at a time.
    keys.set("uses", Value::Lock("/var/spool/anacron".to_owned()));
    action.remarks = variables.put_mail(keys, Some("root"), place);
    Some(action)
}
