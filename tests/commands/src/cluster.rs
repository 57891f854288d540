//! One replica without a network. Every command takes the path of a real entry, and the oracles check what it did.

use std::collections::BTreeMap;
use std::sync::Arc;

use sha2::{Digest as _, Sha256};
use stint_codec::{
    AuditRecord, Origin, bytes_max, check_unstamped, decode_answer, decode_audited, encode_answer,
    encode_command, stamp, with_origin,
};
use stint_core::{
    Budget, Command, Event, Job, JobId, LeaseId, Level, Outcome, Parts, Reply, State, Timestamp,
    invariant, limits,
};
use stint_test_rng::scramble;

use crate::coverage::{Coverage, variant_name};
use crate::disk::Disk;
use crate::oracles::Oracles;
use crate::plan::Plan;
use crate::previous_level::is_supported;
use crate::recording::Recording;
use crate::work::{self, Costliest, Input};

/// The most entries that draining the pending work may take.
const DRAIN_ENTRIES_MAX: usize = 5_000;

/// The number of those entries that have the seed's own budget, with which a crowd would take millions.
const TINY_TICKS_MAX: usize = 500;

/// The most jobs of one history. The test keeps them all, so a runaway seed must fail before it fills the machine.
const JOBS_MAX: usize = 2_000_000;

/// The memory that a small replica has for the defaults of one submission.
const DEFAULTS_BYTES_MAX: u64 = 64 << 20;

pub(crate) struct Cluster {
    pub(crate) state: State,
    /// The leader's clock, in milliseconds.
    pub(crate) clock: u64,
    /// The finished jobs, as they ended.
    pub(crate) history: BTreeMap<JobId, Arc<Job>>,
    /// The same jobs, in the order of their ends.
    pub(crate) ended: Vec<Arc<Job>>,
    /// The approximate number of bytes that the test has handled. It depends only on the history.
    pub(crate) load: usize,
    /// The start of each entry's command, if the history is played again to explain a failure.
    pub(crate) trace: Option<Vec<String>>,
    pub(crate) recording: Option<Recording>,
    pub(crate) coverage: Coverage,
    pub(crate) costliest: Costliest,
    /// A hash of all replies, events, finished jobs and checkpoints.
    digest: Sha256,
    plan: Plan,
    disk: Disk,
    oracles: Oracles,
    /// The number of entries and events since the invariants were checked.
    unchecked: usize,
}

/// Returns the id of a job that ended before an aged history starts.
pub(crate) fn aged_id(number: u64) -> JobId {
    JobId::from_bytes((u128::from(scramble(number)) << 64 | u128::from(number)).to_be_bytes())
}

fn aged() -> Parts {
    let count = u64::try_from(limits::RECENTLY_ENDED_MAX).expect("a small number") - 5;
    Parts {
        sequence: 1_000_000,
        last_lease: LeaseId(70_000),
        last_job: 200_000,
        recently_ended: (0..count).map(|n| (500_000 + n, aged_id(n))).collect(),
        recently_ended_floor: 499_999,
        ..Parts::default()
    }
}

impl Cluster {
    pub(crate) fn new(plan: &Plan) -> Self {
        let parts = if plan.is_aged { aged() } else { Parts::default() };
        let state = State::from_parts(parts).expect("a valid checkpoint");
        Self {
            oracles: Oracles::new(plan, &state),
            state,
            clock: 1_800_000_000_000,
            history: BTreeMap::new(),
            ended: Vec::new(),
            load: 0,
            trace: None,
            recording: None,
            coverage: Coverage::default(),
            costliest: Costliest::default(),
            digest: Sha256::new(),
            plan: plan.clone(),
            disk: Disk::new(),
            unchecked: 0,
        }
    }

    pub(crate) fn propose(&mut self, command: &Command) {
        self.propose_within(command, self.plan.budget);
    }

    /// Applies a command, unless a leader would reject it for its level or its size.
    pub(crate) fn propose_within(&mut self, command: &Command, budget: Budget) {
        // Choosing a command may have scanned the state.
        self.load += 8 * self.records();
        if is_supported(command, self.state.level()) {
            let fits = self.state.level() < Level::new(7)
                || self.state.memory_for_defaults(command) <= DEFAULTS_BYTES_MAX;
            // Time also passes while a replica rejects a submission.
            self.commit(if fits { command } else { &Command::Tick }, budget);
        }
    }

    /// Makes each further command do as little as possible of the pending work.
    pub(crate) const fn use_least_budget(&mut self) {
        self.plan.budget.jobs = 1;
    }

    pub(crate) fn commit(&mut self, command: &Command, budget: Budget) {
        let name = "u".repeat(limits::NAME_BYTES_MAX);
        let origin =
            Origin { user: name.clone(), token: None, remote: name.clone(), request_id: name };
        let proposal = with_origin(&encode_command(command), &origin);
        self.load += 1_000 + proposal.len();
        if proposal.len() > bytes_max(command) {
            return assert!(
                check_unstamped(&proposal).is_err(),
                "an oversized proposal is accepted"
            );
        }
        if let Some(trace) = &mut self.trace {
            trace.push(format!("at {}: {}", self.clock, crate::brief(command, 700)));
        }
        if let Some(recording) = &mut self.recording {
            let entry = stamp(Timestamp::from_ms(self.clock), &encode_command(command));
            recording.add_entry(budget, &entry);
        }
        let entry = stamp(Timestamp::from_ms(self.clock), &proposal);
        let (at, decoded, _) = decode_audited(&entry).expect("the entry cannot be decoded");
        assert!(decoded == *command, "the command is decoded as {}", crate::brief(&decoded, 2_000));
        let mut audit = AuditRecord::begin(self.state.sequence(), at, origin, command);
        let (level, before) = (self.state.level(), self.oracles.copy_of(&self.state));
        let input = Input { at, command: &decoded, budget };
        let (outcome, cost) = work::measure(&mut self.state, input);
        self.costliest.add(&cost, self.plan.seed, command);
        // Earlier levels have no budget, and their entries must keep their meaning.
        if level >= Level::new(7) {
            cost.check(input);
        }
        self.check_invariants(1 + outcome.events.len());
        audit.refusal = outcome.reply.as_ref().err().cloned();
        self.disk.add(&audit, &outcome.events);
        self.record(&outcome);
        self.oracles.check(before, input, &outcome, &self.state);
        self.coverage.see(self.plan.scale, command, &outcome, &self.state);
    }

