"""A signed webhook that its sender delivers to every replica, and that must become one job."""

import hmac
import json
import subprocess
import sys
from pathlib import Path
from urllib.request import Request

import tomli_w
from harness import HTTP

from company import HERE, Company

SECRET = b"a secret that the sender shares"


def receive_webhook(company: Company) -> None:
    cluster = company.cluster
    subprocess.run(cluster.command("secret", "set", "sender"), input=SECRET, capture_output=True, check=True)
    action = {
        "command": [str(Path(sys.executable).resolve()), "-IS", str(HERE / "job.py"), "event"],
        "working_dir": str(company.directory),
        "reuse": 1000,
        "trigger": {"verify": "github", "secret": "{secret:sender}"},
    }
    cluster.apply(tomli_w.dumps({"set": "events", "actions": {"payment": action}}))
    piece = company.order("payment")
    body = piece.name.encode()
    headers = {"X-Hub-Signature-256": f"sha256={hmac.digest(SECRET, body, 'sha256').hex()}"}
    ids = set()
    for replica in cluster.replicas:
        with HTTP.open(Request(f"{replica.url}/hooks/payment", body, headers), timeout=company.plan.timeout) as reply:
            piece.job = json.load(reply)["id"]
        ids.add(piece.job)
        company.client.wait(piece.job, timeout=company.plan.timeout)
    if len(ids) > 1:
        company.report("ledger", f"the deliveries of {piece.name} became {len(ids)} jobs")
    del action["trigger"]
    cluster.apply(tomli_w.dumps({"set": "events", "actions": {"payment": action}}))
    cluster.cli("secret", "delete", "sender")
