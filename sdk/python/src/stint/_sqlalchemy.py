"""Defers work until a SQLAlchemy session commits. SQLAlchemy is no dependency, and is imported only with a session."""

import importlib
from collections.abc import Awaitable, Callable
from typing import Any

KEY = "stint.pending"


class Pending:
    """The work of one session, each with the transaction or savepoint in which it was added."""

    def __init__(self, session: Any) -> None:
        self.work: list[tuple[Any, Callable[[], object]]] = []
        self._has_committed = False
        listen = importlib.import_module("sqlalchemy.event").listen
        listen(session, "after_commit", self._on_commit)
        listen(session, "after_transaction_end", self._on_end)

    def _on_commit(self, session: Any) -> None:
        self._has_committed = True

    def _on_end(self, session: Any, ended: Any) -> None:
        # A flush has a transaction of its own, which neither commits nor has work.
        if ended.parent is not None and not ended.nested:
            return
        has_committed, self._has_committed = self._has_committed, False
        own = [call for transaction, call in self.work if transaction is ended]
        self.work = [each for each in self.work if each[0] is not ended]
        if has_committed and ended.parent is not None:
            self.work += [(enclosing(ended.parent), call) for call in own]
        elif has_committed:
            for call in own:
                call()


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


def on_commit(session: Any, call: Callable[[], object]) -> None:
    session = resolved(session)
    if not hasattr(session, "get_nested_transaction"):
        raise TypeError(f"session= takes a SQLAlchemy Session or AsyncSession, not {session!r:.60}")
    if KEY not in session.info:
        session.info[KEY] = Pending(session)
    transaction = session.get_nested_transaction() or session.get_transaction() or session.begin()
    session.info[KEY].work.append((transaction, call))


def on_async_commit(session: Any, call: Callable[[], Awaitable[object]]) -> None:
    """Like `on_commit`. The session's `commit` awaits the call, so the event loop is not blocked."""
    await_only = importlib.import_module("sqlalchemy.util").await_only
    on_commit(resolved(session).sync_session, lambda: await_only(call()))
