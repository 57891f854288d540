//! Read benchmark: getting jobs by ID.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use stint_console::args::bench::Load;

use super::load::{self, Labels};
use super::{ClusterUnderTest, create_finished_jobs, delete_jobs};
use crate::report::Row;

const LABELS: Labels = Labels {
    rate: "read",
    times: "read",
    accepted: "jobs read in total",
    failed: "reads failed",
    per_second: "jobs read by id",
    took: "read latency",
};

pub(crate) async fn run(
    target: &ClusterUnderTest,
    args: Load,
    jobs: u32,
) -> anyhow::Result<Vec<Row>> {
    let ids: Arc<[String]> = create_finished_jobs(target, jobs).await?.into();
    let next = Arc::new(AtomicUsize::new(0));
    let before = target.meter.read().await?;
    let all = Arc::clone(&ids);
    let load = load::run(target, args, move |client| {
        let (ids, next) = (Arc::clone(&all), Arc::clone(&next));
        async move {
            let index = next.fetch_add(1, Ordering::Relaxed) % ids.len();
            match ids.get(index) {
                Some(id) => client.get_job(id).await.map(drop),
                None => Ok(()),
            }
        }
    });
    let load = load.await?;
    let after = target.meter.read().await?;
    let mut rows = load.rows(args, &LABELS);
    rows.extend(before.cost_rows(&after, load.count(), "read"));
    if !args.keep {
        delete_jobs(&target.connections, ids.to_vec()).await?;
    }
    Ok(rows)
}
