//! The worker calls.

use std::collections::BTreeMap;

use stint_proto::v0;

use crate::client::{self, Client};
use crate::error::{Code, Error};
use crate::level;
use crate::retry::Repeat;

impl Client {
    /// All workers that the cluster knows, dead ones included.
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

    /// The workers that match: as many as `limit` says, or all, from as many pages as that takes.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// use stint_client::v0;
    ///
    /// let which = v0::ListWorkersRequest { r#where: "gpu && zone != us".into(), ..Default::default() };
    /// println!("{} match", client.workers_where(which).await?.workers.len());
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

    /// One page of such a list. Its `next` is the `after` of the one that follows.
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
        if !which.r#where.is_empty() {
            self.needs_level(level::PLACEMENT, "labels of workers").await?;
        }
        let which = &which;
        self.call(Repeat::Harmless, |channel| async {
            client::workers(channel).list_workers(which.clone()).await
        })
        .await
    }

    /// Makes an invitation with which machines join as workers without a vote. It is told this once.
    ///
    /// If an answer is lost another one is made: nobody knows the secret of the first, and it expires.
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
        let terms = &terms;
        self.change(Repeat::Harmless, |channel| async {
            client::workers(channel).invite_worker(terms.clone()).await
        })
        .await
    }

    /// States that the host of a dead worker is off, so that its jobs need not wait for their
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
    /// [`Code::NoSuchWorker`] if there is none; [`Code::Conflict`] if its lease has not expired.
    pub async fn confirm_worker_off(&self, id: &str) -> Result<(), Error> {
        let ask = |channel| async {
            let request = v0::ConfirmWorkerOffRequest { id: id.to_owned() };
            client::workers(channel).confirm_worker_off(request).await
        };
        self.change(Repeat::Harmful, ask).await.map(drop)
    }

    /// Shuts out a worker without a vote, for good.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// client.revoke_worker("c787d7e2a5ba").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Code::NoSuchWorker`] if there is none; [`Code::Conflict`] if it is the worker of a replica.
    pub async fn revoke_worker(&self, id: &str) -> Result<(), Error> {
        let ask = |channel| async {
            client::workers(channel)
                .revoke_worker(v0::RevokeWorkerRequest { id: id.to_owned() })
                .await
        };
        match self.change(Repeat::Harmless, ask).await {
            // That it is gone may be the doing of an attempt whose answer was lost.
            Ok(_) | Err(Error::Refused { code: Code::NoSuchWorker, is_repetition: true, .. }) => {
                Ok(())
            }
            Err(error) => Err(error),
        }
    }

    /// Sets what a worker has, in place of what its configuration says.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// client.set_worker_capacity("00000000002a", [("scan".to_owned(), 2)].into()).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`NoSuchWorker`](crate::Code::NoSuchWorker) if there is none.
    pub async fn set_worker_capacity(
        &self,
        id: &str,
        capacity: BTreeMap<String, i64>,
    ) -> Result<(), Error> {
        let capacity = &capacity;
        self.change(Repeat::Harmless, |channel| async {
            let capacity_map = Some(v0::CapacityMap { entries: capacity.clone() });
            let request = v0::SetWorkerCapacityRequest { id: id.to_owned(), capacity_map };
            client::workers(channel).set_worker_capacity(request).await
        })
        .await?;
        Ok(())
    }

    /// Has a worker take no more jobs, also when it has started anew. What it runs goes on to its
    /// end, or is stopped after `limit`, a duration as Go writes it; empty is never.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// client.drain_worker("00000000002a", "10m").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`NoSuchWorker`](crate::Code::NoSuchWorker) if there is none.
    pub async fn drain_worker(&self, id: &str, limit: &str) -> Result<(), Error> {
        self.change(Repeat::Harmless, |channel| async {
            let request = v0::DrainWorkerRequest { id: id.to_owned(), limit: limit.to_owned() };
            client::workers(channel).drain_worker(request).await
        })
        .await?;
        Ok(())
    }

    /// Has a worker take jobs again.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// client.resume_worker("00000000002a").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`NoSuchWorker`](crate::Code::NoSuchWorker) if there is none.
    pub async fn resume_worker(&self, id: &str) -> Result<(), Error> {
        self.change(Repeat::Harmless, |channel| async {
            let request = v0::ResumeWorkerRequest { id: id.to_owned() };
            client::workers(channel).resume_worker(request).await
        })
        .await?;
        Ok(())
    }
}
