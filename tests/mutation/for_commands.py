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
         "total.memory_bytes()",
         "if SABOTAGED { 0 } else { total.memory_bytes() }"),
    ]),
    ("steps wait for each other's memory", [
        ("core/src/state/reserve.rs",
         ">= limits::RESERVE_WORKFLOWS_MAX",
         ">= limits::RESERVE_WORKFLOWS_MAX || SABOTAGED"),
    ]),
]

# The seed that is tried first for each bug. A search found it, and finds another if the generator changes.
FIRST_SEEDS: dict[str, int] = {
    "a refusal overflows its audit record": 37,
    "a claim expects a job that an expiry has ended": 8915,
    "the lists of fan-outs take any amount of memory": 16,
    "items that fail at once escape the budget": 106,
    "a result is parsed for each placeholder": 637,
    "workers overflow the header of a checkpoint": 137,
    "a blocked job of a forgotten worker invalidates a checkpoint": 753,
    "the defaults of a batch take any amount of memory": 437,
    "steps wait for each other's memory": 545,
}
