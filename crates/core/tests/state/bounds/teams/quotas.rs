//! Team `a` takes each shared resource until it is refused, and team `b` must not notice.

use stint_core::{
    ActionConfig, ActionConfigId, After, BackfillChange, BackfillId, Ciphertext, Command, CronId,
    CronKey, Day, DeclaredChange, Event, Firing, JobSpec, Level, Limit, NewBackfill, NewCron,
    NewJob, Predecessor, Quota, QuotaUse, Refusal, Rerun, Rule, SecretId, SecretsChange, Span,
    Start, Team, Timestamp, When,
};

use super::super::cluster::{Cluster, job, new_cron, put_cron};
use super::super::rules::{nonzero, notifier, put};
use super::super::secrets::replace_key;
use super::{action, cluster_at, of, shares};

/// The size of each item that fills a quota of bytes.
const ITEM_BYTES: usize = 60_000;

struct Teams {
    cluster: Cluster,
    /// The last number that was used for a name or id.
    last: u64,
}

impl Teams {
    fn at(level: Level) -> Self {
        let mut cluster = cluster_at(Team::default(), level);
        cluster.ok(replace_key(1, 0, &[]));
        cluster.offer_slots(1, [].into(), 256);
        Self { cluster, last: 0 }
    }

    fn set_quotas(&mut self, quotas: impl IntoIterator<Item = (Quota, u64)>) {
        let team = Team { quotas: quotas.into_iter().collect(), ..Team::default() };
        self.cluster.rule([put(Rule::Team("a".into(), team))]);
    }

    fn use_of(&self, quota: Quota) -> QuotaUse {
        self.cluster.state.quota_use(&"a".into(), quota).expect("the state knows the capacity")
    }

    /// Lets a team take `count` more items of a resource.
    fn take(&mut self, team: &str, quota: Quota, count: u64) -> Result<(), Refusal> {
        let numbers = self.last + 1..=self.last + count;
        self.last += count;
        let (mut changes, mut jobs, mut commands) = (Vec::new(), Vec::new(), Vec::new());
        let text = "x".repeat(if quota.is_size() { ITEM_BYTES } else { 1 });
        let spec = JobSpec {
            parameters: Some([("p".to_owned(), text.clone())].into()),
            ..JobSpec::of(team)
        };
        for number in numbers.clone() {
            let (name, id) = (format!("n{number}"), job(number).to_bytes());
            match quota {
                Quota::Jobs | Quota::ParameterBytes => {
                    jobs.push(NewJob::new(job(number), 0, spec.clone()));
                }
                Quota::Dependencies => {
                    jobs.push(of(number, team));
                    let all =
                        numbers.clone().map(|it| Predecessor { job: job(it), conclusion: None });
                    let start = Start::After(After { jobs: all.collect(), when: When::default() });
                    commands.push(Command::Submit(NewJob {
                        start: Some(Box::new(start)),
                        ..of(number << 32, team)
                    }));
                }
                Quota::Actions | Quota::ActionBytes => changes.push(DeclaredChange::PutAction {
                    name: name.into(),
                    definition: text.clone(),
                    offer: Box::default(),
                }),
                Quota::ActionConfigs => {
                    changes.push(action(&name));
                    let (id, action) = (ActionConfigId::from_bytes(id), name.into());
                    let config = ActionConfig { id, action, parameters: None };
                    commands.push(Command::PutActionConfig(config));
                }
                Quota::PausedQueues => {
                    changes.push(action(&name));
                    commands.push(Command::PauseQueue {
                        action: name.into(),
                        by: text.clone(),
                        reason: text.clone(),
                    });
                }
                Quota::Schedules | Quota::ScheduleBytes => {
                    commands.push(put_cron(self.cron(number, spec.clone())));
                }
                Quota::Backfills => self.start_backfill(self.cron(number, spec.clone()))?,
                Quota::Calendars => {
                    changes.push(DeclaredChange::PutCalendar { name, days: [].into() });
                }
                Quota::Notifiers => changes.extend(notifier(&name, 1)),
                Quota::Rules | Quota::RuleBytes => changes.push(put(Rule::Pool(
                    name,
                    Limit { max_running: Some(nonzero(1)), rate: None },
                    None,
                ))),
                Quota::Secrets | Quota::SecretBytes => {
                    commands.push(put_secret(team, name, &text));
                }
                Quota::MemoryBytes
                | Quota::StorageBytes
                | Quota::CapacityPercent
                | Quota::LimitPercent => {
                    unreachable!("the state refuses nothing for {quota}")
                }
            }
        }
        let declare = (!changes.is_empty()).then(|| self.cluster.declare_command(team, changes));
        let mut all = declare.into_iter().chain([Command::SubmitAll(jobs)]).chain(commands);
        all.try_for_each(|command| self.cluster.apply(command).reply.map(drop))
    }

