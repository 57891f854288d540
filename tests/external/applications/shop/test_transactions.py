"""Tests that a job which waits for a commit is submitted exactly if a row that was written with it is committed."""

import asyncio
import gc
import itertools
import os
import random
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, suppress
from typing import Any
from wsgiref.util import setup_testing_defaults

import pytest
from asgiref.sync import sync_to_async
from django import db
from django.core import exceptions, signals
from django.core.handlers.asgi import ASGIHandler
from django.core.handlers.wsgi import WSGIHandler
from django.db import transaction
from django.http import Http404, HttpRequest, HttpResponse
from django.test import override_settings
from django.urls import path
from postgres import Postgres
from shop.probes import echo
from sqlalchemy import Engine, create_engine, text
from sqlalchemy.exc import DBAPIError
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column

import stint
from stint import errors
from stint.testing import Eager

SEED = int(os.environ.get("SEED") or random.randrange(2**32))
PROGRAMS = 150
URL = "postgresql+psycopg://"
# The exceptions that Django turns into each status. The success comes last, so it would commit what a failure has left.
ERRORS = {404: Http404, 403: exceptions.PermissionDenied, 400: exceptions.BadRequest, 500: KeyError, 200: None}
ids = itertools.count()


class Base(DeclarativeBase): ...


class Row(Base):
    __tablename__ = "rows"
    id: Mapped[int] = mapped_column(primary_key=True)


@stint.job
def note(id: int) -> None: ...


@pytest.fixture
def engine(postgres: Postgres) -> Iterator[Engine]:
    db.connection.close()  # An earlier test restarts the database.
    Base.metadata.create_all(engine := create_engine(URL))
    yield engine
    db.connection.close()
    Base.metadata.drop_all(engine)
    engine.dispose()


def submitted(eager: Eager) -> list[int]:
    """Returns the argument of each job or task."""
    calls: list[Any] = [job.arguments for job in eager.jobs]
    return sorted(call["id"] if "id" in call else call["args"][0] for call in calls)


def compare_programs(engine: Engine, eager: Eager, program: Callable[[random.Random, list[str]], None]) -> None:
    for number in range(PROGRAMS):
        steps: list[str] = []
        program(random.Random(SEED + number), steps)
        with engine.connect() as connection:
            rows = list(connection.scalars(text("select id from rows order by id")))
        assert submitted(eager) == rows, f"SEED={SEED + number}: {steps}"
    assert len(rows) > PROGRAMS / 10


def run_session(session: Session, generator: random.Random, steps: list[str]) -> None:
    for _ in range(generator.randrange(1, 8)):
        steps.append(
            step := generator.choice(["add", "insert"] * 2 + ["flush", "commit", "commit", "rollback", "nest"])
        )
        if step == "add":
            session.add(Row(id=(id := next(ids))))
            note.options(session=session).submit_on_commit(id)
        elif step == "insert":
            session.execute(text("insert into rows values (:id)"), {"id": (id := next(ids))})
            note.options(session=session).submit_on_commit(id)
            # Otherwise the job could also belong to objects that are not written yet.
            session.flush()
        elif step == "nest":
            session.begin_nested()
        elif step != "flush" and (savepoint := session.get_nested_transaction()) and generator.randrange(4):
            getattr(savepoint, step)()
        else:
            getattr(session, step)()


@pytest.mark.filterwarnings("ignore:.*already deassociated")
def test_the_jobs_of_a_session_follow_its_rows(engine: Engine, stint_eager: Eager) -> None:
    def program(generator: random.Random, steps: list[str]) -> None:
        modes: list[Any] = ["conditional_savepoint", "create_savepoint", "rollback_only", "control_fully"]
        mode, depth, end = generator.choice(modes), generator.randrange(4), generator.choice(["commit", "rollback"])
        steps.append(f"{mode} at depth {depth}, {end}")
        with engine.connect() as connection:
            outer = [begin() for begin in [connection.begin, connection.begin_nested][: max(depth - 1, 0)]]
            session = Session(connection if depth else engine, join_transaction_mode=mode)
            with suppress(errors.NotSubmitted), session:
                run_session(session, generator, steps)
            if outer[1:] and outer[1].is_active and generator.randrange(2):
                steps.append("rollback of the outer savepoint")
                outer[1].rollback()
            getattr(connection, end)()

    compare_programs(engine, stint_eager, program)


def run_django(generator: random.Random, steps: list[str], depth: int) -> None:
    for _ in range(generator.randrange(1, 5)):
        steps.append(step := generator.choice(["job", "task", "atomic", "savepoint", "commit", "rollback"]))
        if step in ("job", "task"):
            db.connection.cursor().execute("insert into rows values (%s)", [id := next(ids)])
            (note.submit_on_commit if step == "job" else echo.enqueue)(id)
        elif step == "atomic" and depth < 3:
            with suppress(KeyError), transaction.atomic():
                run_django(generator, steps, depth + 1)
                steps.append(end := generator.choice(["end", "end", "raise"]))
                if end == "raise":
                    raise KeyError
        elif step == "savepoint" and depth < 3 and not transaction.get_autocommit():
            savepoint = db.connection.savepoint()
            run_django(generator, steps, depth + 1)
            steps.append(end := generator.choice(["savepoint_commit", "savepoint_rollback"]))
            getattr(transaction, end)(savepoint)
        elif step in ("commit", "rollback") and not depth:
            getattr(transaction, step)()


