//! Brings a data directory to the point where a replica can start on it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::PathBuf;

use futures_util::StreamExt as _;
use futures_util::future::LocalBoxFuture;
use futures_util::stream::FuturesUnordered;
use stint_codec::VERSION;
use stint_core::Level;
use stint_tls::{BoundListener, Listener};
use tokio::time::{Instant, sleep};

use super::directory::FormationRecord;
use super::messages::{
    Admission, Backups, ClusterSummary, Founder, Phase, Place, Request, Status, Survey, answers,
    reports_removal,
};
use super::transport::{PeerList, Transport, reply};
use super::wait::{FormationWait, Obstacle, Obstacles, Remark};
use super::{backups, founding, rivals};
use crate::blocking::blocking;
use crate::error::Error;
use crate::limits::ACCEPT_RETRY_DELAY;
use crate::limits::formation::{
    CALLERS_MAX, COMPARE_INTERVAL, FOUNDING_DELAY, REMINDER_INTERVAL, SURVEY_INTERVAL, SURVEY_PAUSE,
};
use crate::recovery::repair::examine;
use crate::recovery::restore::{BackupFile, invalid};
use crate::secret_keys::cipher::{RecoveryKey, random};

/// The parameters of [`form`].
pub struct FormationConfig<'a> {
    /// The data directory.
    pub dir: PathBuf,
    /// The peers, including this replica.
    pub list: PeerList,
    /// This replica's peer address, if it is configured. Otherwise the replica dials the list to find itself.
    pub advertised: Option<String>,
    /// The peer address that existing data has for this replica, in case the list does not lead to it.
    pub recorded: Option<String>,
    /// A function that returns the client address for this replica's peer address.
    pub client_address: &'a dyn Fn(&str) -> String,
    /// Whether this replica gives a new cluster its first token, or needs none.
    pub grants_access: bool,
    /// A backup, or a directory of backups, from which to create a new cluster.
    pub restore_from: Option<PathBuf>,
    /// A function that reads the key for that backup.
    pub recovery_key: &'a dyn Fn() -> Result<Option<RecoveryKey>, String>,
    /// A function that reports why the replica waits.
    pub on_wait: &'a dyn Fn(&str),
}

/// Waits until the data directory is that of a member. One that already is needs no answer from its peers.
pub fn form(
    config: FormationConfig<'_>,
    listener: BoundListener,
) -> LocalBoxFuture<'_, Result<FormationRecord, Error>> {
    Box::pin(async move {
        let dir = config.dir.clone();
        let record =
            blocking(move || FormationRecord::open(&dir)).await.map_err(Error::failed)??;
        let startup = Startup {
            transport: Transport { list: config.list.clone(), network: listener.network() },
            config,
            process: random()?,
            record: RefCell::new(record),
            published: RefCell::default(),
            members: RefCell::default(),
            started_at: Instant::now(),
        };
        let listener = listener.listen().map_err(Error::failed)?;
        tokio::select! {
            outcome = startup.run() => outcome?,
            never = startup.answer(&listener) => match never {},
        }
        Ok(startup.record.take())
    })
}

struct Startup<'a> {
    config: FormationConfig<'a>,
    transport: Transport,
    process: [u8; 16],
    record: RefCell<FormationRecord>,
    /// This replica's description and view, while all peers are empty.
    published: RefCell<(Option<Founder>, Vec<Founder>)>,
    /// The addresses of members that have called, or have answered at an address of a backup, and when.
    members: RefCell<BTreeMap<String, Instant>>,
    started_at: Instant,
}

/// The reason why an attempt has not made this replica a member.
#[derive(derive_more::From)]
enum Setback {
    Wait(FormationWait),
    Fatal(Error),
}

