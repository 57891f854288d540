//! Worker calls.

use std::collections::BTreeMap;

use stint_proto::v0;

use crate::calls::rpc::{change, policy, rpc};
use crate::client::Client;
use crate::error::Error;

impl Client {
    /// Lists all workers, including dead ones.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// for worker in client.list_workers().await? {
    ///     println!("{} is {} and runs {} jobs", worker.id, worker.status, worker.running);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn list_workers(&self) -> Result<Vec<v0::Worker>, Error> {
        Ok(self.workers_where(v0::ListWorkersRequest::default()).await?.workers)
    }

    /// Lists the matching workers, up to `limit` or all if it is 0, fetching as many pages as needed.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// use stint_client::v0;
    ///
    /// let request = v0::ListWorkersRequest { r#where: "gpu && zone != us".into(), ..Default::default() };
    /// println!("{} match", client.workers_where(request).await?.workers.len());
    /// # Ok(())
    /// # }
    /// ```
    pub async fn workers_where(
        &self,
        mut which: v0::ListWorkersRequest,
    ) -> Result<v0::ListWorkersResponse, Error> {
        let mut workers = Vec::new();
        loop {
            let mut page = self.page_workers(which.clone()).await?;
            let found = u64::try_from(page.workers.len()).unwrap_or(u64::MAX);
            workers.append(&mut page.workers);
            if page.next.is_empty() || (1..=found).contains(&which.limit) {
                return Ok(v0::ListWorkersResponse { workers, ..page });
            }
            (which.after, which.limit) = (page.next, which.limit.saturating_sub(found));
        }
    }

    /// Returns one page of matching workers. Pass its `next` as `after` to get the following page.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let first = stint_client::v0::ListWorkersRequest { limit: 50, ..Default::default() };
    /// println!("more after {}", client.page_workers(first).await?.next);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn page_workers(
        &self,
        which: v0::ListWorkersRequest,
    ) -> Result<v0::ListWorkersResponse, Error> {
        self.call(rpc!(WorkersClient.list_workers(which))).await
    }

    /// Creates an invitation for remote workers. Its secret cannot be retrieved later.
    ///
    /// If the response is lost, a second invitation is created. The first is harmless, because its secret is
    /// unknown and it expires.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let invited = client.invite_worker(Default::default()).await?;
    /// println!("stint worker run --invitation {}", invited.invitation);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn invite_worker(
        &self,
        terms: v0::InviteWorkerRequest,
    ) -> Result<v0::InviteWorkerResponse, Error> {
        change!(self, WorkersClient.invite_worker(terms)).await
    }

    /// Confirms that the host of a dead worker is off, so that its jobs need not wait for their
    /// `disconnect_timeout`. If the host is in fact running, these jobs can run twice at the same time.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// client.confirm_worker_off("c787d7e2a5ba").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`crate::Code::NoSuchWorker`] if the worker does not exist, and [`crate::Code::Conflict`] if its lease has not
    /// expired.
    pub async fn confirm_worker_off(&self, id: &str) -> Result<(), Error> {
        let request = v0::ConfirmWorkerOffRequest { id: id.to_owned() };
        let rpc = rpc!(WorkersClient.confirm_worker_off(request));
        self.change(policy!(confirm_worker_off), rpc).await.map(drop)
    }

    /// Lets the remote workers in a backup connect to the cluster that was restored from it. The previous
    /// cluster must be stopped.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// client.readmit_workers().await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn readmit_workers(&self) -> Result<(), Error> {
        let request = v0::ReadmitWorkersRequest::default();
        change!(self, WorkersClient.readmit_workers(request)).await.map(drop)
    }

    /// Permanently revokes a remote worker.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// client.revoke_worker("c787d7e2a5ba").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`crate::Code::NoSuchWorker`] if the worker does not exist, and [`crate::Code::Conflict`] if it belongs to a
    /// replica.
    pub async fn revoke_worker(&self, id: &str) -> Result<(), Error> {
        let request = v0::RevokeWorkerRequest { id: id.to_owned() };
        change!(self, WorkersClient.revoke_worker(request)).await.map(drop)
    }

    /// Sets a worker's capacity, overriding its configuration.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// client.set_worker_capacity("00000000002a", [("scan".to_owned(), 2)].into()).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`NoSuchWorker`](crate::Code::NoSuchWorker) if the worker does not exist.
    pub async fn set_worker_capacity(
        &self,
        id: &str,
        capacity: BTreeMap<String, i64>,
    ) -> Result<(), Error> {
        let capacity_map = Some(v0::CapacityMap { entries: capacity });
        let request =
            v0::SetWorkerCapacityRequest { id: id.to_owned(), capacity_map, ..Default::default() };
        change!(self, WorkersClient.set_worker_capacity(request)).await.map(drop)
    }

    /// Stops giving jobs to a worker, even after it restarts. Running jobs continue until they finish or
    /// `limit` expires. `limit` is a Go-style duration such as `10m`; empty means no limit.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// client.drain_worker("00000000002a", "10m").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`NoSuchWorker`](crate::Code::NoSuchWorker) if the worker does not exist.
    pub async fn drain_worker(&self, id: &str, limit: &str) -> Result<(), Error> {
        let request = v0::DrainWorkerRequest { id: id.to_owned(), limit: limit.to_owned() };
        change!(self, WorkersClient.drain_worker(request)).await.map(drop)
    }

    /// Lets a drained worker take jobs again.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// client.resume_worker("00000000002a").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`NoSuchWorker`](crate::Code::NoSuchWorker) if the worker does not exist.
    pub async fn resume_worker(&self, id: &str) -> Result<(), Error> {
        let request = v0::ResumeWorkerRequest { id: id.to_owned() };
        change!(self, WorkersClient.resume_worker(request)).await.map(drop)
    }
}
