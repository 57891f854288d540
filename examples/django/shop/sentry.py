"""Reports failed jobs to Sentry."""

from collections.abc import Iterator

import sentry_sdk

import stint

sentry_sdk.init()


@stint.around_job
def report_to_sentry(run: stint.Run) -> Iterator[None]:
    with sentry_sdk.isolation_scope() as scope:
        scope.clear_breadcrumbs()
        scope.set_new_propagation_context()
        scope.set_tags({"action": run.action, "job": run.job_id})
        try:
            yield
        except BaseException:
            sentry_sdk.capture_exception()
            raise


stint.after_job(lambda run: sentry_sdk.flush())
