"""Defers jobs until a SQLAlchemy session commits. SQLAlchemy is no dependency, and is imported only with a session.

A session that is bound to a connection may be part of that connection's transaction. Its jobs then move on to that
transaction. SQLAlchemy has no event before a session closes or after a connection commits, so both are wrapped.
"""

import asyncio
import functools
import importlib
import sys
import weakref
from collections.abc import Awaitable, Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from ._commit import POSTGRES_WRITER_ID, Submit, after_count, is_aborted, is_idle, report_dropped, submit_all
from ._signals import awaiting_frames

KEY = "stint.pending"

# The jobs of each connection's transaction, with the names of the savepoints that can undo each.
joined: weakref.WeakKeyDictionary[Any, list[tuple[set[str], Submit]]] = weakref.WeakKeyDictionary()


@dataclass
class Job:
    submit: Submit
    # The session's transaction or savepoint that decides the outcome.
    transaction: Any
    # Whether the session looked as it does after a commit: without a statement, or with objects that it has loaded.
    may_follow_commit: bool
    # Whether it certainly belongs to its transaction, which was begun explicitly or already had changed objects.
    is_bound: bool
    # Returns the exception that the job's submitter is handling.
    exception: Callable[[], BaseException | None]
    earlier_exception: BaseException | None = field(default_factory=sys.exception)

    def is_failing(self) -> bool:
        return self.exception() not in (None, self.earlier_exception)


class Pending:
    """The jobs of one session."""

    def __init__(self, session: Any) -> None:
        self.jobs: list[Job] = []
        self._has_committed = self._is_aborted = False
        listen = importlib.import_module("sqlalchemy.event").listen
        listen(session, "before_commit", self._before_commit)
        listen(session, "after_commit", self._after_commit)
        listen(session, "after_transaction_end", self._on_end)
        listen(session, "after_begin", self.hand_over)
        listen(session, "after_flush_postexec", self.hand_over)
        for name in filter(functools.partial(hasattr, session), ("close", "reset", "invalidate")):
            setattr(session, name, functools.partial(self._close, session, getattr(session, name)))

    def __del__(self) -> None:
        report_dropped(len(self.jobs), sum(not job.is_bound for job in self.jobs))

    def hand_over(self, session: Any, *_: object) -> None:
        """Moves jobs to an outer transaction that keeps the session's writes even if the session never commits."""
        root = session.get_transaction()
        entries = root._connections.values() if root and self.jobs else ()
        is_guest = all(is_undecided(connection) and not commits for connection, _, commits, _ in entries)
        if entries and is_guest and not has_changes(session):
            release(session, root, self._take(root))

    def check_committed(self, transaction: Any) -> None:
        """Detects a commit whose event was missed, because another listener has added the first job or has raised."""
        if transaction and transaction._state.name == "COMMITTED":
            self._after_commit(transaction.session)

    def _take(self, transaction: Any) -> list[Job]:
        own = [job for job in self.jobs if job.transaction is transaction]
        self.jobs = [job for job in self.jobs if job.transaction is not transaction]
        return own

    def _before_commit(self, session: Any) -> None:
        self._is_aborted = any(map(has_aborted, connections(session, session.get_transaction())))

    def _after_commit(self, session: Any) -> None:
        self._has_committed = not self._is_aborted

    def _on_end(self, session: Any, ended: Any) -> None:
        # A flush has a transaction of its own, which neither commits nor has jobs.
        if ended.parent is not None and not ended.nested:
            return
        has_committed, self._has_committed = self._has_committed, False
        own = self._take(ended)
        if has_committed and ended.parent is not None:
            for job in own:
                job.transaction = enclosing(ended.parent)
            self.jobs += own
            self.hand_over(session)
        elif has_committed:
            release(session, ended, own)

    def _close(self, session: Any, close: Callable[[], None]) -> None:
        """Submits the jobs that were added after the last commit, unless closing undoes something."""
        root = session.get_transaction()
        self.check_committed(root)
        own = [] if self._has_committed else self._take(root)
        jobs = [job for job in own if root.is_active and not job.is_failing()]
        try:
            is_undone = not jobs or has_changes(session) or any(map(may_have_written, used_connections(root)))
        finally:
            close()
        kept = [job for job in jobs if job.may_follow_commit and not is_undone]
        release(session, root, kept)
        dropped = [job for job in jobs if is_undone or not job.may_follow_commit]
        report_dropped(len(dropped), sum(not job.is_bound for job in dropped))


def release(session: Any, root: Any, jobs: list[Job]) -> None:
    """Submits jobs, or leaves them to the outer transactions that the session has joined."""
    outer = [each for each in connections(session, root) if is_undecided(each)] if jobs else []
    if not outer:
        submit_all(job.submit for job in jobs)
        return
    observe_commits()
    event, submits = importlib.import_module("sqlalchemy.event"), [after_count(len(outer), job.submit) for job in jobs]
    for connection in outer:
        if not event.contains(connection, "rollback_savepoint", on_rollback_to_savepoint):
            event.listen(connection, "rollback_savepoint", on_rollback_to_savepoint)
        names = set(open_savepoints(connection))
        joined.setdefault(connection.get_transaction(), []).extend((names, submit) for submit in submits)


