"""The event stream, which resumes on another replica after a failure."""

from collections.abc import AsyncGenerator, Iterable
from contextlib import aclosing

from . import _limits as limits
from . import _values as values
from . import errors, v0
from ._calls import Calls
from ._failover import Failover
from ._failure import AttemptFailed
from ._patience import Silence
from ._settings import Replica
from .v0 import rpc


class Watch(Calls):
    async def watch(
        self, kinds: str | Iterable[str] = (), *, from_index: int | None = None, actions: str | Iterable[str] = ()
    ) -> AsyncGenerator[v0.WatchResponse, None]:
        """Yields events and bookmarks indefinitely. Each event comes once and in order, even across a failover.

        Without `from_index`, the watch starts when it is first read and begins with a bookmark. Raises `Compacted`
        if no replica still has the next event.
        """
        cursor = Cursor(values.string_list(kinds), values.string_list(actions), from_index)
        failover, silence = self._start_failover(), Silence()
        # A restarted replica retains fewer events than the others, so try all of them before raising `Compacted`.
        compacted: dict[Replica, errors.Compacted] = {}
        while True:
            failure: Exception = AttemptFailed("the replica closed the watch")
            has_received = False
            responses = self._transport.stream(failover.replica, rpc.Events.Watch.path, cursor.request(), None, silence)
            try:
                async with aclosing(responses):
                    async for response in responses:
                        has_received = True
                        if cursor.advance(event := v0.WatchResponse.FromString(response)):
                            compacted.clear()
                            yield event
            except errors.Compacted as refusal:
                failure = compacted[failover.replica] = refusal
                if len(compacted) == len(self._replicas):
                    raise
            except AttemptFailed as error:
                failure = error
            if has_received:
                failover = Failover(self._replicas, failover.replica, self._timeout)
            try:
                await self._transport.sleep(max(failover.advance(failure), limits.BACKOFF_MIN))
            except errors.Unreachable as error:
                raise next(iter(compacted.values()), error) from None


class Cursor:
    """The position of a watch. Resuming within a log entry resends the whole entry, so duplicates are filtered."""

    def __init__(self, kinds: list[str], actions: list[str], index: int | None) -> None:
        self._kinds, self._actions, self._index = kinds, actions, index
        self._seen = (-1, -1)

    def request(self) -> bytes:
        request = v0.WatchRequest(kinds=self._kinds, actions=self._actions, all=True)
        if self._index is not None:
            setattr(request, "from", self._index)
        return request.SerializeToString()

    def advance(self, event: v0.WatchResponse) -> bool:
        """Moves past a message, and returns whether it is new."""
        if not event.kind or event.next < (self._index or 0):
            return False
        if event.kind != "bookmark":
            if (event.index, event.number) <= self._seen:
                return False
            self._seen = (event.index, event.number)
        self._index = event.next
        return True
