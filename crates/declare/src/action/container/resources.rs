//! The values of a container's `cpus` and `gpus`.

use std::fmt;
use std::num::NonZeroUsize;

use serde::Deserialize;

use crate::limits::GPUS_MAX;
use crate::schema::value;
use crate::toml_text::{line, list};

/// An amount of CPU time per second, such as 1.5 cores.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(try_from = "RawCpus")]
pub struct Cpus {
    thousandths: u32,
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a number of CPUs, such as 2 or 0.5")]
enum RawCpus {
    Number(f64),
    /// The form that Compose files use.
    Text(String),
}

/// The GPUs that a container asks for, among those that its worker lists.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "RawGpus")]
pub enum Gpus {
    All,
    First(NonZeroUsize),
    Named(Vec<String>),
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected \"all\", a positive number, or a list like [\"0\"]")]
enum RawGpus {
    Count(NonZeroUsize),
    Word(String),
    Names(Vec<String>),
}

value!(Cpus => Cpus, |cpus| cpus, |cpus| cpus.to_string());
value!(Gpus => Gpus, |gpus| gpus, |gpus| match gpus {
    Gpus::All => line("all"),
    Gpus::First(count) => count.to_string(),
    Gpus::Named(names) => list(names),
});

impl Cpus {
    /// Returns the CPU time that may be used in each `period`, in the same unit.
    pub fn quota(self, period: u64) -> u64 {
        period.saturating_mul(self.thousandths.into()) / 1_000
    }
}

impl TryFrom<RawCpus> for Cpus {
    type Error = String;

    fn try_from(raw: RawCpus) -> Result<Self, String> {
        let text = match raw {
            RawCpus::Number(number) => number.to_string(),
            RawCpus::Text(text) => text,
        };
        let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
        match format!("{whole}{fraction:0<3}").parse() {
            // The kernel's smallest quota is a hundredth of the usual period.
            Ok(thousandths @ 10..) if fraction.len() <= 3 => Ok(Self { thousandths }),
            Ok(_) | Err(_) => Err(format!(
                "{text:?} is not a number of CPUs: write it like 2 or 0.5, from 0.01 and with up to three decimals"
            )),
        }
    }
}

impl fmt::Display for Cpus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = format!("{}.{:03}", self.thousandths / 1_000, self.thousandths % 1_000);
        f.write_str(text.trim_end_matches('0').trim_end_matches('.'))
    }
}

impl TryFrom<RawGpus> for Gpus {
    type Error = String;

    fn try_from(raw: RawGpus) -> Result<Self, String> {
        match raw {
            RawGpus::Count(count) if count.get() <= GPUS_MAX => Ok(Self::First(count)),
            RawGpus::Word(word) if word == "all" => Ok(Self::All),
            RawGpus::Names(names) if (1..=GPUS_MAX).contains(&names.len()) => {
                Ok(Self::Named(names))
            }
            RawGpus::Count(_) | RawGpus::Word(_) | RawGpus::Names(_) => Err(format!(
                "gpus must be \"all\", a number from 1 to {GPUS_MAX}, or as many names in a list like [\"0\"]"
            )),
        }
    }
}