    fn records(&self) -> usize {
        self.state.live_count() + self.state.workers().len() + self.state.declared_actions().len()
    }

    /// Checks a small state after every entry, and a large one once enough of it has changed.
    fn check_invariants(&mut self, changes: usize) {
        let (state, records) = (&self.state, self.records());
        self.unchecked += changes;
        let records = records + state.crons().len();
        if records < 200 || self.unchecked > records {
            self.unchecked = 0;
            invariant::check(state).unwrap_or_else(|violation| panic!("invariant: {violation}"));
        }
    }

    fn record(&mut self, Outcome { reply, events }: &Outcome) {
        let answer = encode_answer(reply);
        assert!(decode_answer(&answer).as_ref() == Ok(reply), "the answer is decoded differently");
        // The wording of a refusal is not part of the state, and may change.
        match reply {
            Ok(Reply::Bulk(all)) => {
                for one in all {
                    self.digest.update([one.is_ok().into()]);
                }
            }
            Ok(_) => self.digest.update(&answer),
            Err(refusal) => self.digest.update(variant_name(refusal)),
        }
        for event in events {
            self.digest.update(event.describe().0);
            let Some(job) = event.job() else { continue };
            self.digest.update(job.id.to_bytes());
            self.load += weight(job);
            if let Event::Ended(job) = event {
                self.digest.update(stint_codec::encode_job(job));
                let earlier = self.history.insert(job.id, Arc::clone(job));
                assert!(earlier.is_none() || self.plan.is_aged, "job {} ended twice", job.id);
                self.ended.push(Arc::clone(job));
                assert!(self.ended.len() <= JOBS_MAX, "more than {JOBS_MAX} jobs have ended");
            }
        }
    }

    /// Proposes ticks, as the leader does, until no work is left over from earlier entries or the load is reached.
    /// A few runs can leave millions of items that fail at once.
    pub(crate) fn finish_pending_work(&mut self, load_max: usize) {
        for entries in 0..DRAIN_ENTRIES_MAX {
            if !work::is_pending(&self.state) || self.load > load_max {
                return;
            }
            let budget = if entries < TINY_TICKS_MAX { self.plan.budget } else { Budget::DEFAULT };
            self.commit(&Command::Tick, budget);
        }
        panic!("work is still pending after {DRAIN_ENTRIES_MAX} ticks");
    }

    /// Compares the answers of the state's queries with those of the model.
    pub(crate) fn query(&mut self, seed: u64) {
        if let Some(recording) = &mut self.recording {
            recording.add_line(&format!("query {seed}"));
        }
        self.oracles.query(&self.state, seed, &mut self.coverage);
    }

    /// Writes a checkpoint, and loads it as a restarted replica does.
    pub(crate) fn checkpoint(&mut self) {
        self.disk.write_checkpoint(&self.state);
        self.load_checkpoint();
    }

    /// Replaces the disk's contents by a restored backup of them.
    pub(crate) fn back_up_and_restore(&mut self) {
        self.load += self.disk.back_up_and_restore(&self.state);
        self.load_checkpoint();
    }

    fn load_checkpoint(&mut self) {
        if let Some(recording) = &mut self.recording {
            recording.add_line("checkpoint");
        }
        let restored = self.disk.load(|bytes| {
            self.digest.update(bytes);
            self.load += 50_000 + bytes.len();
        });
        assert!(
            restored == self.state,
            "the state that was loaded differs from the original: {}",
            first_difference(&restored, &self.state)
        );
        self.oracles.set_twin(restored, &self.state);
    }

    pub(crate) fn short_digest(&self) -> String {
        hex::encode(self.digest.clone().finalize().split_at(8).0)
    }

    pub(crate) fn finish(&mut self) {
        self.checkpoint();
        self.oracles.finish(&self.history, &mut self.coverage);
    }
}

/// Returns the text around the first place where two states are printed differently.
pub(crate) fn first_difference(one: &State, other: &State) -> String {
    const CONTEXT: usize = 600;
    let texts = [one, other].map(|state| format!("{state:?}"));
    let same = texts[0].chars().zip(texts[1].chars()).take_while(|(a, b)| a == b).count();
    let [one, other]: [String; 2] = texts
        .map(|text| text.chars().skip(same.saturating_sub(CONTEXT)).take(2 * CONTEXT).collect());
    format!("\n{one}\ninstead of\n{other}")
}

/// Estimates the memory of a job's record.
fn weight(job: &Job) -> usize {
    let parameters = job.spec.parameters.iter().flatten();
    let steps = job.workflow_run().map_or(0, |run| run.steps.len());
    let items = job.fan_out().map_or(0, |own| own.counts.total.try_into().unwrap_or(0));
    let after = job.after().map_or(0, |after| after.jobs.len());
    1_000
        + parameters.map(|(name, value)| 64 + name.len() + value.len()).sum::<usize>()
        + 100 * (steps + job.need().len())
        + 50 * (items + after)
}
