//! `stint cron`.

mod backfill;
mod change;

use anyhow::bail;
use stint_client::{OneCron, v0};
use stint_console::args::cron::{Command, Next, One, Put, RunCron};
use stint_console::args::job_options::parameters;
use stint_console::exit::Exit;
use stint_console::usage::Usage;

use super::{Caller, job};
use crate::print::{self, table};

pub(crate) async fn run(caller: &Caller, command: Command) -> anyhow::Result<Exit> {
    let show = |cron: &v0::Cron| caller.printer.show(cron, table::cron);
    match command {
        Command::List(filter) => {
            let mut crons = caller.client.list_all_crons().await?;
            crons.retain(|cron| filter.matches(&cron.tags, &cron.set));
            caller.printer.list("crons", &crons, "no schedules", table::crons)?;
        }
        Command::Get(one) => show(&cron_of(caller, one).get().await?)?,
        Command::Put(args) => {
            let is_confirmed = args.yes;
            let wanted = put_request(*args)?;
            if !change::confirm_changes(caller, &wanted, is_confirmed).await? {
                bail!("nothing was changed");
            }
            show(&caller.client.put_cron(wanted).await?)?;
        }
        Command::Delete(one) => cron_of(caller, one).delete().await?,
        Command::Pause(one) => show(&cron_of(caller, one).pause().await?)?,
        Command::Resume(one) => show(&cron_of(caller, one).resume().await?)?,
        Command::Run(RunCron { one, follow, params, at, trial, idempotency_key }) => {
            let parameters = Some(v0::StringMap { entries: parameters(params)? })
                .filter(|map| !map.entries.is_empty());
            let may_be_test = parameters.is_some() && at.is_some() && !trial;
            let request = v0::RunCronRequest {
                parameters,
                at: at.unwrap_or_default(),
                trial,
                idempotency_key: idempotency_key.unwrap_or_default(),
                ..Default::default()
            };
            let job = cron_of(caller, one).run_with(request).await?;
            if may_be_test {
                print::note(
                    "a run at a past tick counts as that tick's job, whatever its parameters; use --trial for a test",
                );
            }
            if follow {
                return job::follow(caller, &job.id).await;
            }
            caller.printer.job(&job)?;
        }
        Command::Backfill(args) => return backfill::run(caller, args).await,
        Command::History(one) => {
            let mut ticks = cron_of(caller, one).history().await?;
            let workers = ticks.iter_mut().map(|tick| &mut tick.worker_id).collect();
            super::ids::name_workers(caller, workers).await;
            caller.printer.list("history", &ticks, "no ticks yet", table::ticks)?;
        }
        Command::Next(args) => {
            let upcoming = caller.client.foretell(preview(args)).await?;
            caller.printer.preview(&upcoming)?;
        }
    }
    Ok(Exit::Done)
}

fn cron_of(caller: &Caller, One { action, name }: One) -> OneCron {
    caller.client.cron(&action, &name.name.unwrap_or_default())
}

fn preview(args: Next) -> v0::PreviewScheduleRequest {
    let Next { what, count, zone, name, except, only, shift, dates } = args;
    let is_schedule = what.starts_with('@') || what.trim().contains(char::is_whitespace);
    let (action, schedule) =
        if is_schedule { (String::new(), what) } else { (what, String::new()) };
    let time_zone = zone.time_zone.unwrap_or_default();
    let name = name.name.unwrap_or_default();
    v0::PreviewScheduleRequest {
        action,
        schedule,
        time_zone,
        count: Some(count),
        name,
        except,
        only,
        shift: shift.unwrap_or_default(),
        starts: dates.starts.unwrap_or_default(),
        ends: dates.ends.unwrap_or_default(),
        every: dates.every.unwrap_or_default(),
        jitter: String::new(),
    }
}

