//! List benchmark: reading pages of jobs.

use stint_client::v0;
use stint_console::args::bench::Load;

use super::load::{self, Labels};
use super::{ClusterUnderTest, create_finished_jobs, delete_jobs};
use crate::report::Row;

const LABELS: Labels = Labels {
    rate: "list",
    times: "list",
    accepted: "pages read in total",
    failed: "pages failed",
    per_second: "pages read",
    took: "read latency",
};

pub(crate) async fn run(
    target: &ClusterUnderTest,
    args: Load,
    limit: u32,
) -> anyhow::Result<Vec<Row>> {
    // Create enough jobs to fill a page, even on a new cluster.
    let ids = create_finished_jobs(target, limit).await?;
    let before = target.meter.read().await?;
    let load = load::run(target, args, move |client| async move {
        let request = v0::ListJobsRequest { limit: Some(limit), ..Default::default() };
        client.list_jobs(request).await.map(drop)
    });
    let load = load.await?;
    let after = target.meter.read().await?;
    let mut rows = load.rows(args, &LABELS);
    rows.extend(before.cost_rows(&after, load.count(), "page"));
    if !args.keep {
        delete_jobs(&target.connections, ids).await?;
    }
    Ok(rows)
}
