//! Estimates the memory that a retained event keeps alive.
//!
//! Every event kind and every field is named here, without `_` arms or `..` patterns, so that adding one fails to
//! compile until it is counted. Bind a field to `_` only if it owns no heap memory. A record that an event shares
//! with the state counts in full, because the event keeps it alive after the state has replaced it.

use std::sync::Arc;

use stint_core::{
    ActionConfig, ActionOffer, Attempt, AttemptEnd, CapacityMap, Cron, CronKey, CronPolicy,
    Declaration, DeclaredOffer, Event, Job, JobExtra, JobOptions, JobResult, JobSpec, Labels,
    Parameters, Placement, Policy, Profile, RemoteIdentity, Settings, TickRecord, Ticked, Timeout,
    Token, Worker,
};

/// The overhead of one element of a collection, in addition to its strings.
const ELEMENT_BYTES: usize = 64;

/// The size of a parsed selector for each byte of its text.
const SELECTOR_BYTES_PER_BYTE: usize = 8;

/// Returns the size of the events of one log entry. Consecutive events that share a job record count it once.
pub(crate) fn of_all(events: &[Event]) -> usize {
    let is_shared = |one: &Event, next: &Event| {
        one.job().zip(next.job()).is_some_and(|(one, next)| Arc::ptr_eq(one, next))
    };
    let firsts = events.chunk_by(is_shared).filter_map(<[Event]>::first);
    size_of_val(events) + firsts.map(of_event).sum::<usize>()
}

fn of_event(event: &Event) -> usize {
    match event {
        Event::Submitted(job)
        | Event::Due(job)
        | Event::Released(job)
        | Event::Started(job)
        | Event::Claimed(job)
        | Event::Progressed(job)
        | Event::CancelRequested(job)
        | Event::WorkerLost(job)
        | Event::WorkerReturned(job)
        | Event::Resurrected(job)
        | Event::Snoozed(job)
        | Event::Requeued(job)
        | Event::AwaitsChildren(job)
        | Event::Ended(job) => of_job(job),
        Event::LinesAppended { job, first: _, lines } => of_job(job) + lines.encoded_bytes(),
        Event::Compacted(ids) | Event::Redated { jobs: ids, to: _ } => size_of_val(ids.as_slice()),
        Event::QueuePaused(action) | Event::QueueResumed(action) | Event::HoldChanged(action) => {
            action.len()
        }
        Event::CalendarChanged(name) | Event::CalendarDeleted(name) => name.len(),
        Event::WorkerChanged(worker) | Event::WorkerRemoved(worker) => of_worker(worker),
        Event::CronChanged(cron) | Event::CronDeleted(cron) => of_cron(cron),
        Event::CronTicked(ticked) => {
            let Ticked { id: _, generation: _, cron: CronKey { action, name }, record: _ } =
                &**ticked;
            size_of::<Ticked>() + action.len() + of_strings(name)
        }
        Event::ActionConfigChanged(config) | Event::ActionConfigDeleted(config) => {
            let ActionConfig { id: _, action, parameters } = &**config;
            size_of::<ActionConfig>() + action.len() + parameters.as_ref().map_or(0, of_parameters)
        }
        Event::SettingsChanged(Settings {
            job_history_compaction_enabled: _,
            job_history_to_keep: _,
            job_history_max_age,
            forget_workers_after,
        }) => of_timeouts([job_history_max_age, forget_workers_after]),
        Event::TokenCreated(token) | Event::TokenRevoked(token) => {
            let Token {
                id: _,
                user,
                role: _,
                grants,
                hash: _,
                created_at: _,
                expires_at: _,
                description,
                sign_in: _,
            } = &**token;
            let names = grants.names().map(|name| size_of::<String>() + name.len());
            size_of::<Token>() + user.len() + description.len() + names.sum::<usize>()
        }
        Event::Deleted(_)
        | Event::Retried { job: _, by: _ }
        | Event::Superseded { job: _, by: _ }
        | Event::Dismissed(_)
        | Event::ActionsDeclared { number: _ }
        | Event::RulesDeclared
        | Event::SecretsChanged
        | Event::LimitFreed => 0,
    }
}