@functools.cache
def observe_commits() -> None:
    kind = importlib.import_module("sqlalchemy.engine").RootTransaction
    original = kind.commit

    @functools.wraps(original)
    def commit(transaction: Any) -> None:
        jobs = joined.pop(transaction, [])
        is_undone = jobs and has_aborted(transaction.connection)
        original(transaction)
        submit_all(submit for _, submit in jobs if not is_undone)

    kind.commit = commit


def on_rollback_to_savepoint(connection: Any, name: str, _context: object) -> None:
    if jobs := joined.get(connection.get_transaction()):
        jobs[:] = [job for job in jobs if name not in job[0]]


def open_savepoints(connection: Any) -> Iterator[str]:
    savepoint = connection.get_nested_transaction()
    while savepoint:
        yield savepoint._savepoint
        savepoint = savepoint._previous_nested


def used_connections(root: Any) -> set[Any]:
    return {connection for connection, *_ in root._connections.values()}


def connections(session: Any, root: Any) -> set[Any]:
    """Returns the connections that a transaction has used, and those to which its session is bound."""
    binds = [session.bind, *(getattr(session, "binds", None) or getattr(session, "_Session__binds", {})).values()]
    return used_connections(root) | {each for each in binds if hasattr(each, "in_transaction")}


def is_undecided(connection: Any) -> bool:
    return bool(connection.in_transaction() and not connection._is_autocommit_isolation())


def has_changes(session: Any) -> bool:
    return bool(session.new or session.deleted) or any(map(session.is_modified, session.dirty))


def has_aborted(connection: Any) -> bool:
    is_open = not (connection.closed or connection.invalidated)
    return is_open and is_aborted(connection.connection.driver_connection)


def may_have_written(connection: Any) -> bool:
    """Asks the database, because the session does not know what its earlier statements have done."""
    with suppress(importlib.import_module("sqlalchemy.exc").SQLAlchemyError):
        if connection.dialect.name == "postgresql":
            return connection.exec_driver_sql(POSTGRES_WRITER_ID).scalar() is not None
        # SQLite's driver begins a transaction at the first write.
        return not is_idle(connection.connection.driver_connection)
    return True


def enclosing(transaction: Any) -> Any:
    """Returns the nearest savepoint, or else the outermost transaction."""
    while transaction.parent is not None and not transaction.nested:
        transaction = transaction.parent
    return transaction


def is_async(session: Any) -> bool:
    return hasattr(resolved(session), "sync_session")


def resolved(session: Any) -> Any:
    """Returns the current session of a `scoped_session`."""
    return session() if hasattr(session, "registry") and hasattr(session, "session_factory") else session


def on_commit(session: Any, submit: Submit, exception: Callable[[], BaseException | None] = sys.exception) -> None:
    session = resolved(session)
    if not hasattr(session, "get_nested_transaction"):
        raise TypeError(f"session= takes a SQLAlchemy Session or AsyncSession, not {session!r:.60}")
    if KEY not in session.info:
        session.info[KEY] = Pending(session)
    pending, root = session.info[KEY], session.get_transaction() or begin(session)
    transaction = session.get_nested_transaction() or root
    pending.check_committed(transaction)
    is_implicit = "AUTOBEGIN" in str(getattr(root, "origin", ""))
    may_follow_commit = is_implicit and (not root._connections or len(session.identity_map) > 0)
    has_written = not session._is_clean() or any((root._new, root._dirty, root._deleted))
    is_bound = not is_implicit or transaction is not root or has_written
    pending.jobs.append(Job(submit, transaction, may_follow_commit, is_bound, exception))
    pending.hand_over(session)


def begin(session: Any) -> Any:
    """Begins a transaction as the session's next statement would."""
    return session._autobegin_t() if getattr(session, "autobegin", False) else session.begin()


def on_async_commit(session: Any, submit: Callable[[], Awaitable[object]]) -> None:
    """Like `on_commit`. The session's `commit` awaits the call, so the event loop is not blocked."""
    await_only, task = importlib.import_module("sqlalchemy.util").await_only, None
    with suppress(RuntimeError):
        task = asyncio.current_task()

    async def exception() -> BaseException | None:
        # `async with` closes a session in another task, which does not see the exception.
        frames = [
            frame for frame, _ in awaiting_frames(task and task.get_coro()) if frame.f_code.co_name == "__aexit__"
        ]
        values = [sys.exception(), *(value for frame in frames for value in frame.f_locals.values())]
        return next((value for value in values if isinstance(value, BaseException)), None)

    on_commit(resolved(session).sync_session, lambda: await_only(submit()), lambda: await_only(exception()))