fn put_request(args: Put) -> Result<v0::PutCronRequest, Usage> {
    let job = args.options.into_request()?;
    Ok(v0::PutCronRequest {
        encodings: None,
        if_version: String::new(),
        is_missed_auto: false,
        is_overlap_auto: false,
        action: args.action,
        schedule: args.schedule,
        retries: job.retries.unwrap_or(0),
        no_retries: job.retries == Some(0),
        capacity_map: job.capacity_map,
        parameters: job.parameters,
        deadline: job.deadline,
        stop_timeout: job.stop_timeout,
        time_zone: args.zone.time_zone.unwrap_or_default(),
        missed: args.missed.unwrap_or_default(),
        missed_window: args.missed_window.unwrap_or_default(),
        overlap: args.overlap.unwrap_or_default(),
        jitter: args.jitter.unwrap_or_default(),
        name: args.name.name.unwrap_or_default(),
        paused: args.paused.then_some(true),
        except: args.except,
        only: args.only,
        shift: args.shift.unwrap_or_default(),
        starts: args.dates.starts.unwrap_or_default(),
        ends: args.dates.ends.unwrap_or_default(),
        every: args.dates.every.unwrap_or_default(),
        expires: args.expires.unwrap_or_default(),
        everywhere: args.everywhere,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser as _;
    use stint_console::args::{Cli, Command as TopLevel};

    fn parse_put(args: &[&str]) -> Result<v0::PutCronRequest, String> {
        let all = [&["stint", "cron", "put"], args].concat();
        let command = Cli::try_parse_from(all).map_err(|error| error.to_string())?.command;
        let TopLevel::Cron(Command::Put(args)) = command else { panic!("{command:?}") };
        put_request(*args).map_err(|error| error.to_string())
    }

    #[test]
    fn request_has_all_given_options() {
        let cron = parse_put(&[
            "scan",
            "0 0 3 * * *",
            "--time-zone",
            "Europe/Berlin",
            "-p",
            "A=b=c",
            "--capacity",
            "scan=1",
            "--retries",
            "3",
            "--deadline",
            "1h30m",
            "--stop-timeout",
            "5s",
            "--missed",
            "all",
            "--missed-window",
            "1m",
            "--overlap",
            "replace",
            "--jitter",
            "30s",
            "--name",
            "nightly",
            "--paused",
            "--except",
            "holidays,closed",
            "--only",
            "workdays",
            "--everywhere",
        ])
        .unwrap();
        let parameters = [("A".to_owned(), "b=c".to_owned())].into();
        let expected = v0::PutCronRequest {
            action: "scan".into(),
            schedule: "0 0 3 * * *".into(),
            retries: 3,
            capacity_map: Some(v0::CapacityMap { entries: [("scan".to_owned(), 1)].into() }),
            parameters: Some(v0::StringMap { entries: parameters }),
            deadline: "1h30m".into(),
            stop_timeout: "5s".into(),
            time_zone: "Europe/Berlin".into(),
            missed: "all".into(),
            missed_window: "1m".into(),
            overlap: "replace".into(),
            jitter: "30s".into(),
            no_retries: false,
            name: "nightly".into(),
            paused: Some(true),
            except: vec!["holidays".into(), "closed".into()],
            only: vec!["workdays".into()],
            everywhere: true,
            ..Default::default()
        };
        assert_eq!(cron, expected);
    }

    #[test]
    fn next_accepts_a_schedule_or_an_action() {
        for (args, schedule, action) in [
            (&["@daily"][..], "@daily", ""),
            (&["0 0 3 * * *", "-n", "3", "--tz", "Europe/Berlin"], "0 0 3 * * *", ""),
            (&["update_db"], "", "update_db"),
        ] {
            let all = [&["stint", "cron", "next"], args].concat();
            let command = Cli::try_parse_from(all).unwrap().command;
            let TopLevel::Cron(Command::Next(args)) = command else { panic!("{command:?}") };
            let request = preview(args);
            assert_eq!((request.schedule.as_str(), request.action.as_str()), (schedule, action));
        }
    }

    #[test]
    fn omitted_options_stay_unset() {
        let expected = v0::PutCronRequest {
            action: "noop".into(),
            schedule: "@daily".into(),
            ..Default::default()
        };
        assert_eq!(parse_put(&["noop", "@daily"]).unwrap(), expected);
        let none = v0::PutCronRequest { no_retries: true, ..expected };
        assert_eq!(parse_put(&["noop", "@daily", "--retries", "0"]).unwrap(), none);
    }

    #[test]
    fn invalid_cron_is_rejected_locally() {
        for (args, expected) in [
            (&["noop"][..], "SCHEDULE"),
            (&["noop", "0", "0", "3", "*", "*", "*"], "unexpected argument"),
            (&["noop", "@daily", "-p", "A=1", "-p", "A=2"], "twice"),
            (&["noop", "@daily", "--capacity", "scan=many"], "amount"),
            (&["noop", "@daily", "--deadline", "5"], "duration"),
        ] {
            let error = parse_put(args).unwrap_err();
            assert!(error.contains(expected), "{args:?}: {error}");
        }
    }
}
