"""Supplies valid values that the request generator cannot derive from the schema."""

from urllib.parse import parse_qs, urlsplit

import schemathesis
from schemathesis.core.failures import AcceptedNegativeData
from schemathesis.core.parameters import ParameterLocation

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
    "ifVersion": "",
    "where": "os == linux",
    "role": "operator",
}

# POST /jobs ignores a value of the wrong type in these fields, because releases did.
LENIENT = {"delay", "only", "traceparent", "tracestate", "uniqueUntil"}

BOOLEANS = dict.fromkeys(["1", "t", "T", "true", "TRUE", "True"], True)
BOOLEANS |= dict.fromkeys(["0", "f", "F", "false", "FALSE", "False"], False)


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
    """Drops the report of an accepted invalid request if only its query was invalid, and was valid as sent.

    A query has no types: the items of a list and the keys of an object arrive as a repeated parameter.
    """
    if not isinstance(failure, AcceptedNegativeData):
        return True
    invalid = {location for location in ParameterLocation if case.meta.is_negative_at(location)}
    if all(header.name == "Authorization" for header in case.operation.headers):
        invalid.discard(ParameterLocation.HEADER)  # an open cluster ignores a malformed token
    return invalid != {ParameterLocation.QUERY} or not is_valid_query(case.operation.query, response.request.url)


def is_valid_query(parameters, url):
    sent = parse_qs(urlsplit(url).query, keep_blank_values=True)
    values = {it.name: query_value(it.definition, sent[it.name]) for it in parameters if it.name in sent}
    return parameters.get_strict_validator().is_valid({name: it for name, it in values.items() if it != ""})


def query_value(definition, texts):
    """Reads a parameter by the rules in docs/reference/api.md. Text that does not fit its type stays text."""
    kind, first = definition["type"], texts[0]
    if kind == "array":
        items = texts if definition["collectionFormat"] == "multi" else ",".join(texts).split(",")
        return [item for item in items if item]
    if kind == "integer" and first.isascii() and first.isdigit():
        return int(first)
    return BOOLEANS.get(first, first) if kind == "boolean" else first
