//! One cron, by its action and its name.

use stint_proto::v0;

use crate::client::{self, Client};
use crate::error::Error;
use crate::level;
use crate::retry::Repeat;

/// One cron of an action: see [`Client::cron`]. That there is none is
/// [`NoSuchCron`](crate::Code::NoSuchCron), whatever is asked of it.
#[derive(Debug, Clone)]
pub struct OneCron {
    client: Client,
    action: String,
    name: String,
}

impl OneCron {
    pub(super) fn new(client: Client, action: &str, name: &str) -> Self {
        Self { client, action: action.to_owned(), name: name.to_owned() }
    }

    fn names(&self) -> (String, String) {
        (self.action.clone(), self.name.clone())
    }

    /// Makes sure that a change meets this cron and no other.
    async fn check(&self) -> Result<(), Error> {
        if self.name.is_empty() { Ok(()) } else { self.client.names_are_known().await }
    }

    /// The cron as it is.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let cron = client.cron("report", "weekly").get().await?;
    /// println!("{} is next due at {:?}", cron.name, cron.next_run);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn get(&self) -> Result<v0::Cron, Error> {
        self.check().await?;
        let ask = |channel| async {
            let (action, name) = self.names();
            client::crons(channel).get_cron(v0::GetCronRequest { action, name }).await
        };
        self.client.call(Repeat::Harmless, ask).await
    }

    /// Removes it, as [`Client::delete_cron`] does.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// client.cron("report", "weekly").delete().await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn delete(&self) -> Result<(), Error> {
        self.check().await?;
        let ask = |channel| async {
            let (action, name) = self.names();
            client::crons(channel).delete_cron(v0::DeleteCronRequest { action, name }).await
        };
        self.client.change(Repeat::Harmful, ask).await.map(drop)
    }

    /// Lets its ticks wait, as [`Client::pause_cron`] does.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// assert!(client.cron("report", "weekly").pause().await?.is_paused);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn pause(&self) -> Result<v0::Cron, Error> {
        self.check().await?;
        let ask = |channel| async {
            let (action, name) = self.names();
            client::crons(channel).pause_cron(v0::PauseCronRequest { action, name }).await
        };
        self.client.change(Repeat::Harmless, ask).await
    }

    /// Lets its ticks go on, as [`Client::resume_cron`] does.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// assert!(!client.cron("report", "weekly").resume().await?.is_paused);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn resume(&self) -> Result<v0::Cron, Error> {
        self.check().await?;
        let ask = |channel| async {
            let (action, name) = self.names();
            client::crons(channel).resume_cron(v0::ResumeCronRequest { action, name }).await
        };
        self.client.change(Repeat::Harmless, ask).await
    }

    /// Creates one of its jobs at once, as [`Client::run_cron`] does.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let job = client.cron("report", "weekly").run().await?;
    /// println!("{}", client.wait_job(&job.id, None).await?.status);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn run(&self) -> Result<v0::Job, Error> {
        self.check().await?;
        let ask = |channel| async {
            let (action, name) = self.names();
            client::crons(channel).run_cron(v0::RunCronRequest { action, name }).await
        };
        self.client.change(Repeat::Harmful, ask).await
    }

    /// What became of its latest ticks, newest first.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// for tick in client.cron("report", "weekly").history().await? {
    ///     println!("{:?}: {}{}", tick.last, tick.job_id, tick.detail);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn history(&self) -> Result<Vec<v0::CronTick>, Error> {
        self.check().await?;
        let ask = |channel| async {
            let (action, name) = self.names();
            let request = v0::GetCronHistoryRequest { action, name };
            client::crons(channel).get_cron_history(request).await
        };
        Ok(self.client.call(Repeat::Harmless, ask).await?.history)
    }
}

impl Client {
    /// Refuses where a replica that knows of no names could be asked: it would pass over the name, and take
    /// the cron without one for the one that is meant.
    pub(super) async fn names_are_known(&self) -> Result<(), Error> {
        let what = "crons with a name or with calendars, and those that are put paused,";
        self.needs_level(level::NAMES, what).await
    }
}
