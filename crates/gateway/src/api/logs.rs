//! Reads a job's output in pages, and optionally follows it until the job ends.

use std::sync::Arc;

use stint_core::{Job, JobId, Line, Status, Stream, Timestamp};
use stint_proto::v0;

use super::follow::{Following, JobUpdate};
use super::run_waits::OpenWait;
use super::{Api, ApiError, Caller, StreamPermits};
use crate::limits;

/// The range of output lines to read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct LogQuery {
    /// The number of the first line.
    pub(crate) offset: u64,
    /// The maximum number of lines, or 0 for all.
    pub(crate) limit: u64,
    /// Whether to wait for new lines until the job ends.
    pub(crate) is_followed: bool,
    pub(crate) has_times: bool,
    /// Whether to continue with the output of the job's retries.
    pub(crate) follows_retries: bool,
}

impl LogQuery {
    pub(crate) fn from_request(request: &v0::GetJobLogsRequest) -> Self {
        Self {
            offset: request.offset,
            limit: request.limit,
            is_followed: request.stream,
            has_times: request.timestamps,
            follows_retries: request.follow_retries,
        }
    }
}

/// Lines with their numbers and, on request, their times, in order.
pub(crate) type Page = Vec<(u64, Line, Option<Timestamp>)>;

/// A cursor into a job's output. It holds at most one page in memory.
pub(crate) struct LogReader {
    api: Arc<Api>,
    caller: Caller,
    job: Arc<Job>,
    /// Whether `job` already counts every line that this reader will return.
    is_final: bool,
    /// The number of the next line.
    at: u64,
    /// The exclusive end of the range.
    end: u64,
    has_times: bool,
    follows_retries: bool,
    /// The lines of the earlier tries. `at` and `end` do not count them.
    earlier_lines: u64,
    follower: Option<Follower>,
}

/// The subscription and permits that a reader needs to wait for new lines.
struct Follower {
    following: Following,
    _permit: StreamPermits,
    /// Set if a run follows the job.
    by_run: Option<OpenWait>,
}

impl Api {
    /// Opens a job's output. A deleted job has no lines.
    pub(crate) async fn job_logs(
        self: &Arc<Self>,
        caller: &Caller,
        id: JobId,
        query: LogQuery,
    ) -> Result<LogReader, ApiError> {
        let (job, is_final, follower) = if query.is_followed {
            // Subscribe before reading the job, so that no update is missed in between.
            let follower = self.follow(caller, id).await?;
            let (job, is_finished) = self.read_for_follower(id).await?;
            (job, is_finished, Some(follower))
        } else {
            (self.existing(id).await?, true, None)
        };
        let end = match query.limit {
            0 => u64::MAX,
            limit => query.offset.saturating_add(limit),
        };
        let (api, caller) = (Arc::clone(self), caller.clone());
        Ok(LogReader {
            api,
            caller,
            job,
            is_final,
            at: query.offset,
            end,
            has_times: query.has_times,
            follows_retries: query.follows_retries,
            earlier_lines: 0,
            follower,
        })
    }

    async fn follow(&self, caller: &Caller, id: JobId) -> Result<Follower, ApiError> {
        let permit = self.admit_stream(caller)?;
        let following = self.hub.follow(id).await?;
        Ok(Follower { following, _permit: permit, by_run: self.run_waits.open(caller, id) })
    }

    /// Returns the job and whether it has finished, which is the case if it has left the state.
    async fn read_for_follower(&self, id: JobId) -> Result<(Arc<Job>, bool), ApiError> {
        self.barrier().await?;
        match self.replica.with_state(|state| state.job(id).map(Arc::clone)) {
            Some(job) => Ok((job, false)),
            None => Ok((self.existing(id).await?, true)),
        }
    }
}

impl LogReader {
    /// Returns the next lines, or `None` at the end. When following, it waits for new lines as long as the
    /// caller's token is valid.
    pub(crate) async fn next(&mut self) -> Result<Option<Page>, ApiError> {
        let (api, caller) = (Arc::clone(&self.api), self.caller.clone());
        api.while_authorized(&caller, self.next_page()).await
    }

    async fn next_page(&mut self) -> Result<Option<Page>, ApiError> {
        loop {
            let mut page = self.read().await?;
            if !page.is_empty() {
                for (number, ..) in &mut page {
                    *number += self.earlier_lines;
                }
                return Ok(Some(page));
            }
            if self.at >= self.end || self.is_final && !Box::pin(self.open_retry()).await? {
                return Ok(None);
            }
            if !self.is_final && self.at >= self.known_line_count() {
                self.wait().await?;
            }
        }
    }