    fn cron(&self, number: u64, spec: JobSpec) -> NewCron {
        let (id, name) =
            (CronId::from_bytes(job(number).to_bytes()), Some(format!("n{number}").into()));
        NewCron {
            id,
            name,
            spec,
            next_run: Timestamp::from_ms(self.cluster.now_ms + 1),
            ..new_cron()
        }
    }

    fn start_backfill(&mut self, new: NewCron) -> Result<(), Refusal> {
        let Firing { cron, generation, .. } = self.first_tick(new)?;
        let new = NewBackfill {
            id: BackfillId::from_bytes(job(self.cluster.state.sequence()).to_bytes()),
            cron,
            generation,
            from: Day(0),
            to: Day(0),
            after: Timestamp::ZERO,
            until: Timestamp::from_ms(9),
            total: 1,
            rerun: Rerun::None,
            max_running: 1,
        };
        self.cluster.apply(Command::Backfill(Box::new(BackfillChange::Start(new)))).reply.map(drop)
    }

    /// Creates a cron, and returns the firing of its first tick.
    fn first_tick(&mut self, new: NewCron) -> Result<Firing, Refusal> {
        let (cron, tick) =
            (CronKey { action: new.spec.action.clone(), name: new.name.clone() }, new.next_run);
        self.cluster.apply(put_cron(new)).reply?;
        let stored = self.cluster.state.crons_of(&cron.action).find(|it| it.name == cron.name);
        let generation = stored.expect("the cron exists").generation;
        let next_run = Some(tick.plus(Span::from_ms(1_000)));
        Ok(Firing {
            kind: None,
            cron,
            generation,
            cursor: tick,
            passed: None,
            ticks: vec![tick],
            has_more: false,
            times: Vec::new(),
            next_run,
            day: None,
        })
    }

    /// Lets `a` take ever smaller amounts until one item is refused. Returns the quota that the refusal names.
    fn exhaust(&mut self, quota: Quota) -> Quota {
        let most = if quota.is_size() || quota == Quota::Dependencies { 256 } else { 4_096 };
        let mut count = (self.use_of(quota).limit / 4).clamp(1, most);
        loop {
            let refusal = match self.take("a", quota, count) {
                Ok(()) => continue,
                Err(Refusal::InBatch { refusal, .. }) => *refusal,
                Err(refusal) => refusal,
            };
            let Refusal::OverQuota { quota, .. } = refusal else { panic!("{quota}: {refusal}") };
            if count == 1 {
                return quota;
            }
            count = count.div_ceil(16);
        }
    }

    /// Asserts that `b` gets some of a resource, that its tick becomes a job, and that the worker claims a job of it.
    fn assert_unaffected(&mut self, quota: Quota) {
        assert_eq!(self.take("b", quota, 2), Ok(()), "{quota}");
        self.last += 1;
        let spec = JobSpec {
            parameters: Some([("p".to_owned(), "x".repeat(ITEM_BYTES))].into()),
            ..JobSpec::of("b")
        };
        let firing = self.first_tick(self.cron(self.last, spec)).expect("the cron is accepted");
        self.cluster.now_ms += 1;
        let (_, events) = self.cluster.ok(Command::Fire(vec![firing]));
        assert!(
            events.iter().any(|event| matches!(event, Event::Submitted(_))),
            "{quota}: no job for the tick"
        );
        assert!(
            self.cluster.claim(2).iter().any(|job| job.spec.action == "b"),
            "{quota}: no claim"
        );
    }
}

