"""Payloads and results of 1 MiB, and jobs without a payload, through every interface and across a deployment."""

import json
import sys
from pathlib import Path

import tomli_w

from company import HERE, Company

MIB = 1 << 20
# JSON escapes each of these characters, which together take three times their size.
ESCAPED = '"\u00e9\u00e9\u00e9\u00e9\n'


def archive_documents(company: Company) -> None:
    """Sends a document in each way that creates or changes a job, and reads it back as the job's result."""
    client, cluster = company.client, company.cluster
    declare(company, reads_from=1, version=1)
    pieces = [company.order("scan") for _ in range(5)]
    by_grpc, by_http, by_file, scheduled, corrected = given = [
        {"piece": piece.name, "payload": document(company)} for piece in pieces
    ]
    (file := company.directory / "scans.jsonl").write_text(json.dumps({"action": "scan", "parameters": by_file}))
    cluster.call("/crons", {"action": "scan", "schedule": "0 0 29 2 *", "paused": True, "parameters": scheduled})
    draft = client.submit("scan", {"piece": corrected["piece"]}, delay="24h").id
    ids = [
        client.submit("scan", by_grpc).id,
        cluster.call("/jobs", {"action": "scan", "parameters": by_http})["id"],
        cluster.cli("job", "submit", f"--from={file}").split()[0],
        client.run_cron("scan").id,
        cluster.call(f"/jobs/{draft}/retry", {"parameters": corrected, "delay": "0s"})["id"],
    ]
    client.delete_cron("scan")
    for piece, id, parameters in zip(pieces, ids, given, strict=True):
        piece.job = id
        by_client = client.result(id, timeout=company.plan.timeout).decode()
        results = {by_client, cluster.call(f"/jobs/{id}")["result"], cluster.cli("job", "result", id)}
        if results != {parameters["payload"]}:
            company.report(
                "ledger", f"the document of {piece.name} came back with {list(map(len, results))} characters"
            )


def outlive_a_version(company: Company) -> None:
    """Queues a job without parameters from the command line, which must wait for code that reads its version."""
    declare(company, reads_from=1, version=1)
    id = company.cluster.cli("job", "submit", "scan", "--delay=24h").split()[0]
    declare(company, reads_from=2, version=2)
    company.cluster.cli("job", "retry", id)

    def unexplained() -> list[str]:
        job = company.client.job(id)
        return [] if "does not read version 1" in job.wait_reason else [f"the job of version 1 is {job.status}"]

    company.wait("ledger", unexplained)
    declare(company, reads_from=1, version=2)
    company.client.result(id, timeout=company.plan.timeout)


def document(company: Company) -> str:
    start = company.random.randbytes(MIB // 4).hex()
    rest = ESCAPED * ((MIB - len(start) - 1) // len(ESCAPED.encode()))
    return start + rest + "\n" * (MIB - len(start) - len(rest.encode()))


def declare(company: Company, *, reads_from: int, version: int) -> None:
    if not (directory := company.directory / "documents").exists():
        directory.mkdir()
        for name in ("ledger", "host"):
            (directory / name).symlink_to(company.directory / name)
        description = {
            "actions": {"scan": {"optional": ["piece", "payload"]}},
            "has": {"scan": ["version 1", "version 2"]},
            "large_values": True,
        }
        (directory / "description").write_text(json.dumps(description) + "\n")
    application = {
        "command": [str(Path(sys.executable).resolve()), "-IS", str(HERE / "job.py"), "echo"],
        "working_dir": str(directory),
        "describe": True,
        "large_values": True,
        "reuse": 1000,
    }
    action = {"application": "documents", "code_version": version, "code_reads_from": reads_from}
    tables = {"applications": {"documents": application}, "actions": {"scan": action}}
    company.cluster.apply(tomli_w.dumps({"set": "documents", **tables}))
