//! A kernel timer that enforces the lease deadline when the guardian cannot.
//!
//! A guardian and its worker can both be stopped while the job keeps running, and then only the kernel
//! watches the clock. If the run dies with its guardian (`pids`), the timer sends SIGKILL shortly after the
//! deadline. Otherwise it sends SIGCONT, so that the guardian wakes and kills the run: killing that guardian
//! would leave the run's descendants alive.

use std::os::fd::OwnedFd;
use std::time::Duration;

use nix::sys::signal::{SigEvent, SigevNotify, Signal};
use nix::sys::timer::{Expiration, Timer, TimerSetTimeFlags};
use nix::time::ClockId;

use crate::clock::Boottime;
use crate::limits::KILL_TIMER_DELAY;
use crate::wire::{self, Order};

/// The kill timer of one run. It fires unless it is renewed.
pub(crate) enum KillTimer {
    /// A timer that signals this process, with this delay after the lease deadline.
    Local(Timer, Duration),
    /// A socket to the parent outside the PID namespace, which holds the timer. The guardian dies with that
    /// parent. PID 1 cannot be killed from inside its namespace.
    InParent(OwnedFd),
}

impl KillTimer {
    /// Creates a timer that kills this process.
    pub(crate) fn killing(until: Boottime) -> Result<Self, String> {
        Self::new(Signal::SIGKILL, KILL_TIMER_DELAY, until)
    }

    /// Creates a timer that wakes this process if it is stopped.
    pub(crate) fn waking(until: Boottime) -> Result<Self, String> {
        Self::new(Signal::SIGCONT, Duration::ZERO, until)
    }

    fn new(signal: Signal, delay: Duration, until: Boottime) -> Result<Self, String> {
        let notify = SigevNotify::SigevSignal { signal, si_value: 0 };
        let failed = |error: nix::Error| {
            format!("set a timer with {signal}: {}", std::io::Error::from(error))
        };
        let mut timer =
            Timer::new(ClockId::CLOCK_BOOTTIME, SigEvent::new(notify)).map_err(failed)?;
        arm(&mut timer, until.plus(delay)).map_err(failed)?;
        Ok(Self::Local(timer, delay))
    }

    /// Moves the lease deadline to `until`.
    pub(crate) fn renew(&mut self, until: Boottime) {
        match self {
            Self::Local(timer, delay) => {
                arm(timer, until.plus(*delay)).ok();
            }
            // If the parent does not read this, it is stopped, and its timer should fire.
            Self::InParent(link) => {
                wire::send_packet(link, &Order::Renew(until).encode(), false).ok();
            }
        }
    }

    /// Returns whether the timer is in the parent, which means that the run has a PID namespace.
    pub(crate) fn is_in_parent(&self) -> bool {
        matches!(self, Self::InParent(_))
    }
}

fn arm(timer: &mut Timer, at: Boottime) -> nix::Result<()> {
    timer.set(Expiration::OneShot(at.since_start().into()), TimerSetTimeFlags::TFD_TIMER_ABSTIME)
}