impl Startup<'_> {
    async fn run(&self) -> Result<(), Error> {
        let mut reported = None;
        let mut reported_at = Instant::now();
        loop {
            let survey = self.survey().await;
            let is_member = self.record.borrow().is_member();
            let outcome =
                if is_member { self.resume(&survey).await } else { self.enter(survey).await };
            let reason = match outcome {
                Ok(()) => return Ok(()),
                Err(Setback::Fatal(error)) => return Err(error),
                Err(Setback::Wait(reason)) => reason,
            };
            if reported.as_ref() != Some(&reason) || reported_at.elapsed() > REMINDER_INTERVAL {
                (self.config.on_wait)(&reason.to_string());
                reported = Some(reason);
                reported_at = Instant::now();
            }
            sleep(SURVEY_PAUSE).await;
        }
    }

    async fn survey(&self) -> Survey {
        let own = self.status();
        self.members.borrow_mut().retain(|_, at| at.elapsed() < SURVEY_INTERVAL);
        let mut addresses = self.config.list.with_standbys();
        addresses.extend(self.members.borrow().keys().cloned());
        // Behind NAT, a replica may be unable to dial itself.
        let advertised = self.config.advertised.as_ref().and_then(|it| addresses.take(it));
        let mut survey = self.transport.survey(&self.request(), addresses).await;
        survey.extend(advertised.map(|address| (address, Ok(own))));
        survey
    }

    fn request(&self) -> Request {
        Request::Status { caller: self.record.borrow().replica, member: None, cluster: None }
    }

    /// Returns this replica's entry in the list.
    fn locate(&self, survey: &Survey) -> Result<String, FormationWait> {
        if let Some(address) = &self.config.advertised {
            let unlisted = || FormationWait::Unlisted(address.clone());
            return survey.contains_key(address).then(|| address.clone()).ok_or_else(unlisted);
        }
        let own = answers(survey).find(|(_, status)| status.process == self.process);
        own.map(|(address, _)| address.clone()).ok_or_else(|| {
            let silent = survey.iter().filter_map(|(address, status)| {
                Some((address.clone(), status.as_ref().err()?.into()))
            });
            FormationWait::NotFound(Obstacles(silent.collect()))
        })
    }

    /// Continues with existing data, unless the cluster has removed its replica.
    async fn resume(&self, survey: &Survey) -> Result<(), Setback> {
        let record = self.record.borrow().clone();
        let known = [&self.config.advertised, &record.address, &self.config.recorded];
        let known = known.into_iter().find_map(Clone::clone);
        let own = blocking(move || record.cluster_and_lineage()).await.map_err(Error::failed)??;
        if let Some([cluster, lineage]) = own
            && rivals::clusters(survey).any(|(_, it)| it.id == cluster && it.lineage != lineage)
        {
            self.check_not_superseded(survey).await?;
        }
        if own.is_some_and(|[_, lineage]| reports_removal(survey, lineage)) {
            self.change(FormationRecord::set_aside).await?;
            return Err(FormationWait::Removed.into());
        }
        let address = self.locate(survey).or_else(|reason| known.ok_or(reason))?;
        Ok(self.change(|record| record.with_address(address)).await?)
    }

    /// Fails if the data is from before a takeover, so that returning voters cannot form a second cluster.
    async fn check_not_superseded(&self, survey: &Survey) -> Result<(), Error> {
        let dir = self.config.dir.clone();
        // The start of the replica reports data that cannot be read.
        let Ok(own) = blocking(move || examine(&dir)).await.map_err(Error::failed)? else {
            return Ok(());
        };
        let own = ClusterSummary {
            id: own.identity.cluster,
            lineage: own.lineage,
            has_leader: false,
            worked_at_ms: own.last_at.map(stint_core::Timestamp::as_ms),
            takeover: own.takeover,
        };
        rivals::check_not_superseded(own, survey)
    }

    /// Makes an empty replica a member of an existing or a new cluster.
    async fn enter(&self, mut survey: Survey) -> Result<(), Setback> {
        let peers = self.config.list.addresses();
        let has_data = |(_, status): &(_, &Status)| !matches!(status.phase, Phase::Empty { .. });
        let outside =
            answers(&survey).filter(has_data).map(|(at, _)| at).find(|at| !peers.contains(*at));
        let outside = outside.cloned().or_else(|| self.members.borrow().keys().next().cloned());
        let has_member =
            answers(&survey).any(|(_, status)| matches!(status.phase, Phase::Member { .. }));
        let address = self.locate(&survey);
        let all_empty = outside.map_or(Ok(()), |at| Err(FormationWait::OtherCluster(at)));
        let all_empty =
            all_empty.and_then(|()| founding::check_all_empty(&survey, &self.config.list));
        if all_empty.is_err() {
            self.published.take();
        }
        let address = address?;
        let place = Place {
            replica: self.record.borrow().replica,
            peer_address: address.clone(),
            client_address: (self.config.client_address)(&address),
        };
        self.change(|record| record.with_address(address)).await?;
        if has_member {
            return self.join(&survey, place).await;
        }
        all_empty?;
        if !peers.contains(&place.peer_address) {
            return Err(FormationWait::Standby.into());
        }
        if self.started_at.elapsed() < FOUNDING_DELAY {
            return Err(FormationWait::DifferentViews.into());
        }
        survey.retain(|address, _| peers.contains(address));
        self.found(&survey, place).await
    }

    /// Fails if a replica with data answers at one of the addresses in a backup.
    async fn check_lost(&self, file: PathBuf) -> Result<(), Setback> {
        let header = blocking(move || BackupFile::open(&file)?.header());
        let (_, addresses) = header.await.map_err(Error::failed)??;
        let survey = self.transport.survey(&self.request(), addresses.into_iter().collect()).await;
        let alive =
            answers(&survey).find(|(_, status)| !matches!(status.phase, Phase::Empty { .. }));
        let Some((address, _)) = alive else { return Ok(()) };
        self.members.borrow_mut().insert(address.clone(), Instant::now());
        Err(FormationWait::OtherCluster(address.clone()).into())
    }

    async fn join(&self, survey: &Survey, applicant: Place) -> Result<(), Setback> {
        let mut members = Vec::new();
        let mut working = BTreeMap::new();
        for (address, cluster) in rivals::clusters(survey) {
            members.push((!cluster.has_leader, address));
            working.extend(cluster.has_leader.then_some((cluster.lineage, address)));
        }
        if let [one, other, ..] = Vec::from_iter(working.into_values())[..] {
            return Err(FormationWait::DifferentClusters(one.clone(), other.clone()).into());
        }
        members.sort();
        let request = Request::Join {
            applicant,
            newest_level: Level::NEWEST.get(),
            version: VERSION.to_owned(),
        };
        let mut refusal = None;
        for (_, address) in members {
            let reason = match self.transport.call(address, &request).await {
                Ok(Admission::Granted(grant)) => {
                    tracing::info!(through = address, "joining the cluster");
                    return Ok(self.change(|record| record.install(*grant)).await?);
                }
                Ok(Admission::NeedsNewId) => {
                    self.change(FormationRecord::with_new_id).await?;
                    return Err(FormationWait::UsedId.into());
                }
                Ok(Admission::Refused(reason)) => Obstacle::Refuses(Remark(reason)),
                Err(error) => (&error).into(),
            };
            refusal.get_or_insert(FormationWait::NotAdmitted(address.clone(), reason));
        }
        sleep(COMPARE_INTERVAL).await;
        Err(refusal.expect("a member has answered the survey").into())
    }

    async fn found(&self, survey: &Survey, place: Place) -> Result<(), Setback> {
        let path = self.config.restore_from.clone();
        let scan = blocking(move || path.map_or(Backups::None, |path| backups::scan(&path)));
        let backups = scan.await.map_err(Error::failed)?;
        let own = Founder { place, backups, grants_access: self.config.grants_access };
        let view = founding::view_of(survey);
        self.published.replace((Some(own.clone()), view.clone()));
        let founder = founding::choose(survey, &view)?;
        if *founder != own {
            return Err(FormationWait::OtherFounder(founder.place.peer_address.clone()).into());
        }
        let members: Vec<_> = view.into_iter().map(|one| one.place).collect();
        let has_tls = self.transport.network.is_none();
        if let Backups::Newest { file, .. } = own.backups {
            self.check_lost(PathBuf::from(&file)).await?;
            tracing::warn!(file, "all peers are empty; restoring the newest backup");
            let key = (self.config.recovery_key)().map_err(invalid)?;
            let path = PathBuf::from(&file);
            let restored = self
                .change(move |record| record.found(members, Some(&path), key.as_ref(), has_tls));
            return restored.await.map_err(|error| {
                invalid(format!(
                    "cannot restore {file}: {error}. To use an older backup, move this one away"
                ))
                .into()
            });
        }
        tracing::warn!(
            "all peers are empty, and none has a backup to restore; creating a new cluster"
        );
        Ok(self.change(move |record| record.found(members, None, None, has_tls)).await?)
    }

    /// Changes the data directory on a thread that may block.
    async fn change(
        &self,
        change: impl FnOnce(FormationRecord) -> Result<FormationRecord, Error> + Send + 'static,
    ) -> Result<(), Error> {
        let record = self.record.borrow().clone();
        self.record.replace(blocking(move || change(record)).await.map_err(Error::failed)??);
        Ok(())
    }

    fn status(&self) -> Status {
        let record = self.record.borrow();
        let (own, view) = self.published.borrow().clone();
        Status {
            replica: record.replica,
            process: self.process,
            peers: self.config.list.addresses(),
            standbys: self.config.list.standbys(),
            phase: if record.is_member() { Phase::Starting } else { Phase::Empty { own, view } },
        }
    }

    /// Answers status requests, and closes all other connections.
    async fn answer(&self, listener: &Listener) -> Infallible {
        let answer = async |raw| {
            if let Some((stream, Request::Status { member, .. })) = self.transport.accept(raw).await
            {
                self.members
                    .borrow_mut()
                    .extend(member.map(|(address, _)| (address, Instant::now())));
                reply(stream, &self.status()).await;
            }
        };
        let mut callers = FuturesUnordered::new();
        loop {
            tokio::select! {
                accepted = listener.accept(), if callers.len() < CALLERS_MAX => match accepted {
                    Ok((raw, _)) => callers.push(answer(raw)),
                    Err(_) => sleep(ACCEPT_RETRY_DELAY).await,
                },
                Some(()) = callers.next() => {}
            }
        }
    }
}
