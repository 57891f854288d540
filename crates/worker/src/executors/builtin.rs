//! Built-in actions, which run inside the worker without a process.

use std::time::Duration;

use stint_core::{Exit, ExitCause, Job};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::handover::format;
use crate::host::proc::RunId;
use crate::host::wait::sleep_until;
use crate::limits::{SLEEP_DEFAULT, STOP_TIMEOUT_DEFAULT};
use crate::run;
use crate::run::orders::{self, Orders};
use crate::run::parking::Parking;
use crate::run::stop::Stop;

/// Returns the exit of an action that finishes immediately and so needs no task.
pub(crate) fn instant(action: &str) -> Option<Exit> {
    let code = match action {
        "noop" => 0,
        "false" => 1,
        _ => return None,
    };
    Some(Exit { cause: ExitCause::Own, code, signal: None })
}

/// Sleeps for the duration in the job's `seconds` parameter.
pub(crate) async fn sleep(
    job: &Job,
    run_id: RunId,
    parking: &Parking,
    mut orders: watch::Receiver<Orders>,
) -> Option<Exit> {
    let now = Instant::now();
    let end = match length(job) {
        Ok(length) => now.checked_add(length),
        Err(reason) => return Some(run::could_not_start(reason)),
    };
    let stop = Stop::new(now, run::deadline(job), STOP_TIMEOUT_DEFAULT);
    sleep_until_end(run_id, end, stop, parking, &mut orders).await
}

/// Sleeps until `end`, or forever without one. Returns `None` if the lease is lost or the run is handed over.
pub(crate) async fn sleep_until_end(
    run_id: RunId,
    end: Option<Instant>,
    mut stop: Stop,
    parking: &Parking,
    orders: &mut watch::Receiver<Orders>,
) -> Option<Exit> {
    loop {
        let permit = tokio::select! {
            biased;
            slept = orders::until_stopped(sleep_until(end), &mut stop, orders) => {
                return slept.ok().map(|_| Exit { cause: stop.cause(), code: 0, signal: None });
            }
            permit = parking.requested() => permit,
        };
        let work = format::Work::Sleep { end: end.map(Into::into) };
        if permit.park(run_id, &stop, |_| Ok(work)).await {
            return None;
        }
    }
}

fn length(job: &Job) -> Result<Duration, String> {
    let parameters = job.spec.parameters.as_ref();
    let Some(text) = parameters.and_then(|parameters| parameters.get("seconds")) else {
        return Ok(SLEEP_DEFAULT);
    };
    let seconds = text.parse().ok().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    seconds.ok_or_else(|| {
        let shown: String = text.chars().take(64).collect();
        format!("the parameter \"seconds\" is {shown:?}: write a number of seconds like 60 or 1.5")
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::job;

    async fn slept(seconds: &str, orders: Orders) -> Option<Exit> {
        let (_sender, receiver) = watch::channel(orders);
        let job = job("sleep", &[("seconds", seconds)]);
        let run_id = RunId { lease: job.lease()?, job: job.id };
        sleep(&job, run_id, &Parking::default(), receiver).await
    }

    fn own(code: i32) -> Exit {
        Exit { cause: ExitCause::Own, code, signal: None }
    }

    #[tokio::test]
    async fn sleep_lasts_the_requested_time() {
        let start = Instant::now();
        assert_eq!(slept("0.05", Orders::default()).await, Some(own(0)));
        assert!(start.elapsed() >= Duration::from_millis(50));
        assert_eq!(slept("0", Orders::default()).await, Some(own(0)));
        assert_eq!(length(&job("sleep", &[])), Ok(SLEEP_DEFAULT));
    }

    #[tokio::test]
    async fn an_invalid_duration_fails_the_job() {
        for text in ["", "-1", "nan", "inf", "1e300", "ten", "5s"] {
            let exit = slept(text, Orders::default()).await.unwrap();
            let ExitCause::CouldNotStart(reason) = exit.cause else { panic!("{text}: {exit:?}") };
            assert!(reason.contains(&format!("{text:?}")), "{reason}");
        }
    }

    #[tokio::test]
    async fn sleep_stops_on_cancel_shutdown_or_lease_loss() {
        let canceled = Orders { is_canceled: true, ..Orders::default() };
        assert_eq!(slept("60", canceled).await.unwrap().cause, ExitCause::Canceled);
        let shutdown = Orders { end_by: Some(Instant::now()), ..Orders::default() };
        assert_eq!(slept("60", shutdown).await.unwrap().cause, ExitCause::Shutdown);
        assert_eq!(slept("60", Orders { is_lost: true, ..Orders::default() }).await, None);
        assert_eq!(instant("noop"), Some(own(0)));
        assert_eq!(instant("false"), Some(own(1)));
        assert_eq!(instant("sleep"), None);
    }
}
