"""Supplies valid values that the request generator cannot derive from the schema."""

import schemathesis
from schemathesis.core.failures import AcceptedNegativeData

# An action that every replica has and that finishes at once.
ACTION = "noop"

# Strings with their own grammar. The gateway's tests cover invalid ones.
TEXTS = {
    "action": ACTION,
    "user": "somebody",
    "schedule": "0 0 1 * * 0",
    "timeZone": "Europe/Berlin",
    "scheduledAt": "2017-02-17T01:09:47.771Z",
    "expiresAt": "2117-02-17T01:09:47.771Z",
    "deadline": "1.5h",
    "delay": "90s",
    "stopTimeout": "300ms",
    "jobHistoryMaxAge": "24h",
    "forgetWorkersAfter": "48h",
    "where": "os == linux",
    "role": "operator",
}

# POST /jobs ignores a value of the wrong type in these fields, because releases did.
LENIENT = {"delay", "only", "traceparent", "tracestate", "uniqueUntil"}


@schemathesis.hook
def before_call(context, case, kwargs):
    """Makes requests that should be valid really valid, and turns off streaming.

    Output that is followed ends with its job, and most of these jobs wait for ever.
    """
    if case.query and "stream" in case.query:
        case.query["stream"] = "false"
    if case.path.startswith("/meta/members/"):
        # Never remove a member, because the cluster must keep responding.
        case.path_parameters["id"] = "00000000ffff"
    if not case.meta.generation.mode.is_positive:
        if case.path == "/jobs" and isinstance(case.body, dict):
            # Keep the request invalid if its only mistake may be an ignored one.
            if any(name == "delay" or not isinstance(case.body[name], str) for name in LENIENT & case.body.keys()):
                case.body["deadline"] = False
        # An empty string selects the default, which the document marks with allowEmptyValue.
        empty = [name for name, text in (case.query or {}).items() if text == ""]
        case.query.update({name: "x" for name in empty})
        return
    if isinstance(case.body, dict):
        case.body.update({name: text for name, text in TEXTS.items() if case.body.get(name)})
    if case.path == "/jobs" and case.query and case.query.get("wait"):
        case.query["wait"] = "10ms"
    if case.path.startswith(("/crons/", "/action_configs/")):
        case.path_parameters["id"] = ACTION


@schemathesis.hook
def filter_failure(context, failure, case, response):
    """Accepts lists and objects in queries: their items or keys arrive as plain text, and any parameter may be repeated."""
    query = case.query or {}
    has_list = "actions" in query or "crons" in query or any(isinstance(it, list | dict) for it in query.values())
    return not (has_list and isinstance(failure, AcceptedNegativeData))