    /// Moves on to the retry of a job whose lines have all been read. Returns whether there is one.
    async fn open_retry(&mut self) -> Result<bool, ApiError> {
        if !self.follows_retries {
            return Ok(false);
        }
        let Some(retry) = self.api.next_try(&self.caller, &self.job).await? else {
            return Ok(false);
        };
        let lines = self.known_line_count();
        (self.at, self.end) = (self.at.saturating_sub(lines), self.end.saturating_sub(lines));
        self.earlier_lines += lines;
        (self.job, self.is_final) = match &mut self.follower {
            Some(follower) => {
                follower.following = self.api.hub.follow(retry.id).await?;
                follower.by_run = self.api.run_waits.open(&self.caller, retry.id);
                self.api.read_for_follower(retry.id).await?
            }
            None => (retry, true),
        };
        Ok(true)
    }

    /// Returns whether no more lines will follow.
    pub(crate) fn is_at_end(&self) -> bool {
        let has_retry = self.follows_retries && self.job.extra().retried_by.is_some();
        self.at >= self.end || self.is_final && self.at >= self.known_line_count() && !has_retry
    }

    /// Reads the next available lines. The page is empty if all have been read.
    async fn read(&mut self) -> Result<Page, ApiError> {
        let end = self.end.min(self.known_line_count());
        let left = usize::try_from(end.saturating_sub(self.at)).unwrap_or(usize::MAX);
        if left == 0 {
            return Ok(Page::new());
        }
        let max = left.min(limits::LOG_PAGE_LINES_MAX);
        let mut page = self.fetch(max).await?;
        if self.is_after_gap(&page) {
            // The job's record can be ahead of its stored lines. A barrier closes that gap.
            self.api.barrier().await?;
            page = self.fetch(max).await?;
        }
        if self.is_after_gap(&page) {
            // If the job was deleted during the read, the lines are not missing.
            if self.api.existing(self.job.id).await?.status == Status::Deleted {
                self.end = self.at;
                return Ok(Page::new());
            }
            let found = page.first().map_or(end, |(number, ..)| *number);
            page.insert(0, self.gap_notice(found));
        }
        if let Some((last, ..)) = page.last() {
            self.at = last.saturating_add(1);
        }
        Ok(page)
    }

    /// Returns whether the page lacks the next expected line.
    fn is_after_gap(&self, page: &Page) -> bool {
        page.first().is_none_or(|(first, ..)| *first > self.at)
    }

    async fn fetch(&self, max: usize) -> Result<Page, ApiError> {
        let _slot = self.api.acquire_call_slot(&self.caller).await?;
        let lines = self.api.replica.timed_lines(&self.job, self.at, max).await;
        let mut page = lines.map_err(ApiError::from_read_error)?;
        let end = self.end.min(self.known_line_count());
        page.retain(|(number, ..)| (self.at..end).contains(number));
        if !self.has_times {
            for (.., at) in &mut page {
                *at = None;
            }
        }
        Ok(page)
    }

    /// Builds a placeholder for the missing lines before `found`. It takes the number of the last missing
    /// line, so that a client that resumes after it skips the gap.
    fn gap_notice(&self, found: u64) -> (u64, Line, Option<Timestamp>) {
        let (first, last) = (self.at, found.saturating_sub(1));
        tracing::warn!(job = %self.job.id, first, last, "output is missing");
        let lines = if first == last {
            format!("line {first} is missing")
        } else {
            format!("lines {first} to {last} are missing")
        };
        let text = format!("{lines}: no reachable replica has the output");
        (last, Line { stream: Stream::Note, text }, None)
    }

    /// Returns the job's line count, or 0 if it was deleted.
    fn known_line_count(&self) -> u64 {
        if self.job.status == Status::Deleted { 0 } else { self.job.extra().line_count }
    }

    async fn wait(&mut self) -> Result<(), ApiError> {
        let Some(follower) = &mut self.follower else {
            self.is_final = true;
            return Ok(());
        };
        match follower.following.next().await? {
            JobUpdate::Live(job) => self.job = job,
            JobUpdate::Finished(job) => (self.job, self.is_final) = (job, true),
            JobUpdate::Deleted => (self.end, self.is_final) = (self.at, true),
            JobUpdate::Unknown => {
                (self.job, self.is_final) = self.api.read_for_follower(self.job.id).await?;
            }
        }
        Ok(())
    }
}

/// Returns the API name of an output stream.
pub(crate) const fn source(stream: Stream) -> &'static str {
    match stream {
        Stream::Out => "stdout",
        Stream::Err => "stderr",
        Stream::Note => "stint",
    }
}
