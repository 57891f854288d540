//! The operations that a user can perform.

use std::fmt;

use stint_client::{Client, Error};

use crate::names::NamedWorker;

/// A change to the cluster. Each requires the `operator` role.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Operation {
    /// Cancels the job with this ID.
    Cancel(String),
    /// Deletes a job and its output.
    Delete(String),
    /// Runs undone work now: as a new job, or by moving the one that is waiting.
    Retry {
        id: String,
        /// The idempotency key, so that a repeated request creates only one job.
        key: String,
    },
    /// Starts a run that adopts the successful steps of this one.
    Resume {
        id: String,
        key: String,
    },
    /// Approves this step, or the waiting step of this run.
    Approve(String),
    Reject(String),
    /// Pauses the queue of this action.
    PauseQueue(String),
    ResumeQueue(String),
    PauseCron(CronName),
    ResumeCron(CronName),
    Drain(NamedWorker),
    ResumeWorker(NamedWorker),
}

/// Identifies a cron by its action and name. The name is empty for the unnamed cron.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CronName {
    pub(crate) action: String,
    pub(crate) name: String,
}

impl fmt::Display for CronName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let space = if self.name.is_empty() { "" } else { " " };
        write!(f, "schedule{space}{} of {}", self.name, self.action)
    }
}

impl Operation {
    /// Describes the operation for the confirmation prompt.
    pub(crate) fn describe(&self) -> String {
        match self {
            Self::Cancel(id) => format!("cancel job {id}"),
            Self::Delete(id) => format!("delete job {id}, its other tries and their output"),
            Self::Retry { id, .. } => format!("run the work of job {id} now"),
            Self::Resume { id, .. } => {
                format!("resume run {id}, repeating the steps that did not succeed")
            }
            Self::Approve(id) => format!("approve job {id}"),
            Self::Reject(id) => format!("reject job {id}"),
            Self::PauseQueue(action) => {
                format!("pause the queue of {action}, so that none of its jobs start")
            }
            Self::ResumeQueue(action) => format!("resume the queue of {action}"),
            Self::PauseCron(cron) => format!("pause the {cron}"),
            Self::ResumeCron(cron) => format!("resume the {cron}"),
            Self::Drain(worker) => format!("drain worker {worker}, so that it takes no new jobs"),
            Self::ResumeWorker(worker) => {
                format!("resume worker {worker}, so that it takes jobs again")
            }
        }
    }

    /// Performs the operation and returns a confirmation message.
    ///
    /// # Errors
    /// If the cluster refuses it or the outcome is unknown.
    pub(crate) async fn execute(&self, client: &Client) -> Result<String, Error> {
        match self {
            Self::Cancel(id) => {
                client.cancel_job(id).await?;
                Ok(format!("requested cancellation of job {id}"))
            }
            Self::Delete(id) => {
                client.delete_job(id).await?;
                Ok(format!("deleted job {id}"))
            }
            Self::Retry { id, key } => {
                let job = client.retry_job(id, key).await?;
                Ok(if job.id == *id {
                    format!("job {id} is due now")
                } else {
                    format!("retrying {id} as job {}", job.id)
                })
            }
            Self::Resume { id, key } => {
                let job = client.resume_job(id, "", key).await?;
                Ok(format!("resuming {id} as job {}", job.id))
            }
            Self::Approve(id) => {
                Ok(format!("approved {}", client.approve_job(id, "", "").await?.step))
            }
            Self::Reject(id) => {
                Ok(format!("rejected {}", client.reject_job(id, "", "").await?.step))
            }
            Self::PauseQueue(action) => {
                let steps = client.pause_queue(action, "").await?.continuing_steps.join(", ");
                let rest = if steps.is_empty() { "" } else { "; its runs still start " };
                Ok(format!("paused the queue of {action}{rest}{steps}"))
            }
            Self::ResumeQueue(action) => {
                client.resume_queue(action).await?;
                Ok(format!("resumed the queue of {action}"))
            }
            Self::PauseCron(cron) => {
                client.cron(&cron.action, &cron.name).pause().await?;
                Ok(format!("paused the {cron}"))
            }
            Self::ResumeCron(cron) => {
                client.cron(&cron.action, &cron.name).resume().await?;
                Ok(format!("resumed the {cron}"))
            }
            Self::Drain(worker) => {
                client.drain_worker(&worker.id, "").await?;
                Ok(format!("draining worker {worker}"))
            }
            Self::ResumeWorker(worker) => {
                client.resume_worker(&worker.id).await?;
                Ok(format!("resumed worker {worker}"))
            }
        }
    }
}