fn of_job(job: &Job) -> usize {
    let Job {
        is_delayed: _,
        id: _,
        retry_from: _,
        spec,
        policy: Policy { priority: _, unique_key, unique_until: _, expires_at: _, placement },
        status: _,
        sequence: _,
        created_at: _,
        scheduled_at: _,
        last_updated: _,
        retries_left: _,
        retries_total: _,
        from_config,
        defaulted: _,
        submitter: _,
        extra: _,
    } = job;
    let JobExtra {
        worker: _,
        delete_requested: _,
        cancel_requested: _,
        is_expired: _,
        retried_by: _,
        last_error,
        is_dismissed: _,
        retry_chain: _,
        reclaims: _,
        attempt_count: _,
        attempts,
        line_count: _,
        stored_bytes: _,
        disowned_lease: _,
        parent: _,
        children: _,
        ending: _,
        token: _,
        submits,
        submitted_by: _,
        trace,
        snoozed_until: _,
        series: _,
        cron: _,
        scheduled: _,
        alarm: _,
        slow: _,
        first_day: _,
        revision: _,
        result,
        result_encoding,
        flow,
        progress,
    } = job.extra();
    size_of::<Job>()
        + size_of::<JobExtra>()
        + of_spec(spec)
        + of_strings(unique_key)
        + of_strings(submits)
        + of_strings(last_error.iter().map(|error| error.text.as_stored()))
        + trace.as_ref().map_or(0, |trace| of_strings([&trace.parent, &trace.state]))
        + placement.as_deref().map_or(0, of_placement)
        + of_strings(from_config.iter())
        + attempts.iter().map(of_attempt).sum::<usize>()
        + result.as_deref().map_or(0, JobResult::text_bytes)
        + of_strings(result_encoding)
        + progress.as_deref().map_or(0, |last| size_of_val(last) + last.progress.message.len())
        + flow.as_ref().map_or(0, |flow| flow.bytes())
}

fn of_attempt(attempt: &Attempt) -> usize {
    let Attempt {
        number: _,
        worker: _,
        host,
        epoch: _,
        lease: _,
        traits: _,
        started_at: _,
        end,
        usage: _,
    } = attempt;
    let reason = match end {
        Some((_, AttemptEnd::CouldNotStart(reason))) => reason.len(),
        Some((_, AttemptEnd::BadResult(reason))) => reason.as_stored().len(),
        Some(_) | None => 0,
    };
    size_of::<Attempt>() + host.len() + reason
}

fn of_spec(spec: &JobSpec) -> usize {
    let JobSpec { action, parameters, capacity_map, deadline, stop_timeout } = spec;
    action.len()
        + parameters.as_ref().map_or(0, of_parameters)
        + capacity_map.as_ref().map_or(0, of_capacity)
        + of_timeouts([deadline, stop_timeout])
}

fn of_placement(placement: &Placement) -> usize {
    let Placement { selector, prefer: _, worker: _ } = placement;
    let text = selector.as_ref().map_or(0, |selector| selector.text().len());
    size_of::<Placement>() + text * SELECTOR_BYTES_PER_BYTE
}

fn of_cron(cron: &Cron) -> usize {
    let Cron {
        id: _,
        generation: _,
        name,
        set,
        spec,
        retries: _,
        schedule,
        time_zone,
        policy:
            CronPolicy {
                missed: _,
                window,
                overlap: _,
                jitter,
                except,
                only,
                shift: _,
                expires,
                everywhere: _,
                starts,
                ends,
                every,
            },
        anchor: _,
        jitter_hash: _,
        last_tick: _,
        next_run: _,
        pause: _,
        history,
    } = cron;
    size_of::<Cron>()
        + of_spec(spec)
        + schedule.len()
        + of_strings(name)
        + of_strings(set)
        + of_strings(time_zone.iter().chain(except).chain(only))
        + of_strings([starts, ends, every].into_iter().flatten())
        + of_timeouts([window, jitter, expires])
        + history.records.len() * size_of::<TickRecord>()
        + size_of_val(history.fired_early.as_slice())
        + size_of_val(history.periods.all.as_slice())
        + size_of_val(history.periods.holes.all.as_slice())
}

