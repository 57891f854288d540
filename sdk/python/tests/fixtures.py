"""Tests that pytest runs. Those that take `mode` show that eager mode and a real cluster behave alike."""

import asyncio
import os
import signal
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import fixture_jobs
import pytest
from cluster import TIMEOUT
from fixture_jobs import (
    CLIENT,
    act,
    bracket,
    careless,
    count_loops,
    describe,
    divide,
    leave,
    lie,
    send,
    total,
    unauthorized,
)
from sqlalchemy import create_engine
from sqlalchemy.ext.asyncio import AsyncSession
from sqlalchemy.orm import Session

import stint
from stint import errors
from stint.testing import Cluster, Eager


@pytest.fixture(autouse=True)
def alarm() -> None:
    """Fails a hanging test where it waits. The alarm stays set, so that it also covers the stop of the cluster."""
    signal.signal(signal.SIGALRM, lambda *_: pytest.fail(f"still running after {TIMEOUT} s"))
    signal.alarm(TIMEOUT)


@pytest.fixture(scope="session")
def deployed(stint_cluster: Cluster, request: pytest.FixtureRequest) -> Iterator[Cluster]:
    stint_cluster.deploy(fixture_jobs)
    yield stint_cluster
    if request.session.testsfailed and stint_cluster._replicas:
        for log in sorted(stint_cluster._replicas._data.glob("*.log")):
            print(f"\n{log}:\n{log.read_text(errors='replace')}")


@pytest.fixture(params=["stint_eager", "deployed"])
def mode(request: pytest.FixtureRequest) -> Iterator[None]:
    request.getfixturevalue(request.param)
    yield
    assert "STINT_ATTEMPT" not in os.environ


def test_values_keep_their_types(mode: None) -> None:
    handle = describe.submit((1, 2))
    assert handle.result() == "(1, 2)"
    progress = handle.progress()
    assert progress and (progress.percent, progress.message) == (50, "half")
    with pytest.raises(errors.JobFailed, match="the result must be int"):
        lie.submit().result()
    with pytest.raises(errors.InvalidParameters):
        describe.submit("x" * (128 << 10))


def test_eager_jobs_do_not_change_the_directory(stint_eager: Eager) -> None:
    here = os.getcwd()
    assert [leave.submit().result(), leave.submit().result(), os.getcwd()] == [here] * 3


def test_a_timeout_must_be_a_number(stint_eager: Eager) -> None:
    with pytest.raises(TypeError, match="number of seconds"):
        stint.gather([describe.submit(0)], timeout="5s")  # type: ignore[call-overload]


def test_failed_jobs_are_retried(mode: None) -> None:
    assert divide.submit([0, 2]).result() == 0.5
    with pytest.raises(errors.JobFailed, match="ZeroDivisionError"):
        divide.options(retries=0).submit([0, 2]).result()


def test_functions_submit_others(mode: None) -> None:
    async def run() -> float:
        return await (await total.submit_async(1)).result()

    assert (total.submit(2).result(), asyncio.run(run())) == (1.25, 0.75)
    with pytest.raises(errors.JobFailed):
        careless.submit().result()


def test_keys_and_dependencies_apply(mode: None) -> None:
    keyed = divide.options(idempotency_key="once")
    failed = keyed.options(retries=0).submit([0])
    assert keyed.options(retries=0).submit([0]).id == failed.id
    with pytest.raises(errors.Conflict):
        keyed.submit([1])
    handles = [describe.options(after=[failed.id], when=when).submit(0) for when in ("success", "failure")]
    stint.gather(handles, return_exceptions=True)
    assert [handle.status() for handle in handles] == ["cancel", "done"]


def test_eager_jobs_are_recorded(stint_eager: Eager) -> None:
    later = datetime(2090, 1, 1, tzinfo=UTC)
    with pytest.raises(errors.JobFailed):
        careless.options(scheduled_at=later).submit().result()
    parent, child = stint_eager.jobs
    assert (parent.action, parent.options) == ("careless", {"scheduled_at": later})
    assert (child.parent, child.arguments, child.attempts) == (parent, {"by": [0, 0]}, 2)
    assert isinstance(child.error, ZeroDivisionError)


@pytest.mark.parametrize(
    ("script", "outcome", "hooks"),
    [
        (["stop"], "NoRetry: gone", "(2NoRetry!)."),
        (["later", "fine"], "fine", "(2RetryAfter).(1)."),
        (["later"] * 3, "RetryAfter: 10ms", "(2RetryAfter).(1RetryAfter).(0RetryAfter)."),
        (["snooze"] * 10 + ["fine"], "fine", "(2)." * 11),
        (["large"], "the job ran, but its result of 70002 bytes", "(2)."),
        (["mistyped"], "the result must be str", "(2NoRetry!)."),
        (["group snooze", "group later", "group stop"], "NoRetry: gone", "(2).(2ExceptionGroup).(1ExceptionGroup)."),
        (["exit"], "65", "(2SystemExit)."),
    ],
)
def test_jobs_control_their_retries(mode: None, tmp_path: Path, script: list[str], outcome: str, hooks: str) -> None:
    (result,) = stint.gather([act.submit(tmp_path / "ledger", script)], return_exceptions=True, timeout=60)
    assert outcome in str(result) and "::stint" not in str(result)
    assert isinstance(result, errors.JobFailed) == (outcome != "fine")
    assert (tmp_path / "ledger").read_text() == hooks


