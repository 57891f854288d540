"""What happens in the cluster, from whichever replica answers."""

from collections.abc import AsyncGenerator, Iterable
from contextlib import aclosing

from . import _limits as limits
from . import _values as values
from . import errors, v0
from ._calls import Calls
from ._failure import NoAnswer
from ._search import Search
from ._settings import Replica
from .v0 import rpc


class Watch(Calls):
    async def watch(
        self, kinds: str | Iterable[str] = (), *, from_index: int | None = None
    ) -> AsyncGenerator[v0.WatchResponse, None]:
        """Events and bookmarks without end. Each event comes once and in order, whichever replica fails.

        Without `from_index` it begins when it is first read, with a bookmark. Raises `Compacted` if no replica
        has what comes next.
        """
        place = Place(values.words(kinds), from_index)
        timeout = self._timeout + limits.BOOKMARK_INTERVAL
        search = self._search(timeout)
        # A replica that has restarted has less than the others: all are asked before it is believed.
        compacted: dict[Replica, errors.Compacted] = {}
        while True:
            failure: Exception = NoAnswer("the replica has ended the watch")
            has_spoken = False
            try:
                async with aclosing(self._wire.listen(search.replica, rpc.Events.Watch.path, place.rest())) as answers:
                    async for answer in answers:
                        has_spoken = True
                        if place.advance(event := v0.WatchResponse.FromString(answer)):
                            compacted.clear()
                            yield event
            except errors.Compacted as refusal:
                failure = compacted[search.replica] = refusal
                if len(compacted) == len(self._replicas):
                    raise
            except NoAnswer as error:
                failure = error
            if has_spoken:
                search = Search(self._replicas, search.replica, timeout)
            try:
                await self._wire.sleep(max(search.go_on(failure), limits.PAUSE_MIN))
            except errors.Unreachable as error:
                raise next(iter(compacted.values()), error) from None


class Place:
    """How far a watch has come. One that goes on within an entry is sent that entry from its beginning."""

    def __init__(self, kinds: list[str], index: int | None) -> None:
        self._kinds, self._index = kinds, index
        self._seen = (-1, -1)

    def rest(self) -> bytes:
        request = v0.WatchRequest(kinds=self._kinds, all=True)
        if self._index is not None:
            setattr(request, "from", self._index)
        return request.SerializeToString()

    def advance(self, event: v0.WatchResponse) -> bool:
        """Moves past a message, and says whether it is new."""
        if event.next < (self._index or 0):
            return False
        if event.kind != "bookmark":
            if (event.index, event.number) <= self._seen:
                return False
            self._seen = (event.index, event.number)
        self._index = event.next
        return True