fn of_declared_offer(offer: &DeclaredOffer) -> usize {
    let DeclaredOffer { number: _, refused, missing_secrets, also_refused, signatures } = offer;
    let signatures = signatures.iter().map(|(name, it)| name.len() + size_of_val(it) + it.bytes());
    of_strings(refused.keys().chain(refused.values()))
        + of_strings(missing_secrets.keys().chain(missing_secrets.values()))
        + signatures.sum::<usize>()
        + also_refused.len() * size_of::<u64>()
}

fn of_worker(worker: &Worker) -> usize {
    let Worker {
        id: _,
        epoch: _,
        incarnation: _,
        status: _,
        is_confirmed: _,
        actions,
        declared,
        offer_number: _,
        capacity_declared,
        capacity_set,
        capacity_in_use,
        runs,
        inherited_up_to: _,
        claims: _,
        ttl: _,
        renewal: _,
        heartbeat_expiration: _,
        draining: _,
        saturated,
        profile,
        remote,
    } = worker;
    let refused = declared.as_ref().map_or(0, of_declared_offer);
    let profile = profile.as_deref().map_or(0, |profile| {
        let Profile {
            labels,
            runs_max: _,
            version,
            warnings,
            place: _,
            keeps_runs: _,
            fencing: _,
            unable,
            level: _,
            reserves,
        } = profile;
        let reserves: usize =
            reserves.iter().map(|it| size_of_val(it) + it.team.len() + it.reserve.len()).sum();
        let texts = of_strings(warnings) + of_strings(unable.keys().chain(unable.values()));
        size_of::<Profile>() + of_labels(labels) + version.len() + texts + reserves
    });
    let remote = remote.as_deref().map_or(0, |remote| {
        let RemoteIdentity {
            token: _,
            labels,
            joined_at: _,
            is_revoked: _,
            readmitted_to: _,
            is_ephemeral: _,
        } = remote;
        size_of::<RemoteIdentity>() + of_labels(labels)
    });
    size_of::<Worker>()
        + of_strings(actions.keys())
        + actions.values().map(of_offer).sum::<usize>()
        + of_capacity(capacity_declared)
        + capacity_set.as_ref().map_or(0, of_capacity)
        + of_capacity(capacity_in_use)
        + runs.len() * ELEMENT_BYTES
        + refused
        + saturated.as_ref().map_or(0, |saturated| of_strings(&saturated.report.oversized))
        + profile
        + remote
}

fn of_offer(offer: &ActionOffer) -> usize {
    let ActionOffer { traits: _, description, tags, defaults, declarations, placement, workflow } =
        offer;
    let JobOptions { deadline, stop_timeout, retries: _, capacity_map } = defaults;
    size_of::<ActionOffer>()
        + description.len()
        + of_strings(tags.iter())
        + of_timeouts([deadline, stop_timeout])
        + capacity_map.as_ref().map_or(0, of_capacity)
        + of_strings(declarations.parameters.keys())
        + declarations.parameters.values().map(of_declaration).sum::<usize>()
        + workflow.as_ref().map_or(0, |workflow| workflow.bytes())
        + placement.as_deref().map_or(0, of_placement)
}

fn of_declaration(declaration: &Declaration) -> usize {
    let Declaration {
        description,
        is_required: _,
        default,
        bytes_max: _,
        minimum: _,
        maximum: _,
        values,
        pattern,
    } = declaration;
    size_of::<Declaration>()
        + description.len()
        + of_strings(values.iter().chain(default).chain(pattern))
}

fn of_parameters(parameters: &Parameters) -> usize {
    parameters
        .iter()
        .chain(parameters.encodings())
        .map(|(name, value)| ELEMENT_BYTES + name.len() + value.len())
        .sum()
}

fn of_capacity(capacity: &CapacityMap) -> usize {
    of_strings(capacity.iter().map(|(name, _)| name))
}

fn of_labels(labels: &Labels) -> usize {
    of_strings(labels.keys().chain(labels.values()))
}

fn of_timeouts<const N: usize>(timeouts: [&Option<Timeout>; N]) -> usize {
    of_strings(timeouts.into_iter().flatten().map(Timeout::text))
}

fn of_strings(strings: impl IntoIterator<Item: AsRef<str>>) -> usize {
    strings.into_iter().map(|string| ELEMENT_BYTES + string.as_ref().len()).sum()
}
