"""Starts the servers once for all tests, which run in a copy of examples/django."""

import os
from collections.abc import Iterator
from contextlib import closing

import django
import pytest
from cluster import IDS, Cluster, running_cluster
from postgres import Postgres
from services import Gunicorn, Receiver, deploy, python

for name in [name for name in os.environ if name.startswith(("PG", "SENTRY_", "OTEL_"))]:
    del os.environ[name]
os.environ.update(DJANGO_SETTINGS_MODULE="shop.settings", PGUSER="shop", PGDATABASE="postgres")
with open("shop/settings.py", "a") as settings:
    # With one process for each action, a test knows that its job gets the previous job's connection.
    settings.write(f"JOB_KEYS.update(where='name == {IDS[0]}', max_running=1)\n")
    settings.write("TASKS['default']['OPTIONS'] = JOB_KEYS | {'queues': {'reports': {'retries': 1}}}\n")
django.setup()


@pytest.fixture(scope="session")
def postgres() -> Iterator[Postgres]:
    with closing(Postgres()) as server:
        os.environ["PGHOST"] = server.directory
        python("django", "migrate")
        yield server


@pytest.fixture(scope="session")
def receiver() -> Iterator[Receiver]:
    with Receiver() as server:
        address = f"127.0.0.1:{server.server_port}"
        os.environ.update(SENTRY_DSN=f"http://key@{address}/1", OTEL_EXPORTER_OTLP_ENDPOINT=f"http://{address}")
        os.environ["OTEL_BSP_SCHEDULE_DELAY"] = "500"
        yield server
        server.shutdown()


@pytest.fixture(scope="session")
def cluster(postgres: Postgres, receiver: Receiver, pytestconfig: pytest.Config) -> Iterator[Cluster]:
    with running_cluster(pytestconfig.getoption("--stint-program")) as running:
        deploy()
        yield running


@pytest.fixture(scope="session")
def web(cluster: Cluster) -> Iterator[Gunicorn]:
    with closing(Gunicorn()) as server:
        yield server
