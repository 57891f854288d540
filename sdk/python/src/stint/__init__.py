"""The client of stint, a distributed job scheduler. Start at `Client`, `AsyncClient` or `job`.

Everything is written once, as coroutines: `_calls` decides where a call goes and whether it is repeated, and
`_jobs`, `_crons` and `_watch` build on it. Only `_wire` knows that grpcio has a blocking and an asyncio form.
"""

from . import errors, v0
from ._client import AsyncClient, Client
from ._function import Function, job
from ._handle import AsyncHandle, Handle
from ._jobs import is_over
from .v0 import rpc

__all__ = ["AsyncClient", "AsyncHandle", "Client", "Function", "Handle", "errors", "is_over", "job", "rpc", "v0"]
