"""A module whose import creates state that does not survive a fork."""

import importlib
import logging.handlers
import os
import queue
from concurrent.futures import ThreadPoolExecutor

from shop import ENVIRONMENT

import stint

# An import statement would make mypy check all of NumPy's stubs.
numpy_random = importlib.import_module("numpy.random")
GENERATOR = numpy_random.default_rng()
SOURCE = os.open(__file__, os.O_RDONLY)
POOL = ThreadPoolExecutor(1)
POOL.submit(int).result()
for records in (queue.Queue[logging.LogRecord](), queue.SimpleQueue[logging.LogRecord]()):
    logging.getLogger().addHandler(logging.handlers.QueueHandler(records))
    logging.handlers.QueueListener(records, logging.StreamHandler()).start()


class Unhashable(type):
    def __eq__(cls, other: object) -> bool:
        return cls is other


# The search for inherited state must tolerate any object.
UNUSUAL = [Unhashable("Unit", (), {})(), object.__new__(ThreadPoolExecutor)]


@stint.job(environment=ENVIRONMENT, preload=True)
def inherit() -> tuple[float, str]:
    number = POOL.submit(numpy_random.random).result(60)
    logging.error("declined")
    return number, os.read(SOURCE, 4).decode()