@pytest.mark.parametrize(
    ("outcome", "hooks"),
    [
        ("", "(2)."),
        ("refused", "(2ValueErrorF)."),
        ("offline", "(2ConnectionResetError).(1ConnectionResetError).(0ConnectionResetErrorF)."),
        ("exit", "(2NoRetryF!)."),
    ],
)
def test_only_selected_errors_are_retried(mode: None, tmp_path: Path, outcome: str, hooks: str) -> None:
    (result,) = stint.gather([send.submit(tmp_path / "ledger", outcome)], return_exceptions=True, timeout=60)
    assert isinstance(result, errors.JobFailed) if outcome else result is None
    assert (tmp_path / "ledger").read_text() == hooks


def test_a_function_that_ends_its_process_fails(deployed: Cluster, tmp_path: Path) -> None:
    with pytest.raises(errors.JobFailed, match="before its function had returned"):
        send.submit(tmp_path / "ledger", "_exit").result()


def test_a_handle_says_that_its_job_existed(deployed: Cluster) -> None:
    later = describe.options(unique_key="once", delay="1h")
    assert [later.submit(0).existing for _ in range(2)] == [False, True]


def test_eager_jobs_share_an_event_loop(stint_eager: Eager) -> None:
    assert [count_loops.submit().result() for _ in range(2)] == [1, 1]


def test_a_session_submits_only_what_it_commits(stint_eager: Eager) -> None:
    with Session(create_engine("sqlite://")) as session:
        later = describe.options(session=session).submit_on_commit
        later("undone")
        session.rollback()
        later("outer")
        with session.begin_nested():
            later("inner")
        with pytest.raises(KeyError), session.begin_nested():
            with session.begin_nested():
                later("undone")
            raise KeyError
        assert not stint_eager.jobs
        session.commit()
        later("afterwards")
        session.close()
        session.begin()
        later("closed")
        session.close()
        session.commit()

    async def commit() -> None:
        async with AsyncSession() as session:
            describe.options(session=session).submit_on_commit("async")
            await session.commit()

    asyncio.run(commit())
    assert [job.arguments["value"] for job in stint_eager.jobs] == ["outer", "inner", "afterwards", "async"]


def test_a_failed_follow_up_leaves_its_submitter_done(mode: None, tmp_path: Path) -> None:
    follow_up = divide.handle(act.submit(tmp_path / "ledger", ["follow up"]).result(60))
    with pytest.raises(errors.JobFailed, match="ZeroDivisionError"):
        follow_up.result()
    assert (tmp_path / "ledger").read_text() == "(2)."


def test_default_clients_stay_in_the_test_cluster(deployed: Cluster) -> None:
    assert deployed.client.job(CLIENT.submit("noop").id).action == "noop"
    assert unauthorized.submit(False).result() == "unauthorized"


def test_jobs_submit_only_what_they_declare(mode: None, tmp_path: Path) -> None:
    with pytest.raises(errors.JobFailed, match=r"NotAuthorized: .*submits"):
        act.options(retries=0).submit(tmp_path / "ledger", ["unlisted"]).result()


def test_a_job_without_keys_submits_with_a_warning(deployed: Cluster, mode: None) -> None:
    with pytest.warns(errors.MissingSubmitsWarning, match="unauthorized submits describe") as caught:
        assert describe.handle(unauthorized.submit(True).result()).result() == "0"
        deployed._repeat_warnings()
    assert [each.category for each in caught].count(errors.MissingSubmitsWarning) == 1


def test_jobs_of_any_language_get_the_test_cluster(deployed: Cluster) -> None:
    deployed.client.apply("set = 'plain'\nactions.address.shell = 'printf %s $STINT_ADDRESS > $STINT_RESULT'")
    assert deployed.client.wait(deployed.client.submit("address").id, timeout=60).result == deployed.address


def test_submissions_have_limits(mode: None) -> None:
    refused: list[dict[str, Any]] = [
        {"priority": 101},
        {"retries": 1001},
        {"unique_key": "ü" * 65},
        {"idempotency_key": "x" * 256},
        {"idempotency_key": "a b"},
        {"unique_until": "started"},
        {"unique_until": "soon", "unique_key": "a"},
        {"unique_replace": True},
        {"unique_key": "a", "delay_max": 1},
        {"delay": 1, "scheduled_at": datetime.now(UTC)},
    ]
    for options in refused:
        with pytest.raises(errors.InvalidParameters):
            describe.options(**options).submit(0)
    with pytest.raises(errors.InvalidParameters):
        leave.submit_all([{}] * 10_001)
    with pytest.raises(errors.TooLarge):
        describe.submit_all([{"value": "x" * 100_000}] * 50)


def test_mistakes_in_delays_or_hooks_are_refused() -> None:
    assert [stint.Snooze(delay).delay for delay in ("120", "1m30s")] == ["120000ms", "1m30s"]
    assert stint.RetryAfter(-1).delay == "0ms"
    with pytest.raises(ValueError, match="not a delay"):
        stint.RetryAfter("soon")
    with pytest.raises(TypeError, match="without `async` and `yield`"):
        stint.before_job(bracket)


def test_jobs_survive_killed_leaders(deployed: Cluster) -> None:
    killed: list[str] = []
    # Continue until a restarted replica has been killed too.
    while len(set(killed)) == len(killed):
        job = deployed.client.submit("noop")
        killed.append(deployed.kill_leader())
        with pytest.raises(RuntimeError, match="restart"):
            deployed.kill_leader()
        assert deployed.client.job(job.id).action == "noop"
        deployed.restart()
        assert deployed.client.wait(job.id, timeout=60).status == "done"
