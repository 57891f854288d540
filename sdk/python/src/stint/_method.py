"""A call of the API with its types. `stint.rpc` has one for each."""

from dataclasses import dataclass
from typing import Generic, TypeVar

from google.protobuf.message import Message

Request = TypeVar("Request", bound=Message)
Answer = TypeVar("Answer", bound=Message)


@dataclass(frozen=True)
class Method(Generic[Request, Answer]):
    path: str
    request: type[Request]
    answer: type[Answer]
    is_read: bool

    def encode(self, request: Request) -> bytes:
        # The bytes of one message often are valid as another, so that a replica would not notice.
        if not isinstance(request, self.request):
            raise TypeError(f"{self.path} takes {self.request.__name__}, not {type(request).__name__}")
        return request.SerializeToString()


class Unary(Method[Request, Answer]):
    """It has one answer."""


class Streaming(Method[Request, Answer]):
    """It has many answers."""
