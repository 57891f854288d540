"""Adapts to Django, gevent and OpenTelemetry if the program uses them. None of them is a dependency."""

import functools
import importlib
import importlib.util
import os
import sys
from contextlib import AbstractAsyncContextManager, AbstractContextManager, nullcontext
from types import ModuleType

from . import _limits as limits

DJANGO_SETTINGS = "DJANGO_SETTINGS_MODULE"


def import_jobs(name: str) -> ModuleType:
    """Imports a module with jobs. Django is set up first, so that the module can import models."""
    if django_variables():
        from . import django

        django.setup()
    try:
        return importlib.import_module(name)
    except Exception as error:
        if type(error).__module__ == "django.core.exceptions" and not django_variables():
            error.add_note(f"set {DJANGO_SETTINGS} when you deploy, so that stint can set Django up")
        raise


def django_variables() -> dict[str, str]:
    """Returns the variables with which a worker sets Django up as this process does."""
    settings = os.environ.get(DJANGO_SETTINGS)
    return {DJANGO_SETTINGS: settings} if settings and importlib.util.find_spec("django") else {}


def uses_django() -> bool:
    return "django.db" in sys.modules and bool(sys.modules["django.conf"].settings.configured)


def time_zone() -> str | None:
    """Returns the zone that a Django project has set."""
    settings = getattr(sys.modules.get("django.conf"), "settings", None)
    return (
        settings.TIME_ZONE
        if settings is not None and settings.configured and settings.is_overridden("TIME_ZONE")
        else None
    )


def after_import() -> None:
    """Closes the connections that an import has opened, so that forked processes do not share them."""
    if uses_django():
        from . import django

        django.prepare_connections()


def around_job() -> AbstractContextManager[None]:
    if not uses_django():
        return nullcontext()
    from . import django

    return django.fresh_connections()


def around_shared_job() -> AbstractAsyncContextManager[None]:
    if not uses_django():
        return nullcontext()
    from . import django

    return django.own_connections()


def trace_context() -> dict[str, str]:
    """Returns the W3C headers of OpenTelemetry's current span, if there is one."""
    headers: dict[str, str] = {}
    if "opentelemetry.trace" in sys.modules:
        module = importlib.import_module("opentelemetry.trace.propagation.tracecontext")
        module.TraceContextTextMapPropagator().inject(headers)
    return headers


def cooperate_with_gevent() -> bool:
    """Makes grpcio yield to other greenlets if gevent has patched this process, and returns whether it has."""
    monkey = sys.modules.get("gevent.monkey")
    if monkey is None or not monkey.is_module_patched("threading"):
        return False
    init_gevent()
    return True


@functools.cache
def init_gevent() -> None:
    importlib.import_module("grpc.experimental.gevent").init_gevent()
    pool = sys.modules["gevent"].get_hub().threadpool
    pool.maxsize = max(pool.maxsize, limits.GEVENT_THREADS_MAX)
