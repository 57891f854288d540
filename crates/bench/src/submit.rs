//! Submission benchmark. The jobs are scheduled in the future, so none of them runs.

use stint_client::v0;
use stint_console::args::bench::Load;

use super::times::in_a_year;
use super::{ClusterUnderTest, delete_jobs, load, noop};
use crate::report::Row;

pub(crate) async fn run(target: &ClusterUnderTest, args: Load) -> anyhow::Result<Vec<Row>> {
    let job = v0::SubmitJobRequest { scheduled_at: Some(in_a_year()), ..noop() };
    let before = target.meter.read().await?;
    let load = load::submit(target, args, &job).await?;
    let after = target.meter.read().await?;
    let ids = load.all();
    let mut rows = load.rows(args, &load::SUBMISSIONS);
    rows.extend(before.cost_rows(&after, load.count(), "job"));
    if !args.keep {
        delete_jobs(&target.connections, ids).await?;
    }
    Ok(rows)
}