def test_the_jobs_of_django_follow_its_rows(engine: Engine, stint_eager: Eager) -> None:
    def program(generator: random.Random, steps: list[str]) -> None:
        transaction.set_autocommit(autocommit := generator.choice([False, True]))
        steps.append(f"{autocommit=}")
        run_django(generator, steps, 0)
        steps.append(end := generator.choice(["commit"] * 4 + ["rollback"] * 4 + ["close"]))
        with suppress(errors.NotSubmitted):
            getattr(db.connection, end)()

    compare_programs(engine, stint_eager, program)


@pytest.mark.parametrize("url", [URL, "sqlite://"])
def test_a_job_after_the_commit_is_submitted_or_raises(engine: Engine, stint_eager: Eager, url: str) -> None:
    Base.metadata.create_all(engine := create_engine(url))
    raised = {}
    for id, end in enumerate(["close", "refresh", "reset", "raise", "write", "change", "query", "invalidate"]):
        try:
            with Session(engine) as session:
                session.add(row := Row(id=id))
                session.commit()
                if end == "query":
                    session.expunge_all()
                    session.execute(text("select 1"))
                note.options(session=session).submit_on_commit(row.id if end == "refresh" else id)
                if end in ("reset", "invalidate"):
                    getattr(session, end)()
                if end == "raise":
                    raise KeyError
                if end == "write":
                    session.execute(text("delete from rows"))
                if end == "change":
                    session.delete(row)
        except (KeyError, errors.NotSubmitted):
            raised[id] = end
    engine.dispose()
    assert (submitted(stint_eager), list(raised.values())) == ([0, 1, 2, 7], ["raise", "write", "change", "query"])


def test_closing_drops_the_job_of_an_uncommitted_object(engine: Engine, stint_eager: Eager) -> None:
    for is_flushed in (False, True):
        with Session(engine) as session:
            session.add(row := Row(id=0))
            if is_flushed:
                session.flush()
            note.options(session=session).submit_on_commit(row.id)
    assert not stint_eager.jobs


def test_a_session_that_is_never_closed_raises(
    engine: Engine, stint_eager: Eager, monkeypatch: pytest.MonkeyPatch
) -> None:
    raised: list[type] = []
    monkeypatch.setattr(sys, "unraisablehook", lambda report: raised.append(report.exc_type))
    note.options(session=Session(engine)).submit_on_commit(0)
    gc.collect()
    assert errors.NotSubmitted in raised


def test_an_async_session_behaves_alike(engine: Engine, stint_eager: Eager) -> None:
    async def run() -> None:
        engine = create_async_engine(URL)
        for id, end in enumerate(["close", "raise"]):
            with suppress(KeyError):
                async with AsyncSession(engine) as session:
                    session.add(row := Row(id=id))
                    await session.commit()
                    await session.refresh(row)
                    note.options(session=session).submit_on_commit(row.id)
                    if end == "raise":
                        raise KeyError
        for id, end in enumerate(["commit", "rollback"], 2):
            async with engine.connect() as connection:
                await connection.begin()
                async with AsyncSession(connection) as session, session.begin():
                    note.options(session=session).submit_on_commit(id)
                assert id not in submitted(stint_eager)
                await getattr(connection, end)()
        await engine.dispose()

    asyncio.run(run())
    assert submitted(stint_eager) == [0, 2]


@pytest.mark.parametrize("end", ["close", "close_if_unusable_or_obsolete"])
@pytest.mark.parametrize("has_read", [False, True])
def test_a_job_after_a_manual_commit_is_submitted(
    engine: Engine, stint_eager: Eager, monkeypatch: pytest.MonkeyPatch, end: str, has_read: bool
) -> None:
    for key, value in {"AUTOCOMMIT": False, "CONN_MAX_AGE": None}.items():
        monkeypatch.setitem(db.connection.settings_dict, key, value)
    db.connection.connect()
    transaction.commit()
    if has_read:
        db.connection.cursor().execute("select 1")
    note.submit_on_commit(1)
    getattr(db.connection, end)()
    assert submitted(stint_eager) == [1]


@pytest.mark.parametrize("max_age", [0, None])
def test_a_request_that_never_commits_submits_nothing(
    engine: Engine, stint_eager: Eager, monkeypatch: pytest.MonkeyPatch, max_age: int | None
) -> None:
    for key, value in {"AUTOCOMMIT": False, "CONN_MAX_AGE": max_age}.items():
        monkeypatch.setitem(db.connection.settings_dict, key, value)
    db.connection.connect()
    note.submit_on_commit(1)
    transaction.commit()
    signals.request_started.send(None)
    note.submit_on_commit(2)
    signals.request_finished.send(None)
    assert submitted(stint_eager) == [1]


