//! Workflow benchmark: the time per step of a chain, the rate of a fan-out, and the cost of blocked runs.

use std::time::Duration;

use anyhow::{Context as _, bail};
use stint_client::{Client, v0};
use stint_console::args::bench::Workflows;
use stint_console::print;
use tokio::time::Instant;

use super::times::{Latencies, rate};
use super::{ClusterUnderTest, NOOP_ACTION, apply, delete_matching, noop};
use crate::report::{Measurement, Row};

/// The declaration set of the workflows. It is also the parameter value that marks the benchmark's plain jobs
/// and items for cleanup.
const SET: &str = "stint-bench-workflows";

const CHAIN: &str = "stint-bench-chain";
const FAN_OUT: &str = "stint-bench-fan-out";
const BLOCKED: &str = "stint-bench-blocked";

/// The number of runs of the chain. The median is reported.
const CHAIN_RUNS: usize = 5;

/// The number of single jobs that measure the latency of claims.
const LATENCY_SAMPLES: usize = 50;

/// The number of blocked runs per batch. Each run is three jobs.
const RUNS_PER_BATCH: usize = 500;

pub(crate) async fn run(target: &ClusterUnderTest, args: Workflows) -> anyhow::Result<Vec<Row>> {
    let client = target.client()?;
    apply(client, SET, &declarations(args.steps)).await.context("cannot declare the workflows")?;
    let mut runs = Vec::new();
    let rows = measure(target, args, &mut runs).await;
    if !args.keep {
        clean_up(client, runs).await?;
    }
    rows
}

/// Runs the three measurements, and adds the IDs of the chain's and the fan-out's runs to `runs`.
async fn measure(
    target: &ClusterUnderTest,
    args: Workflows,
    runs: &mut Vec<String>,
) -> anyhow::Result<Vec<Row>> {
    let client = target.client()?;
    let mut rows = vec![measure_chain(client, args.steps, runs).await?];
    if !target.is_stopped() {
        rows.extend(measure_fan_out(client, args.items, runs).await?);
    }
    if !target.is_stopped() {
        rows.extend(measure_blocked(target, args).await?);
    }
    Ok(rows)
}

fn declarations(steps: u16) -> String {
    let chain = (0..steps).map(|step| {
        let after = step.checked_sub(1).map_or_default(|before| format!("'s{before}'"));
        format!("[actions.{CHAIN}.steps.s{step}]\naction = '{NOOP_ACTION}'\nafter = [{after}]\n")
    });
    let others = format!(
        "[actions.{FAN_OUT}.parameters.items]\n\
         [actions.{FAN_OUT}.steps.each]\n\
         action = '{NOOP_ACTION}'\nfor_each = '{{items}}'\nparameters.bench = '{SET}'\n\
         [actions.{BLOCKED}.steps.first]\napproval = {{}}\n\
         [actions.{BLOCKED}.steps.second]\napproval = {{}}\nafter = ['first']\n"
    );
    chain.chain([others]).collect()
}

fn job_of(action: &str) -> v0::SubmitJobRequest {
    v0::SubmitJobRequest { action: action.to_owned(), ..Default::default() }
}

fn with_parameter(job: v0::SubmitJobRequest, name: &str, value: String) -> v0::SubmitJobRequest {
    let parameters = Some(v0::StringMap { entries: [(name.to_owned(), value)].into() });
    v0::SubmitJobRequest { parameters, ..job }
}

fn plain_job() -> v0::SubmitJobRequest {
    with_parameter(noop(), "bench", SET.to_owned())
}

/// Submits a job, adds its ID to `ids`, and returns the time until it was done.
async fn time_job(
    client: &Client,
    job: v0::SubmitJobRequest,
    ids: &mut Vec<String>,
) -> anyhow::Result<Duration> {
    let started = Instant::now();
    let id = client.submit_job(job).await?.id;
    ids.push(id.clone());
    let job = client.wait_job(&id, None).await?;
    if job.status != "done" {
        bail!("job {id} of {} ended as {}", job.action, job.status);
    }
    Ok(started.elapsed())
}

