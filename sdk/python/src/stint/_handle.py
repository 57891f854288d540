"""Handles for the submitted jobs of a function."""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Generic, TypeVar

from . import errors
from ._client import AsyncClient, run

R = TypeVar("R")


@dataclass(frozen=True)
class AsyncHandle(Generic[R]):
    id: str
    _client: AsyncClient = field(repr=False)
    _decode: Callable[[bytes], R] = field(repr=False)

    async def result(self, timeout: float | None = None) -> R:
        """Waits for the job and its retries, and returns the function's result. Raises `JobFailed`, `StillWaiting`."""
        return self._decode(await self._client.result(self.id, timeout=timeout) or b"null")

    async def cancel(self) -> None:
        """Cancels the job or its current retry. Raises `Conflict` if all of them have finished."""
        id = self.id
        while True:
            try:
                return await self._client.cancel(id)
            except errors.Conflict:
                if not (id := (await self._client.job(id)).retried_by_id):
                    raise


class Handle(Generic[R]):
    def __init__(self, inner: AsyncHandle[R]) -> None:
        self.id, self._inner = inner.id, inner

    def __repr__(self) -> str:
        return f"Handle(id={self.id!r})"

    def result(self, timeout: float | None = None) -> R:
        """Waits for the job and its retries, and returns the function's result. Raises `JobFailed`, `StillWaiting`."""
        return run(self._inner.result(timeout))

    def cancel(self) -> None:
        """Cancels the job or its current retry. Raises `Conflict` if all of them have finished."""
        run(self._inner.cancel())
