"""How long calls and streams wait for a replica that may have gone silent."""

import math
import threading
import time

from . import _limits as limits


class Hedging:
    """The usual duration of a client's calls, and its budget for sending a copy to a second replica."""

    def __init__(self) -> None:
        self._lock = threading.RLock()
        self._usual = 0.0
        self._spent = 0
        self._answered_at = -math.inf
        self.was_quick = False
        """Whether the last call was answered long before a copy would have been due."""

    def delay(self, request: bytes) -> float:
        usual = limits.HEDGE_FACTOR * self._usual
        return max(limits.HEDGE_DELAY_MIN, usual) + len(request) * limits.HEDGE_DELAY_PER_BYTE

    def spend(self) -> bool:
        with self._lock:
            fits = self._spent < limits.HEDGE_BURST * limits.HEDGE_COST
            self._spent += limits.HEDGE_COST * fits
        return fits

    def record(self, seconds: float, *, is_typical: bool, is_copy: bool) -> None:
        """Records an answer, with its duration. A copy that has answered first costs nothing."""
        with self._lock:
            self.was_quick = seconds < limits.HEDGE_DELAY_MIN / limits.HEDGE_FACTOR
            if is_typical:
                self._usual += (seconds - self._usual) / 8
            self._spent = max(0, self._spent - (limits.HEDGE_COST if is_copy else 1))
            self._answered_at = time.monotonic()

    def expects_quick_answer(self) -> bool:
        """Returns whether a call should be repeated elsewhere when it is overdue, instead of racing with a copy."""
        return self.was_quick and self.is_busy() and not self._spent

    def is_busy(self) -> bool:
        return time.monotonic() - self._answered_at < limits.HEDGE_DELAY_MIN


class Silence:
    """The idle timeout of one stream. It grows while attempts bring no message, to suit a slow cluster."""

    def __init__(self) -> None:
        self.attempts = 0

    def timeout(self) -> float:
        return limits.STREAM_IDLE_TIMEOUT * (1 << min(max(self.attempts - 1, 0), 4))
