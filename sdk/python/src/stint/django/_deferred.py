"""The ids of tasks that wait for their transaction.

`enqueue` must return an id before the cluster has generated one. That id becomes the job's unique key. It contains the
time at which the job is due, so that finding the job does not scan the whole history.
"""

import re
import uuid
from collections import OrderedDict
from contextlib import aclosing
from datetime import datetime

from .. import _eager, v0
from .. import _limits as limits
from .._client import AsyncClient
from ..v0 import rpc

# The job ids of this process's latest deferred tasks. Neither a job's token nor eager mode can list jobs.
recent: OrderedDict[str, str] = OrderedDict()


def new_id(due: datetime) -> str:
    return f"task-{max(int(due.timestamp()), 0)}-{uuid.uuid4().hex}"


def remember(result_id: str, job_id: str) -> None:
    recent[result_id] = job_id
    if len(recent) > limits.DEFERRED_IDS_MAX:
        recent.popitem(last=False)


async def find_job_id(client: AsyncClient, result_id: str) -> str | None:
    """Returns the id of a result's first job, or `None` if a deferred task has none."""
    if not (match := re.fullmatch(r"task-([0-9]{1,12})-[0-9a-f]{32}", result_id)):
        return result_id
    if (known := recent.get(result_id)) or _eager.active:
        return known
    for margin in limits.DEFERRED_SEARCH_MARGINS:
        request = v0.ListJobsRequest(unique_key=result_id, order="oldest", limit=1)
        request.since.seconds, request.until.seconds = max(int(match[1]) - margin, 0), int(match[1]) + margin
        async with aclosing(client.pages(rpc.Jobs.ListJobs, request)) as pages:
            async for page in pages:
                if page.jobs:
                    return page.jobs[0].id
    return None
