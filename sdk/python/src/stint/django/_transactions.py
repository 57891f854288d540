"""Defers jobs until Django's transactions commit.

A job is among the connection's `on_commit` hooks, so that Django drops it after a rollback and a `TestCase` can capture
it. Django calls no hook after one that raises, and none at a manual `commit()`, so those methods are wrapped. So is
the function that turns an exception into a response, because no signal reports `Http404` and its like.
"""

import atexit
import functools
import sys
import weakref
from collections.abc import Callable
from contextlib import suppress
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any

from django import db
from django.core.handlers import exception
from django.core.signals import request_started

from .._commit import POSTGRES_WRITER_ID, Submit, after_count, is_aborted, is_idle, report_dropped, submit_all

# The connections whose methods are wrapped.
wrapped: weakref.WeakSet[Any] = weakref.WeakSet()
# The connections that have got jobs in this request. Under ASGI, its exceptions are handled in another thread.
used: ContextVar[frozenset[Any]] = ContextVar("stint_connections", default=frozenset())


@dataclass
class Hook:
    submit: Submit
    # Whether autocommit is off, so that the application calls `commit()` itself.
    is_manual: bool
    follows_commit: bool
    is_pending: bool = True
    has_request_failed: bool = False

    def __call__(self) -> None:
        if self.is_pending:
            self.is_pending = False
            self.submit()


class EarlierSavepoints:
    """The savepoints whose rollback undoes a job. Django's own set lacks those that `atomic` has not made."""

    def __init__(self, connection: Any) -> None:
        self._count: int = connection.savepoint_state

    def __contains__(self, id: str) -> bool:
        return int(id.rpartition("_x")[2]) <= self._count


def open_transactions() -> list[Any]:
    """Returns the connections in a transaction, apart from that of a `TestCase`, which never commits."""
    default = db.connections[db.DEFAULT_DB_ALIAS]
    return [each for each in db.connections.all(initialized_only=True) if is_open(each, is_default=each is default)]


def is_open(connection: Any, *, is_default: bool) -> bool:
    if connection.in_atomic_block:
        return not all(block._from_testcase for block in connection.atomic_blocks)
    if connection.connection is None:
        return is_default and not connection.settings_dict["AUTOCOMMIT"]
    # The application has no reason to commit another database that it is not using.
    return not connection.autocommit and (is_default or not is_idle(connection.connection))


def on_commit(submit: Submit) -> None:
    """Submits a job when the default database commits, or at once if that has no transaction."""
    connection = db.connections[db.DEFAULT_DB_ALIAS]
    if connection.in_atomic_block or is_open(connection, is_default=True):
        after_commits([connection], submit)
    else:
        submit()


def after_commits(connections: list[Any], submit: Submit) -> None:
    count_commit = after_count(len(connections), submit)
    used.set(used.get().union(connections))
    for connection in connections:
        if not connection.in_atomic_block:
            # A new connection starts without hooks.
            connection.ensure_connection()
        if connection not in wrapped:
            wrapped.add(connection)
            for wrapper in (commit, run_and_clear_commit_hooks, close, close_if_unusable_or_obsolete):
                original = getattr(connection, wrapper.__name__)
                setattr(connection, wrapper.__name__, functools.partial(wrapper, connection, original))
        is_manual = not (connection.in_atomic_block and connection.commit_on_exit)
        hook = Hook(count_commit, is_manual, connection.run_commit_hooks_on_set_autocommit_on)
        connection.run_on_commit.append((EarlierSavepoints(connection), hook, False))


def pending_hooks(connection: Any) -> list[Hook]:
    return [hook for _, hook, _ in connection.run_on_commit if isinstance(hook, Hook) and hook.is_pending]


def commit(connection: Any, original: Callable[[], None]) -> None:
    hooks, is_undone = pending_hooks(connection), is_aborted(connection.connection)
    try:
        original()
    except db.Error:
        is_undone = not connection.in_atomic_block and (is_undone or is_idle(connection.connection))
        raise
    finally:
        if is_undone:
            remove(connection, hooks)
    if manual := [hook for hook in hooks if hook.is_manual and not is_undone]:
        remove(connection, manual)
        submit_all(manual)


def remove(connection: Any, hooks: list[Hook]) -> None:
    ids = set(map(id, hooks))
    connection.run_on_commit = [each for each in connection.run_on_commit if id(each[1]) not in ids]


def run_and_clear_commit_hooks(connection: Any, original: Callable[[], None]) -> None:
    connection.validate_no_atomic_block()
    hooks = pending_hooks(connection)
    try:
        original()
    except Exception as error:
        submit_all(hooks, error)


def close(connection: Any, original: Callable[[], None]) -> None:
    try:
        late, dropped = take_late_jobs(connection), abandonable_hooks(connection)
    finally:
        original()
    remove(connection, dropped)
    submit_all(late)
    report_abandoned(dropped)


def close_if_unusable_or_obsolete(connection: Any, original: Callable[[], None]) -> None:
    """Ends a request, whose jobs must not wait for the outcome of the next one on a persistent connection."""
    original()
    submit_all(take_late_jobs(connection))


def forget_commits(**_: object) -> None:
    """Keeps a request's jobs from counting as late because an earlier request has committed."""
    for connection in db.connections.all(initialized_only=True):
        connection.run_commit_hooks_on_set_autocommit_on = False


def response_for_exception(original: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
    """Marks the jobs of a failed request, because Django has handled the exception when the request ends."""
    for connection in used.get():
        for hook in [] if connection.in_atomic_block else pending_hooks(connection):
            hook.follows_commit, hook.has_request_failed = False, True
    return original(*args, **kwargs)


def take_late_jobs(connection: Any) -> list[Hook]:
    """Removes the jobs that were added after the last manual commit, unless something was written since.

    Returns them, apart from those of a failed request.
    """
    late = [hook for hook in abandonable_hooks(connection) if hook.follows_commit or hook.has_request_failed]
    if not late or may_have_written(connection):
        return []
    remove(connection, late)
    return [hook for hook in late if hook.follows_commit]


def abandonable_hooks(connection: Any) -> list[Hook]:
    """Returns the pending jobs, unless an `atomic` block or an exception decides about them."""
    return [] if connection.in_atomic_block or sys.exception() else pending_hooks(connection)


def may_have_written(connection: Any) -> bool:
    if is_idle(connection.connection):
        return False
    if connection.vendor == "postgresql":
        with suppress(db.Error), connection.cursor() as cursor:
            cursor.execute(POSTGRES_WRITER_ID)
            return cursor.fetchone()[0] is not None
    return True


def report_abandoned(hooks: list[Hook]) -> None:
    report_dropped(len(hooks), sum(hook.follows_commit for hook in hooks))


@atexit.register
def report_open_connections() -> None:
    report_abandoned([hook for connection in wrapped for hook in abandonable_hooks(connection)])


request_started.connect(forget_commits)
exception.response_for_exception = functools.partial(response_for_exception, exception.response_for_exception)
