"""Uses the shop over HTTP while its code, its database and its cluster change."""

import json
import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from cluster import IDS, TIMEOUT, Cluster
from django.db import connection
from postgres import Postgres
from services import Gunicorn, Receiver, deploy, python, until
from shop.probes import database, serve

import stint.testing
from stint import rpc, v0


def order(web: Gunicorn, email: str = "kim@example.org") -> int:
    return int(web.call("/orders", {"email": email, "cents": 250})["id"])


def statuses(cluster: Cluster, id: int) -> list[str]:
    """Waits for the jobs of an order, and returns the status of each: first the charges, then the receipts."""
    with cluster.client() as client:
        jobs = (job for action in ("charge", "send_receipt") for job in client.jobs(action=action))
        return [
            client.wait(job.id, timeout=TIMEOUT, follow_retries=False).status
            for job in jobs
            if job.parameters.entries["order_id"] == str(id)
        ]


def receipt(web: Gunicorn, cluster: Cluster, id: int) -> str:
    assert statuses(cluster, id) == ["done", "done"]
    return str(web.call(f"/orders/{id}")["receipt"])


def test_the_unit_tests_pass(postgres: Postgres) -> None:
    assert "Found 3 test" in python("django", "test", "shop.tests")


def test_a_test_cluster_uses_the_test_database(pytestconfig: pytest.Config, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(connection.settings_dict, "NAME", "test_shop")
    with stint.testing.cluster(pytestconfig.getoption("--stint-program")) as temporary:
        temporary.deploy("shop.probes")
        assert database.submit().result(TIMEOUT) == "test_shop"


def test_the_guide_shows_these_hooks() -> None:
    hooks = re.findall(r"(?s)```python\n# (shop/\w+\.py)\n(.*?)```", Path("python.md").read_text())
    assert len(hooks) == 2
    for file, code in hooks:
        assert code in Path(file).read_text().replace("\n\n\n", "\n\n")


def test_a_trace_continues_into_jobs(web: Gunicorn, cluster: Cluster, receiver: Receiver) -> None:
    for _ in range(2):
        assert receipt(web, cluster, order(web)) == "Thank you for 250 cents"
    until(lambda: sum(span.name == "POST orders" for span in receiver.spans) == 2)
    children = {(span.trace_id, span.parent_span_id): span for span in receiver.spans}
    for request in [span for span in receiver.spans if span.name == "POST orders"]:
        charge = children[request.trace_id, request.span_id]
        assert (charge.name, children[request.trace_id, charge.span_id].name) == ("charge", "send_receipt")


def test_a_failed_receipt_reaches_sentry(web: Gunicorn, cluster: Cluster, receiver: Receiver) -> None:
    assert statuses(cluster, order(web, "nobody")) == ["done", "error"]
    (event,) = receiver.events
    (error,) = event["exception"]["values"]
    assert (event["tags"]["action"], error["value"]) == ("send_receipt", "nobody is not a mail address")
    assert error["stacktrace"]["frames"][-1]["function"] == "send_receipt"


def test_telemetry_keeps_the_jobs_of_a_fork_apart(cluster: Cluster, receiver: Receiver) -> None:
    python("stint", "deploy", "shop.probes", "--set=probes")
    users = {"kim@example.org": False, "lee@example.org": True, "": True}
    with cluster.client() as client:
        ids = [client.wait(serve.submit(*each).id, timeout=TIMEOUT, follow_retries=False).id for each in users.items()]
        client.apply('set = "probes"', prune=True)
    events = [event for event in receiver.events if event["tags"]["job"] in ids]
    assert [set(re.findall(r"\w+@example.org", json.dumps(event))) for event in events] == [{"lee@example.org"}, set()]
    assert len({event["contexts"]["trace"]["trace_id"] for event in events}) == 2
    (message,) = {event["exception"]["values"][0]["value"] for event in events}
    assert len(set(re.findall(r"\d+", message))) == 2, "the libraries' threads have prevented the fork"
    spans = [span for span in receiver.spans if span.name == "serve"]
    assert [[each.value.string_value for each in span.attributes] for span in spans] == [
        [user] if user else [] for user in users
    ]
    assert len({span.trace_id for span in spans}) == len(users)


def test_a_database_restart_fails_no_job(web: Gunicorn, cluster: Cluster, postgres: Postgres) -> None:
    assert receipt(web, cluster, order(web))
    with connection.temporary_connection() as cursor:
        cursor.execute("SELECT count(*) FROM pg_stat_activity WHERE state = 'idle'")
        assert cursor.fetchone()[0] >= 2, "both warm processes keep a connection"
    postgres.control("restart")
    assert receipt(web, cluster, order(web))


def test_orders_continue_through_a_deployment(web: Gunicorn, cluster: Cluster) -> None:
    code, ids = Path("shop/jobs.py"), [order(web)]
    code.write_text(code.read_text().replace("Thank you", "Many thanks"))
    with ThreadPoolExecutor() as pool:
        deployment = pool.submit(deploy)

        def is_deployed() -> bool:
            if len(ids) < 10:
                ids.append(order(web))
            return deployment.done()

        until(is_deployed)
        assert "deployed" in deployment.result()
    web.reload()
    assert receipt(web, cluster, order(web)) == "Many thanks for 250 cents"
    assert all(receipt(web, cluster, id) for id in ids)


def test_orders_continue_through_a_leader_kill(web: Gunicorn, cluster: Cluster) -> None:
    with cluster.client() as client:
        # This replica also runs the jobs.
        client.call(rpc.Cluster.TransferLeader, v0.TransferLeaderRequest(id=IDS[0]))
    until(lambda: cluster.leader() == IDS[0])
    with ThreadPoolExecutor(3) as pool:
        orders = [pool.submit(order, web) for _ in range(9)]
        orders[2].result()
        cluster.kill(IDS[0])
        ids = [order(web), *(each.result() for each in orders)]
    cluster.start()
    assert all(receipt(web, cluster, id) for id in ids)

    report = web.call("/reports", {})["id"]
    assert until(lambda: web.call(f"/reports/{report}")["cents"]) == 250 * max(ids)
