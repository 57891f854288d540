"""Sets Django up in a job's process, and manages its database connections as Django does for requests.

`python -m stint` calls these functions itself. `stint.django.tasks` has the backend for Django's Tasks API.
"""

import json
import os
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager

import django
from asgiref.sync import SyncToAsync, ThreadSensitiveContext, sync_to_async
from django import db
from django.apps import apps

from .._hooks import call_logging_errors

# The variable in which a test cluster passes the names of the test's databases to its jobs.
TEST_DATABASES = "PYTHON_TEST_DATABASES"


def setup() -> None:
    """Calls `django.setup()`, unless that has been done."""
    if apps.ready:
        return
    for alias, name in json.loads(os.environ.get(TEST_DATABASES, "{}")).items():
        db.connections.settings[alias]["NAME"] = name
    # An app may import a jobs module that calls `django.setup()` itself, and Django refuses a nested call.
    original, django.setup = django.setup, lambda set_prefix=True: None
    try:
        original()
    finally:
        django.setup = original


def database_variables() -> dict[str, str]:
    """Returns the variables that make jobs use the same databases as this process, which a test runner has renamed."""
    names = {alias: str(db.connections[alias].settings_dict["NAME"] or "") for alias in db.connections}
    return {TEST_DATABASES: json.dumps({alias: name for alias, name in names.items() if name})}


def prepare_connections() -> None:
    """Closes all connections and pools, and enables health checks for later ones."""
    for settings in db.connections.settings.values():
        # Without them, a persistent or pooled connection fails one job after each restart of the database.
        settings["CONN_HEALTH_CHECKS"] = True
    # This also imports the database drivers, which forked processes then share.
    for connection in db.connections.all():
        connection.close()
        if hasattr(connection, "close_pool"):
            connection.close_pool()


@contextmanager
def fresh_connections() -> Iterator[None]:
    """Closes broken and expired connections before and after a job."""
    in_database_threads(close_old_connections)
    try:
        yield
    finally:
        call_logging_errors(in_database_threads, close_old_connections)


@asynccontextmanager
async def own_connections() -> AsyncIterator[None]:
    """Gives a job of a shared process its own thread for queries, and so its own connections, as a request has."""
    async with ThreadSensitiveContext():
        try:
            yield
        finally:
            await sync_to_async(call_logging_errors)(db.connections.close_all)


def close_old_connections() -> None:
    db.reset_queries()
    db.close_old_connections()


def in_database_threads(function: Callable[[], None]) -> None:
    """Calls a function here, and in the thread that runs the queries of async code, which has its own connections."""
    function()
    executor = SyncToAsync.single_thread_executor
    if executor._threads:
        executor.submit(function).result()
