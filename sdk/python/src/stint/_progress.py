"""Progress reports from inside a job."""

import os
from contextlib import suppress

from . import _current, _eager, v0
from . import _limits as limits


def progress(percent: float | None = None, message: str = "") -> None:
    """Reports the running job's progress. It is cheap to call often, and does nothing outside a job."""
    if percent is not None and not 0 <= percent <= 100:
        raise ValueError(f"percent must be from 0 to 100, got {percent}")
    whole = None if percent is None else int(percent)
    text = " ".join(message.split()).encode(errors="replace")[: limits.PROGRESS_BYTES_MAX].decode(errors="ignore")
    line = f"::stint-progress {'-' if whole is None else whole} {text}".rstrip().encode() + b"\n"
    if job := _eager.current.get():
        job._record.progress.CopyFrom(v0.Progress(percent=whole, message=text))
    elif shared := _current.job.get():
        shared.print("err", line)
    elif os.environ.get("STINT_JOB_ID") and not _eager.active:
        # The worker takes this line out of the output. The program may have redirected `sys.stderr`.
        with suppress(OSError):
            os.write(2, line)
