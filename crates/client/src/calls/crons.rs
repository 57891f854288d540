//! Cron calls. An action can have many named crons and one unnamed cron, which calls without a name refer to.

use stint_proto::v0;

use crate::calls::rpc::{change, rpc};
use crate::client::Client;
use crate::error::Error;

mod one;

pub use one::OneCron;

impl Client {
    /// Lists the unnamed crons, sorted by action.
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

    /// Lists all crons, sorted by action and name.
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
            let part = self.call(rpc!(CronsClient.list_crons(request))).await?;
            list.extend(part.crons);
            if part.next.is_empty() {
                return Ok(list);
            }
            (request.after, request.after_name) = (part.next, part.next_name);
        }
    }

    /// Returns an action's unnamed cron.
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

    /// Returns a handle to the cron with this action and name.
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

    /// Creates a cron, or replaces the one with the same action and name.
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
    /// [`InvalidParameters`](crate::Code::InvalidParameters) if the schedule is invalid or a calendar does
    /// not exist, and [`NoSuchAction`](crate::Code::NoSuchAction) if the action is unknown.
    pub async fn put_cron(&self, cron: v0::PutCronRequest) -> Result<v0::Cron, Error> {
        change!(self, CronsClient.put_cron(cron)).await
    }

    /// Deletes an action's unnamed cron. The jobs it created are kept.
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
    /// [`Error::OutcomeUnknown`] if the request was sent but no response arrived. It is not retried, because
    /// that could delete a cron that was created in the meantime.
    pub async fn delete_cron(&self, action: &str) -> Result<(), Error> {
        self.cron(action, "").delete().await
    }

    /// Pauses an action's unnamed cron. This is idempotent.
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

    /// Resumes an action's unnamed cron. Missed ticks are handled according to its policy.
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

    /// Creates a job from an action's unnamed cron now, regardless of its schedule and policies.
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
    /// [`Error::OutcomeUnknown`] if the request was sent but no response arrived. It is not retried, because
    /// that could create a second job.
    pub async fn run_cron(&self, action: &str) -> Result<v0::Job, Error> {
        self.cron(action, "").run().await
    }

    /// Returns the recent ticks of an action's unnamed cron and their outcomes, newest first.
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

    /// Returns the upcoming ticks of a schedule or a cron, earliest first.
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
    /// [`InvalidParameters`](crate::Code::InvalidParameters) if the schedule is invalid;
    /// [`NoSuchCron`](crate::Code::NoSuchCron) if the action has none.
    pub async fn preview_schedule(
        &self,
        request: v0::PreviewScheduleRequest,
    ) -> Result<Vec<crate::Timestamp>, Error> {
        Ok(self.foretell(request).await?.ticks)
    }

    /// Like [`Client::preview_schedule`], but also returns the schedule's time zone.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// use stint_client::v0;
    ///
    /// let cron = v0::PreviewScheduleRequest { action: "update_db".into(), ..Default::default() };
    /// let preview = client.foretell(cron).await?;
    /// println!("{:?} in {}", preview.ticks, preview.time_zone);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn foretell(
        &self,
        request: v0::PreviewScheduleRequest,
    ) -> Result<v0::PreviewScheduleResponse, Error> {
        self.call(rpc!(CronsClient.preview_schedule(request))).await
    }
}
