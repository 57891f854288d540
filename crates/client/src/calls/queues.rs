//! Queue calls.

use stint_proto::v0;

use crate::calls::rpc::{all_pages, change, rpc};
use crate::client::Client;
use crate::error::Error;

impl Client {
    /// Lists the queues of all known actions.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// for queue in client.list_queues().await? {
    ///     println!("{}: {} due, paused: {}", queue.action, queue.due, queue.paused);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn list_queues(&self) -> Result<Vec<v0::Queue>, Error> {
        all_pages!(self, QueuesClient.list_queues(ListQueuesRequest), queues)
    }

    /// Returns the queue of one action, with the concurrency keys that have the largest backlogs. Returns `None` if the
    /// cluster does not know the action.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// for key in client.queue("scan").await?.into_iter().flat_map(|queue| queue.keys) {
    ///     println!("{}: {} due", key.key, key.due);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn queue(&self, action: &str) -> Result<Option<v0::Queue>, Error> {
        let request = v0::ListQueuesRequest { action: action.to_owned(), after: String::new() };
        let queues = self.call(rpc!(QueuesClient.list_queues(request))).await?.queues;
        Ok(queues.into_iter().find(|queue| queue.action == action))
    }

    /// Stops workers from claiming an action's jobs. Running jobs continue. The reason is shown to other
    /// users and may be empty.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// client.pause_queue("scan", "the disk is full").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`crate::Code::NoSuchAction`] if the cluster does not know the action.
    pub async fn pause_queue(&self, action: &str, reason: &str) -> Result<v0::Queue, Error> {
        let (action, reason) = (action.to_owned(), reason.to_owned());
        let request = v0::PauseQueueRequest { action, reason };
        change!(self, QueuesClient.pause_queue(request)).await
    }

    /// Lets workers claim an action's jobs again.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// client.resume_queue("scan").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`crate::Code::NoSuchAction`] if the cluster does not know the action.
    pub async fn resume_queue(&self, action: &str) -> Result<v0::Queue, Error> {
        let action = action.to_owned();
        let request = v0::ResumeQueueRequest { action };
        change!(self, QueuesClient.resume_queue(request)).await
    }
}