async fn measure_chain(client: &Client, steps: u16, runs: &mut Vec<String>) -> anyhow::Result<Row> {
    let mut per_step = Latencies::default();
    for _ in 0..CHAIN_RUNS {
        per_step.add(time_job(client, job_of(CHAIN), runs).await? / u32::from(steps));
    }
    Ok(Row::new(
        "chainStep",
        format!("time per step in a chain of {steps}"),
        Measurement::Elapsed(per_step.quantile(0.5)),
    ))
}

/// Compares a fan-out with a batch of as many plain jobs.
async fn measure_fan_out(
    client: &Client,
    items: u16,
    runs: &mut Vec<String>,
) -> anyhow::Result<[Row; 3]> {
    let started = Instant::now();
    let batch = client.submit_all(vec![plain_job(); items.into()]).await?;
    // Jobs are claimed in the order of their submission.
    client.wait_job(&batch.last().context("no job was accepted")?.id, None).await?;
    let plain = started.elapsed();

    let list = format!("{:?}", vec![0_u8; items.into()]);
    let fan_out = time_job(client, with_parameter(job_of(FAN_OUT), "items", list), runs).await?;
    let percent = u64::try_from(plain.as_micros() * 100 / fan_out.as_micros().max(1))?;
    Ok([
        Row::new("plain", "plain jobs done", Measurement::PerSecond(rate(items.into(), plain))),
        Row::new(
            "fanOut",
            "items of a fan-out done",
            Measurement::PerSecond(rate(items.into(), fan_out)),
        ),
        Row::new("fanOutPercent", "fan-out rate, % of plain jobs", Measurement::Count(percent)),
    ])
}

/// Compares an idle cluster without and with runs that wait for an approval.
async fn measure_blocked(target: &ClusterUnderTest, args: Workflows) -> anyhow::Result<Vec<Row>> {
    let length = Duration::from_secs(args.seconds);
    let mut rows = measure_idle(target, length, "Unblocked", "no blocked runs").await?;
    let count = usize::try_from(args.blocked)?;
    for from in (0..count).step_by(RUNS_PER_BATCH) {
        target
            .client()?
            .submit_all(vec![job_of(BLOCKED); RUNS_PER_BATCH.min(count - from)])
            .await?;
    }
    rows.extend(measure_idle(target, length, "Blocked", &format!("{count} blocked runs")).await?);
    Ok(rows)
}

/// Measures the replicas' idle CPU time, and then the latency of single jobs. The JSON names end in `suffix`.
async fn measure_idle(
    target: &ClusterUnderTest,
    length: Duration,
    suffix: &str,
    label: &str,
) -> anyhow::Result<Vec<Row>> {
    // Let the replicas finish the work that earlier jobs have left, such as a checkpoint.
    target.pause(length).await;
    let before = target.meter.read().await?;
    target.pause(length).await;
    let after = target.meter.read().await?;
    let costs = before.cost_rows(&after, before.elapsed_until(&after).as_secs(), "second");
    let cpu = costs.into_iter().filter(|row| row.name == "cpuOfReplicas");
    let mut rows: Vec<_> = cpu
        .map(|row| {
            Row::new(
                format!("idleCpu{suffix}"),
                format!("idle CPU time per second, {label}"),
                row.value,
            )
        })
        .collect();
    let mut latencies = Latencies::default();
    for _ in 0..LATENCY_SAMPLES {
        latencies.add(time_job(target.client()?, plain_job(), &mut Vec::new()).await?);
    }
    let median = Measurement::Elapsed(latencies.quantile(0.5));
    rows.push(Row::new(format!("job{suffix}"), format!("submitted to done, p50, {label}"), median));
    Ok(rows)
}

async fn clean_up(client: &Client, runs: Vec<String>) -> anyhow::Result<()> {
    print::note("deleting the jobs and workflows; keep them with --keep");
    let by_action =
        |action: &str| v0::JobFilter { action: action.to_owned(), ..Default::default() };
    // Delete the blocked runs first, which cancels their steps.
    let mut filters = Vec::from([BLOCKED, CHAIN, FAN_OUT].map(by_action));
    filters.extend(["first", "second"].map(|step| by_action(&format!("{BLOCKED}.{step}"))));
    filters.push(v0::JobFilter { text: SET.to_owned(), ..by_action(NOOP_ACTION) });
    filters.extend(runs.into_iter().map(|parent| v0::JobFilter { parent, ..Default::default() }));
    for filter in filters {
        delete_matching(client, filter).await?;
    }
    apply(client, SET, "").await
}
