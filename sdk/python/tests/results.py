"""Tests of waiting for jobs and collecting their results."""

import asyncio
import uuid
from typing import assert_type
from unittest import mock

from basics import LATER
from cluster import IDS, Cluster, equal, raises
from functions import jobs_file
from kennel import hold, square
from processes import wait_for_progress
from shop import share

import stint
from stint import Client, errors, rpc, v0


def collect_results(cluster: Cluster, waiter: Client, gate_name: str) -> None:
    """Checks all ways of waiting, with jobs that the default client submits."""
    gate = cluster.work / gate_name
    slow = hold.options(waiter).handle(hold.submit(gate).id)
    quick = hold.options(waiter).handle(hold.submit(cluster.work, "lee").id)
    completed = stint.as_completed([slow, quick, quick])
    equal([next(completed), next(completed)], [quick, quick])
    with raises(errors.StillWaiting, f"{slow.id}: still .* after 0.1 s"):
        stint.gather([slow, quick], timeout=0.1)
    gate.touch()
    equal([handle.result() for handle in completed], [gate_name])

    ids = [handle.id for handle in share.submit_all([{"by": [0, 2]}, {"by": [0, 0]}, {"by": [4]}])]
    handles = [share.options(waiter).handle(id) for id in [*ids, str(uuid.uuid4())]]
    retried, failed, done, missing = stint.gather(handles, return_exceptions=True)
    equal((retried, type(failed), done, type(missing)), (0.5, errors.JobFailed, 0.25, errors.NotFound))
    equal([handle.status() for handle in handles[:3]], ["done", "error", "done"])
    equal(share.options(waiter).handle(ids[0]).result(), 0.5)
    with raises(errors.JobFailed, "ZeroDivisionError"):
        stint.gather(handles[:3])
    equal(
        {id: job.status for id, job in waiter.wait_all(ids, follow_retries=False)},
        dict(zip(ids, ["error", "error", "done"], strict=True)),
    )
    with raises(errors.NotFound, "does not exist"):
        list(waiter.wait_all([handles[3].id]))


def results_are_collected_in_order_or_as_completed(cluster: Cluster, client: Client) -> None:
    client.apply(jobs_file("kennel"))
    client.apply(jobs_file("shop"))
    collect_results(cluster, client, "streamed")
    equal(stint.gather([]), [])

    async def run() -> None:
        handles = await square.submit_all_async({"x": x} for x in range(3))
        equal(assert_type(await stint.gather_async(handles), list[int]), [0, 1, 4])
        equal(sorted([await each.result() async for each in stint.as_completed_async(handles)]), [0, 1, 4])
        with raises(TypeError, "end in _async"):
            stint.gather(handles)  # type: ignore[arg-type]

    asyncio.run(run())


def a_handle_reaches_the_retry_of_its_job(cluster: Cluster, client: Client) -> None:
    client.apply(jobs_file("shop").replace('backoff = "1ms"', 'backoff = "1h"'))
    updated, canceled = share.submit_all([{"by": [0, 0]}] * 2)
    for handle in (updated, canceled):
        equal((client.wait(handle.id, follow_retries=False).status, handle.status()), ("error", "waiting"))
    raises(TypeError, "must be", updated.update, {"by": "2"})
    other = client.submit("noop", delay="1h").id
    raises(TypeError, "belongs to the action noop", share.handle(other).update, {"by": [1]})
    client.cancel(other)
    updated.update({"by": [0, 2]})
    with raises(errors.StillWaiting, "still waiting"):
        updated.result(timeout=0.1)
    updated.update(delay=0)
    equal(updated.result(), 0.5)
    raises(errors.Conflict, ".", updated.update, delay=0)
    canceled.cancel()
    equal(canceled.status(), "cancel")
    raises(TypeError, "no option 'priority'", share.options(priority=1).schedule, {"by": [1]}, schedule="@daily")
    client.apply(jobs_file("shop"))


def waiting_needs_no_polling(cluster: Cluster, client: Client) -> None:
    id = client.submit("noop", scheduled_at=LATER).id
    transport = client._inner._transport
    with mock.patch.object(transport, "start", wraps=transport.start) as calls, raises(errors.StillWaiting, "waiting"):
        client.wait(id, timeout=1)
    # Polling would take seven calls.
    assert calls.call_count <= 2, calls.call_args_list


def more_ids_than_one_stream_takes_are_reported(cluster: Cluster, client: Client) -> None:
    handles = [square.handle(str(uuid.uuid4())) for _ in range(10_001)]
    equal(set(stint.as_completed(handles)), set(handles))


def many_waiters_leave_room_for_other_calls(cluster: Cluster, client: Client) -> None:
    async def run() -> None:
        async with stint.AsyncClient() as other:
            id = (await other.submit("noop", scheduled_at=LATER)).id
            waiters = asyncio.gather(*(other.wait(id) for _ in range(300)))
            await other.cancel(id)
            equal({job.status for job in await waiters}, {"cancel"})

    asyncio.run(run())


def waiting_continues_on_another_replica(cluster: Cluster, client: Client) -> None:
    client.apply(jobs_file("kennel"))
    gate, victim = cluster.work / "failover", cluster.leader()
    elsewhere = hold.options(where=f"name == {min(set(IDS) - {victim})}")
    slow, quick = elsewhere.submit(gate), elsewhere.submit(cluster.work, "lee")
    wait_for_progress(slow)
    with cluster.client(cluster.addresses_from(victim)) as waiter:
        equal(waiter.call(rpc.Cluster.GetClusterStatus, v0.GetClusterStatusRequest()).replica, victim)
        finished = waiter.wait_all([slow.id, quick.id])
        equal(next(finished)[0], quick.id)
        cluster.kill(victim)
        gate.touch()
        equal([(id, job.result) for id, job in finished], [(slow.id, '"failover"')])


TESTS = [
    results_are_collected_in_order_or_as_completed,
    a_handle_reaches_the_retry_of_its_job,
    waiting_needs_no_polling,
    more_ids_than_one_stream_takes_are_reported,
    many_waiters_leave_room_for_other_calls,
    waiting_continues_on_another_replica,
]
