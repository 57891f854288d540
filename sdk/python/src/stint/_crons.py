"""Client methods for crons and declarations."""

from collections.abc import AsyncGenerator, Iterable, Mapping
from contextlib import aclosing
from datetime import date, datetime
from typing import Literal, TypedDict, Unpack

from . import _limits as limits
from . import _values as values
from . import v0
from ._calls import Calls
from .v0 import rpc


class CronOptions(TypedDict, total=False):
    """The keys of a schedule in a jobs file. `except_` stands for `except`."""

    name: str
    time_zone: str
    retries: int | None
    capacity: Mapping[str, int] | None
    deadline: values.Duration | None
    stop_timeout: values.Duration | None
    missed: Literal["one", "skip", "all"] | None
    missed_window: values.Duration | None
    overlap: Literal["allow", "skip", "replace", "wait"] | None
    jitter: values.Duration | None
    only: str | Iterable[str]
    except_: str | Iterable[str]
    shift: Literal["next", "previous"] | None
    starts: date | str
    ends: date | str
    every: str
    expires: values.Duration | None
    paused: bool | None
    everywhere: bool


def cron_request(
    action: str, schedule: str, parameters: Mapping[str, str] | None, options: CronOptions
) -> v0.PutCronRequest:
    if unknown := options.keys() - CronOptions.__optional_keys__:
        raise TypeError(f"a schedule has no option {min(unknown)!r}")
    request = v0.PutCronRequest(
        action=action,
        schedule=schedule,
        parameters=values.parameters(parameters),
        encodings=values.encodings(parameters),
        name=options.get("name"),
        time_zone=options.get("time_zone"),
        retries=options.get("retries"),
        no_retries=options.get("retries") == 0,
        capacity_map=values.capacity(options.get("capacity")),
        deadline=values.duration(options.get("deadline")),
        stop_timeout=values.duration(options.get("stop_timeout")),
        missed=options.get("missed"),
        missed_window=values.duration(options.get("missed_window")),
        overlap=options.get("overlap"),
        jitter=values.duration(options.get("jitter")),
        only=values.string_list(options.get("only", ())),
        shift=options.get("shift"),
        starts=str(options.get("starts", "")),
        ends=str(options.get("ends", "")),
        every=options.get("every"),
        expires=values.duration(options.get("expires")),
        paused=options.get("paused"),
        everywhere=options.get("everywhere"),
    )
    getattr(request, "except").extend(values.string_list(options.get("except_", ())))
    return request


class Crons(Calls):
    async def put_cron(
        self, action: str, schedule: str, parameters: Mapping[str, str] | None = None, **options: Unpack[CronOptions]
    ) -> v0.Cron:
        """Creates or replaces a cron. An existing cron keeps its id, pause state and history."""
        return await self.call(rpc.Crons.PutCron, cron_request(action, schedule, parameters, options))

    async def cron(self, action: str, name: str = "") -> v0.Cron:
        """Returns the action's cron with this name, or its unnamed cron."""
        return await self.call(rpc.Crons.GetCron, v0.GetCronRequest(action=action, name=name))

    async def crons(self) -> AsyncGenerator[v0.Cron, None]:
        """Yields all crons, named and unnamed."""
        async with aclosing(self.pages(rpc.Crons.ListCrons, v0.ListCronsRequest(all=True))) as pages:
            async for page in pages:
                for cron in page.crons:
                    yield cron

    async def pause_cron(self, action: str, name: str = "") -> v0.Cron:
        """Pauses a cron, so that it creates no jobs until it is resumed."""
        return await self.call(rpc.Crons.PauseCron, v0.PauseCronRequest(action=action, name=name))

    async def resume_cron(self, action: str, name: str = "") -> v0.Cron:
        """Resumes a paused cron."""
        return await self.call(rpc.Crons.ResumeCron, v0.ResumeCronRequest(action=action, name=name))

    async def run_cron(
        self,
        action: str,
        name: str = "",
        *,
        parameters: Mapping[str, str] | None = None,
        at: date | None = None,
        trial: bool = False,
    ) -> v0.Job:
        """Runs a cron now and returns the job. Raises `OutcomeUnknown` if the response is lost.

        `at` is the scheduled time that the job sees: a `datetime`, or a `date` for that day's first tick.
        A `trial` does not count as the job of that tick.
        """
        if isinstance(at, datetime):
            values.timestamp(at)
        request = v0.RunCronRequest(
            action=action,
            name=name,
            parameters=values.parameters(parameters),
            encodings=values.encodings(parameters),
            at=at.isoformat() if at else "",
            trial=trial,
        )
        return await self.call(rpc.Crons.RunCron, request)

    async def backfill(
        self,
        action: str,
        first: date,
        last: date,
        *,
        name: str = "",
        rerun: Literal["failed", "all"] | None = None,
        max_running: int | None = None,
        dry_run: bool = False,
    ) -> v0.StartBackfillResponse:
        """Starts to run a cron's past ticks on the days from `first` to `last`. `cron().backfill` has the progress."""
        request = v0.StartBackfillRequest(
            action=action, name=name, to=last.isoformat(), rerun=rerun, max_running=max_running, dry_run=dry_run
        )
        setattr(request, "from", first.isoformat())
        return await self.call(rpc.Crons.StartBackfill, request)

    async def cancel_backfill(self, action: str, name: str = "") -> v0.Backfill:
        """Cancels a cron's backfill and its unfinished jobs."""
        return await self.call(rpc.Crons.CancelBackfill, v0.CancelBackfillRequest(action=action, name=name))

    async def delete_cron(self, action: str, name: str = "") -> None:
        """Deletes a cron but not its jobs. Raises `OutcomeUnknown` if the response is lost."""
        await self.call(rpc.Crons.DeleteCron, v0.DeleteCronRequest(action=action, name=name))


class Declarations(Calls):
    async def apply(
        self,
        text: str,
        *,
        set: str = "",
        prune: bool = False,
        dry_run: bool = False,
        plan: str = "",
        take_over: bool = False,
        keep: bool = False,
        application: str = "",
    ) -> v0.DeclareResponse:
        """Applies declarations in TOML. With the `plan` of a dry run, fails if the differences have changed since."""
        request = v0.DeclareRequest(text=text, set=set, prune=prune, dry_run=dry_run, plan=plan, take_over=take_over)
        request.keep, request.application = keep, application
        return await self.call(rpc.Declarations.Declare, request, timeout=max(self._timeout, limits.DECLARE_TIMEOUT))

    async def export(self, *, set: str = "", action: str = "") -> str:
        """Returns the cluster's declarations as TOML that `apply` accepts."""
        request = v0.GetDeclarationsRequest(set=set, action=action)
        timeout = max(self._timeout, limits.DECLARE_TIMEOUT)
        return (await self.call(rpc.Declarations.GetDeclarations, request, timeout=timeout)).text
