//! Drives the Rust client for the conformance suite. `suite.py` describes the protocol.

#![expect(clippy::print_stdout, reason = "the suite reads standard output")]

use std::process::ExitCode;
use std::time::Duration;
use std::{env, io};

use stint_client::{Builder, Client, Error, LogRange, RetryControl, v0};

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<ExitCode> {
    if env::args().nth(1).as_deref() == Some("job") {
        return work().await;
    }
    let seconds = env::args().nth(1).unwrap_or_default().parse()?;
    let client = Builder::from_env()?.deadline(Duration::from_secs(seconds)).build()?;
    for line in io::stdin().lines() {
        match run(&client, &line?.split(' ').collect::<Vec<_>>()).await {
            Ok(()) => println!("ok"),
            Err(Error::Refused { code, message, .. }) => println!("error {code} {message}"),
            Err(error @ Error::Unreachable { .. }) => println!("error unreachable {error}"),
            Err(error @ Error::OutcomeUnknown { .. }) => println!("error unknown {error}"),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(ExitCode::SUCCESS)
}

async fn work() -> anyhow::Result<ExitCode> {
    let control = match env::var("STINT_PARAM_THE_MODE")?.as_str() {
        "no-retry" => RetryControl::NoRetry,
        "retry-after" => RetryControl::RetryAfter(Duration::from_hours(1)),
        "snooze" => RetryControl::Snooze(Duration::from_hours(1)),
        _ => {
            let action = env::var("STINT_PARAM_ACTION")?;
            Builder::from_env()?.build()?.submit_job(submission(&action)).await?;
            return Ok(ExitCode::SUCCESS);
        }
    };
    Ok(control.report("out of paper")?)
}

async fn run(client: &Client, words: &[&str]) -> Result<(), Error> {
    match *words {
        ["submit", action, key, ref parameters @ ..] => {
            let pairs = parameters.iter().filter_map(|pair| pair.split_once('='));
            let entries = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
            let request = v0::SubmitJobRequest {
                parameters: Some(v0::StringMap { entries }),
                idempotency_key: if key == "-" { String::new() } else { key.to_owned() },
                ..submission(action)
            };
            println!("- {}", client.submit_job(request).await?.id);
        }
        ["debounce", action, key, delay] => {
            let request = v0::SubmitJobRequest {
                unique_key: key.to_owned(),
                unique_until: "started".to_owned(),
                delay: delay.to_owned(),
                ..submission(action)
            };
            println!("- {}", client.submit_job(request).await?.id);
        }
        ["batch", action, count] => {
            let jobs = vec![submission(action); count.parse().unwrap_or_default()];
            for job in client.submit_all(jobs).await? {
                println!("- {}", job.id);
            }
        }
        ["get", id] => println!("- {}", client.get_job(id).await?.status),
        ["list", action] => {
            let (action, limit) = (action.to_owned(), Some(u32::MAX));
            for job in client
                .list_jobs(v0::ListJobsRequest { action, limit, ..Default::default() })
                .await?
            {
                println!("- {}", job.id);
            }
        }
        ["wait", id] => print_outcome(client.wait_job(id, None).await?),
        ["call", action, text] => {
            let entries = [("text".to_owned(), text.to_owned())].into();
            let mut request = submission(action);
            request.parameters = Some(v0::StringMap { entries });
            print_outcome(client.submit_and_wait(request, None).await?);
        }
        ["call-unique", action, key] => {
            let request = v0::SubmitJobRequest { unique_key: key.to_owned(), ..submission(action) };
            println!("- {}", client.submit_and_wait(request, None).await?.existing);
        }
        ["wait-all", ref ids @ ..] => {
            let mut finished = client.wait_jobs(ids.iter().copied());
            while let Some(waited) = finished.next().await? {
                println!("- {} {}", waited.id, waited.job.unwrap_or_default().status);
            }
        }
        ["logs", id] => {
            let mut logs = client.job_logs(id, LogRange { follow: true, ..Default::default() });
            while let Some(line) = logs.next().await? {
                println!("- {}", line.data);
            }
        }
        ["watch", action] => watch(client, action).await?,
        ["cancel", id] => client.cancel_job(id).await?,
        ["run-cron", action] => println!("- {}", client.run_cron(action).await?.id),
        _ => panic!("unknown command {words:?}"),
    }
    Ok(())
}

fn submission(action: &str) -> v0::SubmitJobRequest {
    v0::SubmitJobRequest { action: action.to_owned(), ..Default::default() }
}

fn print_outcome(job: v0::Job) {
    println!("- {} {}", job.status, job.result.unwrap_or_default());
}

async fn watch(client: &Client, action: &str) -> Result<(), Error> {
    let mut events =
        client.watch(stint_client::WatchRange::default()).of_actions(vec![action.to_owned()]);
    println!("- {}", events.next().await?.kind);
    loop {
        let event = events.next().await?;
        match event.kind.as_str() {
            "job_submitted" => println!("- {}", event.name),
            "job_ended" => return Ok(()),
            _ => {}
        }
    }
}
