//! Cluster status, membership and backup calls.

use bytes::Bytes;
use stint_proto::v0;
use tokio::time::timeout;
use tonic::Streaming;

use crate::calls::rpc::{change, rpc};
use crate::client::Client;
use crate::error::Error;
use crate::limits;

impl Client {
    /// Returns the cluster status as seen by the responding replica.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let status = client.cluster_status().await?;
    /// println!("replica {} reports leader {}", status.replica, status.leader);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn cluster_status(&self) -> Result<v0::GetClusterStatusResponse, Error> {
        self.call(rpc!(ClusterClient.get_cluster_status(v0::GetClusterStatusRequest {}))).await
    }

    /// Returns the job counts by status, and the samples that ended after `since`, oldest first. The samples
    /// only cover the time since the responding replica started.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let statistics = client.statistics(None).await?;
    /// if let Some(sample) = statistics.samples.last() {
    ///     println!("{} jobs are running, {} are due", sample.running, sample.due);
    /// }
    /// println!("{} jobs have failed", statistics.jobs.get("error").copied().unwrap_or(0));
    /// # Ok(())
    /// # }
    /// ```
    pub async fn statistics(
        &self,
        since: Option<prost_types::Timestamp>,
    ) -> Result<v0::GetStatisticsResponse, Error> {
        let request = v0::GetStatisticsRequest { since };
        self.call(rpc!(ClusterClient.get_statistics(request))).await
    }

    /// Returns the responding replica's configuration, recent log lines, metrics and host information.
    /// Requires the `admin` role.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let found = client.diagnostics().await?;
    /// println!("replica {} ({}): {}", found.replica, found.readiness, found.log.join("\n"));
    /// # Ok(())
    /// # }
    /// ```
    pub async fn diagnostics(&self) -> Result<v0::DiagnosticsResponse, Error> {
        self.call(rpc!(ClusterClient.get_diagnostics(v0::GetDiagnosticsRequest {}))).await
    }

    /// Creates an invitation for one new replica. `expires_in` is a Go-style duration such as `30m`; empty
    /// means one hour.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let invited = client.invite_replica("30m").await?;
    /// println!("stint cluster join {}", invited.invitation);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn invite_replica(
        &self,
        expires_in: &str,
    ) -> Result<v0::InviteReplicaResponse, Error> {
        let request = v0::InviteReplicaRequest { expires_in: expires_in.to_owned() };
        change!(self, ClusterClient.invite_replica(request)).await
    }

    /// Returns the invitations for replicas and workers that can still be used, sorted by expiry.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// for invitation in client.list_invitations().await? {
    ///     println!("{}: used {} of {} times", invitation.id, invitation.used, invitation.uses);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn list_invitations(&self) -> Result<Vec<v0::OpenInvitation>, Error> {
        let listed = self.call(rpc!(ClusterClient.list_invitations(v0::ListInvitationsRequest {})));
        Ok(listed.await?.invitations)
    }

    /// Revokes an invitation. Hosts that have already joined with it stay.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// client.revoke_invitation("1fcf4c0f-ff3b-471a-8839-5dcb631b2f7b").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// `NO_SUCH_INVITATION` if it does not exist or can no longer be used.
    pub async fn revoke_invitation(&self, id: &str) -> Result<(), Error> {
        let request = v0::RevokeInvitationRequest { id: id.to_owned() };
        change!(self, ClusterClient.revoke_invitation(request)).await?;
        Ok(())
    }

    /// Returns the certificates to trust. There are none unless the cluster manages its own.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// println!("{}", client.authority().await?.fingerprint);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn authority(&self) -> Result<v0::Authority, Error> {
        self.call(rpc!(ClusterClient.get_authority(v0::GetAuthorityRequest {}))).await
    }

    /// Starts to replace the cluster's authority. [`Self::authority`] shows the progress.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// println!("rotating: {}", client.rotate_authority().await?.is_rotating);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Conflict`](crate::Code::Conflict) if the cluster does not manage its own certificates.
    pub async fn rotate_authority(&self) -> Result<v0::Authority, Error> {
        change!(self, ClusterClient.rotate_authority(v0::RotateAuthorityRequest {})).await
    }

    /// Moves log time back to the replicas' clocks if it is ahead of them. A dry run only reports the change.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// println!("log time is ahead: {}", client.reset_time(true).await?.changed);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Conflict`](crate::Code::Conflict) if log time is still advancing, because most clocks are still ahead.
    pub async fn reset_time(&self, dry_run: bool) -> Result<v0::ResetTimeResponse, Error> {
        change!(self, ClusterClient.reset_time(v0::ResetTimeRequest { dry_run })).await
    }

    /// Removes a live or dead replica from the cluster. Its ID is never reused.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client, dead: &str) -> Result<(), stint_client::Error> {
    /// client.remove_replica(dead).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`NoSuchMember`](crate::Code::NoSuchMember) if the replica is not a member, and
    /// [`Conflict`](crate::Code::Conflict) if the cluster would have no quorum without it, or while it has jobs. It
    /// then takes no new ones, so repeat the call.
    pub async fn remove_replica(&self, id: &str) -> Result<(), Error> {
        let request = v0::RemoveReplicaRequest { id: id.to_owned(), force: false };
        change!(self, ClusterClient.remove_replica(request)).await.map(drop)
    }

    /// Like [`Client::remove_replica`], but does not wait for the replica's jobs, which run again elsewhere.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client, id: &str) -> Result<(), stint_client::Error> {
    /// client.force_remove_replica(id).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn force_remove_replica(&self, id: &str) -> Result<(), Error> {
        let request = v0::RemoveReplicaRequest { id: id.to_owned(), force: true };
        change!(self, ClusterClient.remove_replica(request)).await.map(drop)
    }

    /// Transfers leadership to a replica.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client, id: &str) -> Result<(), stint_client::Error> {
    /// client.transfer_leader(id).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`NoSuchMember`](crate::Code::NoSuchMember) if the replica is not a member, and
    /// [`Conflict`](crate::Code::Conflict) if it is unreachable or not yet a voter.
    pub async fn transfer_leader(&self, id: &str) -> Result<(), Error> {
        let request = v0::TransferLeaderRequest { id: id.to_owned() };
        change!(self, ClusterClient.transfer_leader(request)).await.map(drop)
    }

    /// Streams a backup of the whole cluster, for use with `stint restore`. Requires the `admin` role.
    ///
    /// The stream does not fail over, because another replica would produce a different backup.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// use std::io::Write as _;
    ///
    /// let mut file = std::fs::File::create_new("stint.backup")?;
    /// let mut backup = client.backup().await?;
    /// while let Some(chunk) = backup.next().await? {
    ///     file.write_all(&chunk)?;
    /// }
    /// file.sync_all()?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn backup(&self) -> Result<Backup, Error> {
        let pieces = self.call(rpc!(ClusterClient.backup(v0::BackupRequest {})));
        Ok(Backup { pieces: pieces.await? })
    }
}

/// A backup that is being downloaded.
#[derive(Debug)]
pub struct Backup {
    pieces: Streaming<v0::BackupResponse>,
}

impl Backup {
    /// Returns the next chunk of the file, or `None` at the end.
    ///
    /// # Errors
    /// [`Error::Interrupted`] if the stream breaks. The bytes received so far are not a usable backup.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        let broken = |reason: String| Error::Interrupted { reason };
        match timeout(limits::BACKUP_IDLE_TIMEOUT, self.pieces.message()).await {
            Ok(Ok(piece)) => Ok(piece.map(|piece| piece.data)),
            Ok(Err(status)) => Err(broken(status.message().to_owned())),
            Err(_) => {
                Err(broken(format!("no data for {} s", limits::BACKUP_IDLE_TIMEOUT.as_secs())))
            }
        }
    }
}
