"""Signs webhooks with each sender's own library, and checks which of them start a job.

webhooks.py STINT
"""

import base64
import json
import sys
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path
from urllib.parse import urlencode

import stripe
from slack_sdk.signature import SignatureVerifier
from standardwebhooks import Webhook

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "support"))
from harness import Cluster

Headers = dict[str, str]
SECRET, OTHER = (
    "whsec_" + base64.b64encode(text).decode() for text in (b"a made-up secret of 29 bytes.", b"another one")
)


def by_stripe(body: str, secret: str, at: int) -> Headers:
    old, new = (stripe.WebhookSignature._compute_signature(f"{at}.{body}", it) for it in ("expiring", secret))
    header = f"t={at},v1={old},v1={new},v0={old}"
    stripe.WebhookSignature.verify_header(body, header, secret)
    return {"Stripe-Signature": header}


def by_slack(body: str, secret: str, at: int) -> Headers:
    signature = SignatureVerifier(secret).generate_signature(timestamp=str(at), body=body)
    return {"X-Slack-Request-Timestamp": str(at), "X-Slack-Signature": str(signature)}


def by_standard(body: str, secret: str, at: int) -> Headers:
    signature = Webhook(secret).sign("msg_1", datetime.fromtimestamp(at, UTC), body)
    return {"webhook-id": "msg_1", "webhook-timestamp": str(at), "webhook-signature": f"v1a,AAAA {signature}"}


SIGNERS: dict[str, Callable[[str, str, int], Headers]] = {
    "stripe": by_stripe,
    "slack": by_slack,
    "standard": by_standard,
}


def post(cluster: Cluster, action: str, body: str, headers: Headers) -> tuple[int, str, Headers]:
    request = urllib.request.Request(f"{cluster.replicas[0].url}/hooks/{action}", body.encode(), headers)
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=30) as response:
            return response.status, response.read().decode(), dict(response.headers)
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode(), {}


def parameters(cluster: Cluster, action: str) -> list[dict[str, str]]:
    return [job["parameters"] for job in cluster.call(f"/jobs?action={action}&order=oldest")["jobs"]]


def an_event_starts_one_job(cluster: Cluster, sender: str) -> None:
    sign, now = SIGNERS[sender], int(time.time())
    event = {"id": "evt_1", "event_id": "Ev1", "type": "paid", "event": {"type": "paid"}, "name": "Zoë {date}"}
    body, again = (json.dumps(event | {"pending_webhooks": count}, ensure_ascii=False) for count in (2, 1))
    for headers in [
        {},
        sign(body, OTHER, now),
        sign(again, SECRET, now),
        *(sign(body, SECRET, now + it) for it in (-400, 400)),
    ]:
        assert post(cluster, sender, body, headers)[0] == 401, headers
    assert parameters(cluster, sender) == []
    for text, at in [(body, now - 60), (again, now)]:
        assert (answer := post(cluster, sender, text, sign(text, SECRET, at)))[0] == 200, answer
    assert parameters(cluster, sender) == [{"event": "paid", "payload": body}]


def handshakes_and_forms(cluster: Cluster) -> None:
    def slack(body: str) -> tuple[int, str]:
        return post(cluster, "slack", body, by_slack(body, SECRET, int(time.time())))[:2]

    assert slack('{"type": "url_verification", "challenge": "abc"}') == (200, "abc")
    assert post(cluster, "slack", "ssl_check=1&token=x", {})[:2] == (200, "")
    command, click = {"command": "/deploy", "text": "a&b ü"}, '{"type": "block_actions"}'
    assert [slack(urlencode(form)) for form in (command, {"payload": click})] == [(200, "")] * 2
    found = {it["event"]: json.loads(it["payload"]) for it in parameters(cluster, "slack")[1:]}
    assert found == {"/deploy": command, "block_actions": json.loads(click)}, found
    _, _, headers = post(cluster, "standard", "", {"webhook-challenge": "xyz"})
    Webhook(SECRET).verify_endpoint_verification_response("xyz", headers["webhook-challenge-response"])


def main() -> None:
    with Cluster(sys.argv[1], size=1, requires_tokens=True) as cluster:
        cluster.call("/secrets", {"name": "hook", "value": SECRET})
        table = "[actions.{0}]\nshell = 'true'\ntrigger = {{ verify = '{0}', secret = '{{secret:hook}}' }}\n"
        cluster.apply("".join(map(table.format, SIGNERS)))
        for sender in SIGNERS:
            an_event_starts_one_job(cluster, sender)
        handshakes_and_forms(cluster)
    print("ok")


if __name__ == "__main__":
    main()
