"""The search of one call for a replica that answers: whose turn it is, and for how long."""

import logging
import random
import time

from . import _limits as limits
from ._settings import Replica
from .errors import Unreachable

log = logging.getLogger("stint")

# What waiting does not mend, in the words of grpcio. If they change, the search only takes its whole time.
LASTING = ("CERTIFICATE_VERIFY_FAILED", "Hostname Verification", "WRONG_VERSION_NUMBER", "speaks TLS only")


class Search:
    def __init__(self, replicas: list[Replica], first: Replica, timeout: float) -> None:
        self.replica = first
        self._replicas, self._first, self._timeout = replicas, first, timeout
        self._began = time.monotonic()
        self._pause = limits.PAUSE_MIN
        self._failures: dict[Replica, str] = {}

    def left(self) -> float:
        return self._began + self._timeout - time.monotonic()

    def go_on(self, failure: Exception) -> float:
        """Turns to the next replica, and says how long to pause first. Raises `Unreachable` when time is up."""
        log.debug("%s: %s; asking the next replica", self.replica.address, failure)
        self.replica.is_up, self.replica.failed_at = False, time.monotonic()
        # An attempt that the end of the search cut short tells less than the one before.
        if self.left() > 0 or self.replica not in self._failures:
            self._failures[self.replica] = str(failure)
        self.replica = self._replicas[(self._replicas.index(self.replica) + 1) % len(self._replicas)]
        pause = 0.0
        if self.replica is self._first:
            # Clients that failed together do not come back together.
            pause = random.uniform(self._pause / 2, self._pause)
            self._pause = min(self._pause * 2, limits.PAUSE_MAX)
        if pause >= self.left() or all(map(self._is_hopeless, self._replicas)):
            reasons = "; ".join(f"{replica.address}: {reason}" for replica, reason in self._failures.items())
            raise Unreachable(f"no replica answered within {time.monotonic() - self._began:.1f} s: {reasons}") from None
        return pause

    def _is_hopeless(self, replica: Replica) -> bool:
        return any(words in self._failures.get(replica, "") for words in LASTING)
