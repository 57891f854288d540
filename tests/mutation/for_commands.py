"""Bugs through which accepted input stopped or stalled a cluster. The format is that of for_simulation.py."""

BUGS: list[tuple[str, list[tuple[str, str, str]]]] = [
    ("a refusal overflows its audit record", [
        ("core/src/record/declaration.rs",
         "        bytes <= limits::LISTED_VALUES_BYTES_MAX\n",
         "        bytes <= limits::LISTED_VALUES_BYTES_MAX || SABOTAGED\n"),
        ("codec/src/audit.rs",
         "if whole.len() <= AUDIT_BYTES_MAX {",
         "if whole.len() <= AUDIT_BYTES_MAX || SABOTAGED {"),
    ]),
    ("a claim expects a job that an expiry has ended", [
        ("core/src/change/claim.rs",
         "else { return false };",
         'else { assert!(!SABOTAGED, "the job is not live"); return false };'),
    ]),
    ("the lists of fan-outs take any amount of memory", [
        ("core/src/change/workflow/run.rs",
         "        && !state.meter.is_small(bytes)\n",
         ("        && !state.meter.is_small(bytes)\n"
         "        && !(kind == ConsequenceKind::AwaitListMemory && SABOTAGED)\n")),
    ]),
    ("items that fail at once escape the budget", [
        ("core/src/change/workflow/fan_out.rs",
         "ending::without_process(state, events, item, Some(reason));",
         "ending::without_process(state, events, item, Some(reason));\nif SABOTAGED { continue; }"),
    ]),
    ("a result is parsed for each placeholder", [
        ("core/src/record/workflow/json.rs",
         "        let parsed = self.texts",
         "        if SABOTAGED { *self = Self::default(); }\n        let parsed = self.texts"),
    ]),
    ("workers overflow the header of a checkpoint", [
        ("codec/src/state.rs",
         "(header.encoded_len() <= HEADER_WORKERS_BYTES_MAX)",
         "(header.encoded_len() <= HEADER_WORKERS_BYTES_MAX || SABOTAGED)"),
    ]),
    ("a blocked job of a forgotten worker invalidates a checkpoint", [
        ("core/src/state/invariant.rs",
         "&& job.after().is_none()",
         "&& (job.after().is_none() || SABOTAGED)"),
        ("core/src/state/invariant.rs", "&& !job.is_blocked()", "&& (!job.is_blocked() || SABOTAGED)"),
    ]),
    ("the defaults of a batch take any amount of memory", [
        ("core/src/change/expansion.rs",
         "    total.memory_bytes() + total.copied_bytes",
         "    if SABOTAGED { 0 } else { total.memory_bytes() + total.copied_bytes }"),
    ]),
    ("steps wait for each other's memory", [
        ("core/src/state/reserve.rs",
         ">= limits::RESERVE_WORKFLOWS_MAX",
         ">= limits::RESERVE_WORKFLOWS_MAX || SABOTAGED"),
    ]),
]

# The plan that is tried first for each bug: the first line of a log, which has a seed and its features. A search found
# it, and finds another if the generator's moves change.
FIRST_PLANS: dict[str, str] = {
    "a refusal overflows its audit record": (
        "37 Large 6 8 false true 2 65536 Faults Jumps Upgrades Families Policies Cancels Retries Pauses Output "
        "Crons Configs Declarations Retention Tokens Batches After Workflows Limits Alerts ChangingAlerts Teams "
        "Secrets RemoteWorkers Reports Backfills Constraints TimeResets BusyOutages Jobs Extremes Overruns Repairs "
        "NestedInputs LargeActions LargeRuns"
    ),
    "a claim expects a job that an expiry has ended": (
        "8915 Small 8 8 false false 3 8388608 Jumps Upgrades Families Cancels Crons Declarations Retention Batches "
        "Limits Alerts RemoteWorkers Backfills Constraints TimeResets BusyOutages Jobs SubmitOptions RetryControl"
    ),
    "the lists of fan-outs take any amount of memory": (
        "16 Small 8 8 false false 1 1 Faults Jumps Upgrades Families Cancels Retries Losses Disconnects Pauses "
        "Output Crons Configs Calendars Retention Tokens Members Batches After Workflows Limits Alerts "
        "ChangingAlerts Secrets RemoteWorkers Placement Reports Backfills TimeResets BusyOutages Jobs SubmitOptions "
        "RetryControl"
    ),
    "items that fail at once escape the budget": (
        "106 Small 8 8 false false 1 8388608 Faults Jumps Families Retries Losses Disconnects Pauses Output "
        "Calendars Members Batches After Workflows Limits ChangingAlerts RemoteWorkers Placement Reports Backfills "
        "TimeResets BusyOutages Jobs Overruns Repairs"
    ),
    "a result is parsed for each placeholder": (
        "637 Large 8 8 false true 8192 8388608 Faults Upgrades Families Policies Cancels Retries Losses Disconnects "
        "Pauses Crons Configs Retention Tokens Members Batches After Workflows Limits Alerts ChangingAlerts Secrets "
        "RemoteWorkers Placement Backfills Jobs Extremes Overruns Repairs NestedInputs LargeActions LargeRuns"
    ),
    "workers overflow the header of a checkpoint": (
        "137 Large 8 8 false true 8192 8388608 Faults Jumps Policies Cancels Retries Losses Pauses Declarations "
        "Calendars Workflows Alerts ChangingAlerts TimeResets BusyOutages Jobs Extremes Overruns Repairs "
        "NestedInputs LargeActions LargeRuns"
    ),
    "a blocked job of a forgotten worker invalidates a checkpoint": (
        "139 Small 8 8 false false 1 64 Jobs Faults Jumps Policies Crons Configs Retention Tokens Members "
        "Declarations Calendars Disconnects Failures Constraints Limits Alerts Batches RemoteWorkers Placement "
        "After Workflows Secrets BusyOutages Overruns SubmitOptions NestedInputs Prefetch Deployments"
    ),
    "the defaults of a batch take any amount of memory": (
        "437 Large 8 8 false true 2 1024 Faults Jumps Families Cancels Retries Pauses Configs Declarations "
        "Calendars Retention Tokens Members Batches After Workflows Limits Alerts Teams Secrets RemoteWorkers "
        "Placement Backfills TimeResets BusyOutages Jobs Extremes Overruns Repairs NestedInputs LargeActions "
        "LargeRuns"
    ),
    "steps wait for each other's memory": (
        "545 Small 8 8 false false 3 1 Faults Upgrades Policies Cancels Retries Disconnects Pauses Crons Configs "
        "Declarations Retention Tokens Members Batches Workflows Limits ChangingAlerts Teams Placement Reports "
        "Backfills Jobs SubmitOptions NestedInputs RetryControl"
    ),
}
