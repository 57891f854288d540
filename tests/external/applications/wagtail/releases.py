"""Writes the releases of a project that `wagtail start` has created. Each adds a function, and an argument to all."""

import shutil
from pathlib import Path

FUNCTIONS = 100

PROJECT = """
[tool.stint]
name = "cms"
modules = ["cms.jobs", "stint.django.queues"]
"""
SETTINGS = """
import os
DEBUG = False
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "ATOMIC_REQUESTS": True}}
INSTALLED_APPS = list(dict.fromkeys([*INSTALLED_APPS, "django.contrib.postgres"]))
TASKS = {"default": {"BACKEND": "stint.django.tasks.Backend", "QUEUES": []}}
with open(os.environ["CMS_IMPORTS"], "a") as imports:
    imports.write("x")
"""
WORK = """
from django.db import connection

def record(piece: str, seconds: float = 0) -> None:
    from wagtail.models import Page
    assert Page.objects.live().exists()
    connection.cursor().execute("insert into ledger select %s from pg_sleep(%s)", [piece, seconds])
"""
JOBS = """
import stint
from .work import record

@stint.job
def hold(piece: str) -> None:
    record(piece, 1)

@stint.job
def forward(piece: str) -> None:
    added_{release}.submit(piece)
"""
CELERY = """
import os
from celery import Celery
from .work import record
app = Celery(broker=os.environ["CMS_REDIS"], backend=os.environ["CMS_REDIS"])
"""


def write_release(template: Path, number: int) -> Path:
    release = shutil.copytree(template, template.with_name(f"release-{number}"))
    suffixes = [f"suffix_{each}" for each in range(1, number + 1)]
    arguments = ", ".join(["piece: str", *(f"{name}: str = ''" for name in suffixes)])
    names = [f"function_{each}" for each in range(FUNCTIONS)] + [f"added_{each}" for each in range(1, number + 1)]
    functions = [f"def {name}({arguments}) -> None:\n    record(piece + {' + '.join(suffixes)})\n" for name in names]
    for name, text in {
        "pyproject.toml": PROJECT,
        "cms/settings/dev.py": SETTINGS,
        "cms/work.py": WORK,
        "cms/jobs.py": "@stint.job\n".join([JOBS.format(release=number), *functions]),
        "cms/rival.py": "@app.task\n".join([CELERY, *functions]),
    }.items():
        with (release / name).open("a") as file:
            file.write(text)
    return release
