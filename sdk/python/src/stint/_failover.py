"""The failover state of one call: which replica to try next, and how much time is left."""

import logging
import random
import time

from . import _limits as limits
from ._settings import Replica
from .errors import Unreachable

log = logging.getLogger("stint")

# Parts of grpcio's messages for permanent errors. If they change, the call merely runs until its timeout.
# A TLS port answers plain text with the HTTP/2 error 12, INADEQUATE_SECURITY.
PERMANENT_ERRORS = (
    "CERTIFICATE_VERIFY_FAILED",
    "Hostname Verification",
    "is not in peer certificate",
    "WRONG_VERSION_NUMBER",
    "Error code: 12;",
)


class Failover:
    def __init__(self, replicas: list[Replica], first: Replica, timeout: float) -> None:
        self.replica = first
        self.may_other_have_applied = False
        """Whether an attempt may have taken effect besides the one whose outcome the caller got."""
        self._replicas, self._first, self._timeout = replicas, first, timeout
        self._started = time.monotonic()
        self._pause = limits.BACKOFF_MIN
        self._failures: dict[Replica, str] = {}

    def remaining(self) -> float:
        return self._started + self._timeout - time.monotonic()

    def has_untried_replica(self) -> bool:
        return len(self._failures) + 1 < len(self._replicas)

    def others(self) -> list[Replica]:
        """Returns the replicas for a copy of the call. A single address may be a proxy, which chooses another one."""
        index = self._replicas.index(self.replica)
        return self._replicas[index + 1 :] + self._replicas[:index] or self._replicas

    def switch_to(self, replica: Replica) -> None:
        self.replica.is_up, self.replica.failed_at = False, time.monotonic()
        self.replica = replica

    def advance(self, failure: Exception) -> float:
        """Moves to the next replica and returns how long to pause first. Raises `Unreachable` when time is up."""
        log.debug("%s: %s; trying the next replica", self.replica.address, failure)
        self.replica.is_up, self.replica.failed_at = False, time.monotonic()
        # An attempt that the overall timeout cut short is less informative than the previous error.
        if self.remaining() > 0 or self.replica not in self._failures:
            self._failures[self.replica] = str(failure)
        self.replica = self._replicas[(self._replicas.index(self.replica) + 1) % len(self._replicas)]
        pause = 0.0
        if self.replica is self._first:
            # Jitter keeps clients that failed together from retrying together.
            pause = random.uniform(self._pause / 2, self._pause)
            self._pause = min(self._pause * 2, limits.BACKOFF_MAX)
        if pause >= self.remaining() or all(map(self._has_failed_permanently, self._replicas)):
            reasons = "; ".join(f"{replica.address}: {reason}" for replica, reason in self._failures.items())
            raise Unreachable(
                f"no replica answered within {time.monotonic() - self._started:.1f} s: {reasons}"
            ) from None
        return pause

    def _has_failed_permanently(self, replica: Replica) -> bool:
        return any(fragment in self._failures.get(replica, "") for fragment in PERMANENT_ERRORS)
