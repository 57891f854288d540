"""Typed descriptions of API methods. `stint.rpc` has one for each method."""

from dataclasses import dataclass
from typing import Generic, TypeVar

from google.protobuf.message import Message

Request = TypeVar("Request", bound=Message)
Response = TypeVar("Response", bound=Message)


@dataclass(frozen=True)
class Method(Generic[Request, Response]):
    path: str
    request: type[Request]
    answer: type[Response]
    is_read: bool
    is_idempotent: bool = False
    is_keyed: bool = False
    """Whether an idempotency key makes the method safe to repeat."""

    def encode(self, request: Request) -> bytes:
        # One message's bytes are often valid as another type, so the replica would not notice the mistake.
        if not isinstance(request, self.request):
            raise TypeError(f"{self.path} takes {self.request.__name__}, not {type(request).__name__}")
        return request.SerializeToString()


class Unary(Method[Request, Response]):
    """A method with a single response."""


class Streaming(Method[Request, Response]):
    """A method with a stream of responses."""