def view(request: HttpRequest, style: str, status: int) -> HttpResponse:
    """Adds a job, and then raises the error of `status`. A `late` job follows a commit, and the others have a row."""
    if style == "late":
        transaction.commit()
    else:
        db.connection.cursor().execute("insert into rows values (%s)", [status])
    note.submit_on_commit(status)
    if error := ERRORS[status]:
        raise error
    if style == "manual":
        transaction.commit()
    return HttpResponse()


async def async_view(request: HttpRequest, style: str, status: int) -> HttpResponse:
    inner = transaction.atomic(view) if style == "atomic" else view
    return await sync_to_async(inner)(request, style, status)


urlpatterns = [
    path("sync/<style>/<int:status>", view),
    path("async/<style>/<int:status>", transaction.non_atomic_requests(async_view)),
]


def get_by_wsgi(url: str) -> int:
    """Calls Django as a server does. Its test client would keep the connections open."""
    environment: dict[str, Any] = {"PATH_INFO": url}
    setup_testing_defaults(environment)
    with closing(WSGIHandler()(environment, lambda *_: None)) as response:
        return int(response.status_code)


def get_by_asgi(url: str) -> int:
    async def get() -> int:
        received: asyncio.Queue[Any] = asyncio.Queue()
        sent: asyncio.Queue[Any] = asyncio.Queue()
        received.put_nowait({"type": "http.request"})
        scope = {"type": "http", "method": "GET", "path": url, "headers": [(b"host", b"localhost")]}
        await ASGIHandler()(scope, received.get, sent.put)
        return int(sent.get_nowait()["status"])

    return asyncio.run(get())


@pytest.mark.parametrize("kind", ["sync", "async"])
@pytest.mark.parametrize("style", ["atomic", "manual", "late"])
@pytest.mark.parametrize(("get", "max_age"), [(get_by_wsgi, 0), (get_by_wsgi, None), (get_by_asgi, 0)])
def test_a_request_that_raises_submits_nothing(
    engine: Engine,
    stint_eager: Eager,
    monkeypatch: pytest.MonkeyPatch,
    get: Callable[[str], int],
    max_age: int | None,
    style: str,
    kind: str,
) -> None:
    keys = {"ATOMIC_REQUESTS": style == "atomic", "AUTOCOMMIT": style == "atomic", "CONN_MAX_AGE": max_age}
    for key, value in keys.items():
        monkeypatch.setitem(db.connection.settings_dict, key, value)
    with override_settings(ROOT_URLCONF=__name__):
        assert [get(f"/{kind}/{style}/{status}") for status in ERRORS] == list(ERRORS)
    with engine.connect() as connection:
        rows = list(connection.scalars(text("select id from rows")))
    # Without autocommit, Django leaves the rows of a failed request in the transaction of a persistent connection.
    jobs = sorted(ERRORS) if (style, max_age) == ("manual", None) else [200]
    assert (submitted(stint_eager), sorted(rows)) == (jobs, [] if style == "late" else jobs)


def test_a_job_between_a_commit_and_a_lost_write_raises(engine: Engine, stint_eager: Eager) -> None:
    transaction.set_autocommit(False)
    transaction.commit()
    note.submit_on_commit(1)
    db.connection.cursor().execute("insert into rows values (0)")
    with pytest.raises(errors.NotSubmitted):
        db.connection.close()
    assert not stint_eager.jobs


def test_a_failed_submission_drops_no_other_job(engine: Engine, stint_eager: Eager) -> None:
    def add_jobs(**options: Any) -> None:
        note.options(after=["unknown"], **options).submit_on_commit(0)
        note.options(**options).submit_on_commit(1)

    with pytest.raises(errors.NotFound), Session(engine) as session, session.begin():
        add_jobs(session=session)
    with pytest.raises(errors.NotFound), transaction.atomic():
        add_jobs()
    with pytest.raises(ZeroDivisionError, match=r"another job .* was not submitted"), transaction.atomic():
        transaction.on_commit(lambda: 1 / 0)
        add_jobs()
    assert submitted(stint_eager) == [1] * 3


def test_the_commit_of_an_aborted_transaction_drops_jobs(engine: Engine, stint_eager: Eager) -> None:
    for is_joined in (False, True):
        with ExitStack() as stack:
            session = stack.enter_context(Session(stack.enter_context(engine.begin()) if is_joined else engine))
            note.options(session=session).submit_on_commit(0)
            with suppress(DBAPIError):
                session.execute(text("select 1 / 0"))
            session.commit()
    with transaction.atomic():
        note.submit_on_commit(0)
        with suppress(db.Error):
            db.connection.cursor().execute("select 1 / 0")
    assert not stint_eager.jobs
