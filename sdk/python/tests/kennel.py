"""Functions that depend on the state of their process, or on how their arguments are encoded."""

import contextvars
import logging
import os
import resource
import tempfile
import time
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

import pydantic
from shop import ENVIRONMENT

import stint

OWNER = contextvars.ContextVar("owner", default="unset")
OWNER.set("nobody")


class Animal(pydantic.BaseModel):
    name: str


class Dog(Animal):
    breed: str


@stint.job(environment=ENVIRONMENT, reuse=10)
def admit(animals: dict[str, list[Animal]], guest: Dog | Animal | None = None, postcode: str | None = None) -> str:
    return f"{guest!r} {postcode!r}"


@stint.job(environment=ENVIRONMENT, reuse=10, concurrency_key="{param:owner}/{param:room}")
def hold(gate: Path, owner: str = "kim", room: str | None = "yard") -> str:
    """Runs until the file exists."""
    stint.progress(12.9, f"waiting\nfor {gate.name}")
    while not gate.exists():
        time.sleep(0.02)
    return gate.name


@stint.job(environment=ENVIRONMENT, reuse=10)
async def wander(owner: str) -> tuple[str, str, int]:
    """Returns the state in which it started, and leaves another one behind."""
    found = (os.getcwd(), OWNER.get(), os.getpid())
    OWNER.set(owner)
    with tempfile.TemporaryDirectory() as scratch:
        os.chdir(scratch)
    logging.getLogger("kennel").info("walked with %s", owner)
    logging.getLogger("kennel").debug("hidden")
    return found


@stint.job(environment=ENVIRONMENT, reuse=10)
def pad(length: int, own_text: str = "", is_disk_full: bool = False) -> str:
    """Returns the path of the result file, padded to a length."""
    path = os.environ["STINT_RESULT"]
    resource.setrlimit(resource.RLIMIT_FSIZE, (0 if is_disk_full else resource.RLIM_INFINITY, resource.RLIM_INFINITY))
    if own_text:
        Path(path).write_text(own_text)
    return path.ljust(length)


@stint.job(environment=ENVIRONMENT, reuse=1000, max_running=1, prefer="same")
def square(x: int) -> int:
    return x * x


@stint.job(environment=ENVIRONMENT)
def pooled() -> list[int]:
    logging.basicConfig(level=logging.DEBUG, format="own: %(message)s")
    logging.debug("pooling")
    with ProcessPoolExecutor(2) as pool:
        return list(pool.map(square, [1, 2, 3]))
