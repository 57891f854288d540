//! Internals exposed for benchmarks. Not part of the crate's API.

use std::sync::Arc;

use stint_core::Job;

use crate::api::JobView;

/// Serializes jobs as `GET /jobs` does.
#[must_use]
pub fn page_in_json(jobs: &[Arc<Job>]) -> Vec<u8> {
    let views: Vec<_> = jobs.iter().map(|job| JobView::new(Arc::clone(job))).collect();
    crate::http::list_of(&views)
}
