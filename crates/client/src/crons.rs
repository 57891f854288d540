//! The cron calls. An action has any number of crons, of which one has no name: that is the one of whoever
//! says no name.

use stint_proto::v0;

use crate::client::{self, Client};
use crate::error::Error;
use crate::level;
use crate::retry::Repeat;

mod one;

pub use one::OneCron;

impl Client {
    /// The crons without a name, in the order of their actions.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// for cron in client.list_crons().await? {
    ///     println!("{} at {}", cron.action, cron.schedule);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn list_crons(&self) -> Result<Vec<v0::Cron>, Error> {
        self.list(false).await
    }

    /// All crons, in the order of their actions and names.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// for cron in client.list_all_crons().await? {
    ///     println!("{} {} at {}", cron.action, cron.name, cron.schedule);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn list_all_crons(&self) -> Result<Vec<v0::Cron>, Error> {
        self.list(true).await
    }

    async fn list(&self, all: bool) -> Result<Vec<v0::Cron>, Error> {
        let mut list = Vec::new();
        let mut request = v0::ListCronsRequest { all, ..Default::default() };
        loop {
            let which = &request;
            let part = self
                .call(Repeat::Harmless, |channel| async {
                    client::crons(channel).list_crons(which.clone()).await
                })
                .await?;
            list.extend(part.crons);
            if part.next.is_empty() {
                return Ok(list);
            }
            (request.after, request.after_name) = (part.next, part.next_name);
        }
    }

    /// The cron of an action.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let cron = client.get_cron("update_db").await?;
    /// println!("{}", cron.schedule);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`NoSuchCron`](crate::Code::NoSuchCron) if the action has none.
    pub async fn get_cron(&self, action: &str) -> Result<v0::Cron, Error> {
        self.cron(action, "").get().await
    }

    /// The cron of an action that has this name, to be looked at or changed.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let cron = client.cron("report", "weekly").pause().await?;
    /// assert!(cron.is_paused);
    /// # Ok(())
    /// # }
    /// ```
    pub fn cron(&self, action: &str, name: &str) -> OneCron {
        OneCron::new(self.clone(), action, name)
    }

    /// Creates a cron of an action, or changes the one that it has by this name.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// use stint_client::v0;
    ///
    /// let cron = v0::PutCronRequest {
    ///     action: "update_db".into(),
    ///     schedule: "0 0 3 * * *".into(),
    ///     ..Default::default()
    /// };
    /// let cron = client.put_cron(cron).await?;
    /// println!("{} is next due at {:?}", cron.action, cron.next_run);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`InvalidParameters`](crate::Code::InvalidParameters) if the schedule means nothing, with
    /// what is wrong with it, or if it names a calendar that is not there; [`NoSuchAction`](crate::Code::NoSuchAction).
    pub async fn put_cron(&self, cron: v0::PutCronRequest) -> Result<v0::Cron, Error> {
        let has_calendars = !(cron.except.is_empty() && cron.only.is_empty());
        if !cron.name.is_empty() || cron.paused.is_some() || has_calendars {
            self.names_are_known().await?;
        }
        if cron.everywhere {
            self.needs_level(level::PLACEMENT, "crons that run everywhere").await?;
        }
        let cron = &cron;
        self.change(Repeat::Harmless, |channel| async {
            client::crons(channel).put_cron(cron.clone()).await
        })
        .await
    }

    /// Removes the cron of an action. The jobs that it has created stay.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// client.delete_cron("update_db").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`NoSuchCron`](crate::Code::NoSuchCron) if the action has none.
    /// [`Error::OutcomeUnknown`] if the call was sent and there is no answer: it is not repeated
    /// then, since that could remove what somebody else has put in between.
    pub async fn delete_cron(&self, action: &str) -> Result<(), Error> {
        self.cron(action, "").delete().await
    }

    /// Lets the ticks of a cron wait until it is resumed. Asking twice is asking once.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let cron = client.pause_cron("update_db").await?;
    /// assert!(cron.is_paused);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`NoSuchCron`](crate::Code::NoSuchCron) if the action has none.
    pub async fn pause_cron(&self, action: &str) -> Result<v0::Cron, Error> {
        self.cron(action, "").pause().await
    }

    /// Lets the ticks of a cron go on. Those that it has missed become what its policy says.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let cron = client.resume_cron("update_db").await?;
    /// println!("{} is next due at {:?}", cron.action, cron.next_run);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`NoSuchCron`](crate::Code::NoSuchCron) if the action has none.
    pub async fn resume_cron(&self, action: &str) -> Result<v0::Cron, Error> {
        self.cron(action, "").resume().await
    }

    /// Creates a job of a cron at once, whatever its schedule and its policies say.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let job = client.run_cron("update_db").await?;
    /// println!("{}", client.wait_job(&job.id, None).await?.status);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`NoSuchCron`](crate::Code::NoSuchCron) if the action has none.
    /// [`Error::OutcomeUnknown`] if the call was sent and there is no answer: it is not repeated
    /// then, since that could be a second job.
    pub async fn run_cron(&self, action: &str) -> Result<v0::Job, Error> {
        self.cron(action, "").run().await
    }

    /// What became of the latest ticks of a cron, newest first.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// for tick in client.cron_history("update_db").await? {
    ///     println!("{:?}: {}{}", tick.last, tick.job_id, tick.detail);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`NoSuchCron`](crate::Code::NoSuchCron) if the action has none.
    pub async fn cron_history(&self, action: &str) -> Result<Vec<v0::CronTick>, Error> {
        self.cron(action, "").history().await
    }

    /// The next ticks of a schedule or of a cron: when jobs are due, the soonest first.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// use stint_client::v0;
    ///
    /// let schedule = v0::PreviewScheduleRequest {
    ///     schedule: "0 0 3 * * MON-FRI".into(),
    ///     time_zone: "Europe/Berlin".into(),
    ///     count: Some(5),
    ///     ..Default::default()
    /// };
    /// for tick in client.preview_schedule(schedule).await? {
    ///     println!("{tick}");
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`InvalidParameters`](crate::Code::InvalidParameters) if the schedule means nothing;
    /// [`NoSuchCron`](crate::Code::NoSuchCron) if the action has none.
    pub async fn preview_schedule(
        &self,
        request: v0::PreviewScheduleRequest,
    ) -> Result<Vec<crate::Timestamp>, Error> {
        Ok(self.foretell(request).await?.ticks)
    }

    /// The same, with the time zone that the schedule speaks of.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// use stint_client::v0;
    ///
    /// let cron = v0::PreviewScheduleRequest { action: "update_db".into(), ..Default::default() };
    /// let foretold = client.foretell(cron).await?;
    /// println!("{:?}, by the clocks of {}", foretold.ticks, foretold.time_zone);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn foretell(
        &self,
        request: v0::PreviewScheduleRequest,
    ) -> Result<v0::PreviewScheduleResponse, Error> {
        let request = &request;
        self.call(Repeat::Harmless, |channel| async {
            client::crons(channel).preview_schedule(request.clone()).await
        })
        .await
    }
}