fn put_secret(team: &str, name: String, text: &str) -> Command {
    let (id, value) = (SecretId { team: Some(team.into()), name }, Ciphertext(text.into()));
    Command::Secrets(Box::new(SecretsChange::Put { id, key: [1; 16], value, by: String::new() }))
}

fn in_state() -> impl Iterator<Item = Quota> {
    Quota::ALL.into_iter().filter(|quota| quota.capacity().is_some())
}

fn exhaust_default(quota: Quota) {
    let mut teams = Teams::at(Level::NEWEST);
    // Rules with names of ordinary length reach the limit on their number first.
    teams.set_quotas((quota == Quota::RuleBytes).then_some((quota, 1_000)));
    assert_eq!(teams.exhaust(quota), quota);
    let QuotaUse { used, limit, .. } = teams.use_of(quota);
    assert!((limit * 95 / 100..=limit).contains(&used), "{quota}: {used} of {limit}");
    teams.assert_unaffected(quota);
}

/// The quotas whose default takes many seconds to reach.
const LARGE: [Quota; 4] = [Quota::Jobs, Quota::Actions, Quota::Schedules, Quota::Rules];

#[test]
fn default_quotas_leave_a_part_to_others() {
    in_state().filter(|quota| !LARGE.contains(quota)).for_each(exhaust_default);
}

#[test]
#[ignore = "takes half a minute; run by .ci/proof quotas"]
fn large_default_quotas_leave_a_part_to_others() {
    LARGE.into_iter().for_each(exhaust_default);
}

#[test]
fn a_team_at_all_its_quotas_does_not_affect_another() {
    let mut order: Vec<_> = in_state().collect();
    for round in (3..).take(order.len()) {
        let mut teams = Teams::at(Level::NEWEST);
        let unit = |quota: Quota| match quota.is_size() {
            true if quota == Quota::RuleBytes => 8,
            true => 100_000,
            false => 1,
        };
        for quota in shares::quotas() {
            shares::declare(&mut teams.cluster, quota, 8, &["a", "b"]);
            assert_eq!(shares::start(&mut teams.cluster, quota, "a", 9), 6, "{quota}");
        }
        assert_eq!(teams.take("a", Quota::Jobs, 256), Ok(()));
        let running: usize = (0..4).map(|_| teams.cluster.claim(64).len()).sum();
        assert_eq!(running + 2 * 6, 192);
        teams.cluster.ok(Command::ReportFullTeams(["a".into()].into()));
        for quota in &order {
            teams.set_quotas([(*quota, teams.use_of(*quota).used + round * unit(*quota))]);
            assert_eq!(teams.exhaust(*quota), *quota, "round {round}");
            teams.assert_unaffected(*quota);
        }
        for quota in shares::quotas() {
            assert_eq!(shares::start(&mut teams.cluster, quota, "b", 2), 2, "{quota}");
        }
        teams.cluster.check();
        order.rotate_left(1);
    }
}

#[test]
fn a_team_keeps_what_it_used_before_the_upgrade() {
    let mut teams = Teams::at(Level::new(6));
    assert_eq!(teams.take("a", Quota::Calendars, 250), Ok(()));
    teams.cluster.ok(Command::RaiseLevel { to: Level::NEWEST });
    let renamed = [
        DeclaredChange::PutCalendar { name: "new".to_owned(), days: [].into() },
        DeclaredChange::RemoveCalendar { name: "n1".to_owned() },
        action("more"),
    ];
    teams.cluster.ok(teams.cluster.declare_command("a", renamed));
    let refusal = Refusal::OverQuota {
        team: "a".to_owned(),
        quota: Quota::Calendars,
        needed: 251,
        limit: 192,
    };
    assert_eq!(teams.take("a", Quota::Calendars, 1), Err(refusal));
}

#[test]
fn parameters_beyond_a_quota_do_not_count_for_others() {
    let mut teams = Teams::at(Level::new(6));
    while teams.take("a", Quota::ParameterBytes, 1).is_ok() {}
    teams.cluster.ok(Command::RaiseLevel { to: Level::NEWEST });
    teams.assert_unaffected(Quota::ParameterBytes);
}
