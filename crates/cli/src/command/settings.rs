//! `stint settings`.

use stint_client::v0;
use stint_console::args::settings::{Command, Set};
use stint_console::exit::Exit;

use super::Caller;
use crate::print::table;

pub(crate) async fn run(caller: &Caller, command: Command) -> anyhow::Result<Exit> {
    let settings = match command {
        Command::Get => caller.client.settings().await?,
        Command::Set(args) => caller.client.change_settings(change(args)).await?,
    };
    caller.printer.show(&settings, table::settings)?;
    Ok(Exit::Done)
}

fn change(args: Set) -> v0::ChangeSettingsRequest {
    v0::ChangeSettingsRequest {
        job_history_compaction_enabled: args.compaction,
        job_history_to_keep: args.to_keep,
        job_history_max_age: args.max_age,
        forget_workers_after: args.forget_workers_after,
        if_version: String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser as _;
    use stint_console::args::{Cli, Command as TopLevel};

    fn change_of(args: &[&str]) -> Result<v0::ChangeSettingsRequest, String> {
        let all = [&["stint", "settings", "set"], args].concat();
        let top_level = Cli::try_parse_from(all).map_err(|error| error.to_string())?.command;
        let TopLevel::Settings(Command::Set(args)) = top_level else { panic!("{top_level:?}") };
        Ok(change(args))
    }

    #[test]
    fn only_given_settings_change() {
        let expected =
            v0::ChangeSettingsRequest { job_history_to_keep: Some(0), ..Default::default() };
        assert_eq!(change_of(&["--job-history-to-keep", "0"]).unwrap(), expected);
        let expected = v0::ChangeSettingsRequest {
            job_history_compaction_enabled: Some(true),
            job_history_max_age: Some("720h".into()),
            ..Default::default()
        };
        let args = ["--job-history-compaction", "true", "--job-history-max-age", "720h"];
        assert_eq!(change_of(&args).unwrap(), expected);
    }

    #[test]
    fn empty_or_invalid_change_is_rejected_locally() {
        for (args, expected) in [
            (&[][..], "--job-history-compaction"),
            (&["--job-history-compaction", "maybe"], "maybe"),
            (&["--job-history-to-keep=-1"], "-1"),
            (&["--job-history-max-age", "30 days"], "duration"),
        ] {
            let error = change_of(args).unwrap_err();
            assert!(error.contains(expected), "{args:?}: {error}");
        }
    }
}
