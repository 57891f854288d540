//! The TOML schema of an action. Unknown keys are rejected.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use stint_core::{OnWorkerLoss, Prefer, Selector};
use toml::Spanned;

use super::Choice;
use crate::container::Container;
use crate::text::{Length, Size, Time, Umask};

/// An `[actions.NAME]` table before validation. `docs/reference/jobs-file.md` lists the keys.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Raw {
    pub(super) description: Option<String>,
    #[serde(default, deserialize_with = "words")]
    pub command: Option<Spanned<Vec<String>>>,
    pub shell: Option<Spanned<String>>,
    pub interpreter: Option<Spanned<String>>,
    pub working_dir: Option<Spanned<PathBuf>>,
    #[serde(default)]
    pub(super) environment: BTreeMap<Spanned<String>, Spanned<String>>,
    pub user: Option<Spanned<String>>,
    pub group: Option<Spanned<String>>,
    pub(super) umask: Option<Spanned<Umask>>,
    pub(super) nice: Option<Spanned<i32>>,
    pub(super) memory: Option<Spanned<Size>>,
    pub(super) pids: Option<Spanned<u64>>,
    pub(super) cpu_time: Option<Spanned<Length>>,
    pub(super) open_files: Option<Spanned<u64>>,
    pub(super) private_pids: Option<bool>,
    pub(super) deadline: Option<Spanned<Time>>,
    pub(super) stop_timeout: Option<Spanned<Time>>,
    pub(super) retries: Option<Spanned<u32>>,
    pub(super) capacity: Option<BTreeMap<Spanned<String>, Spanned<u64>>>,
    #[serde(default)]
    pub(super) on_worker_loss: OnLoss,
    pub(super) disconnect_timeout: Option<Spanned<Length>>,
    pub(super) backoff: Option<Spanned<Backoff>>,
    #[serde(default)]
    pub(super) children: bool,
    #[serde(default)]
    pub(super) parameters: BTreeMap<Spanned<String>, Spanned<Parameter>>,
    #[serde(default)]
    pub(super) only_declared: bool,
    pub(super) line_bytes_max: Option<Spanned<u64>>,
    pub(super) lines_max: Option<Spanned<u64>>,
    pub(super) output_bytes_max: Option<Spanned<u64>>,
    #[serde(default)]
    pub(super) merge_stderr: bool,
    pub(super) wait_for_background: Option<bool>,
    #[serde(rename = "where")]
    pub(super) selector: Option<Choice<Selector>>,
    pub(super) prefer: Option<Choice<Prefer>>,
    pub(super) reuse: Option<Spanned<u32>>,
    pub container: Option<Spanned<Container>>,
}

/// Deserializes `command` as a list. If it is a string, the error points to `shell`.
fn words<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Spanned<Vec<String>>>, D::Error> {
    struct Words(Vec<String>);

    impl<'de> Deserialize<'de> for Words {
        fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
            from.deserialize_any(Shape)
        }
    }

    struct Shape;

    impl<'de> Visitor<'de> for Shape {
        type Value = Words;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a list like [\"/bin/backup\", \"--all\"]; for a shell command line, use the key `shell`")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<Words, A::Error> {
            Vec::deserialize(SeqAccessDeserializer::new(list)).map(Words)
        }
    }

    let words = Spanned::<Words>::deserialize(from)?;
    Ok(Some(Spanned::new(words.span(), words.into_inner().0)))
}

/// The declaration of one parameter, before validation.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Parameter {
    pub(super) description: Option<String>,
    pub(super) required: Option<bool>,
    pub(super) default: Option<String>,
    pub(super) bytes_max: Option<u64>,
    pub(super) minimum: Option<i64>,
    pub(super) maximum: Option<i64>,
    #[serde(default)]
    pub(super) values: Vec<String>,
    pub(super) pattern: Option<String>,
}

/// The `backoff` key: either a fixed duration or a table that describes growth.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Backoff {
    pub(super) first: Duration,
    pub(super) factor_percent: Option<u32>,
    pub(super) max: Option<Duration>,
    pub(super) jitter_percent: Option<u32>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct BackoffTable {
    first: Length,
    factor_percent: Option<u32>,
    max: Option<Length>,
    jitter_percent: Option<u32>,
}

impl<'de> Deserialize<'de> for Backoff {
    /// Implemented by hand, because serde's error for an untagged enum does not say what is wrong.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Either;
        impl<'de> Visitor<'de> for Either {
            type Value = Backoff;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a duration like \"10s\", or a table with the key \"first\"")
            }

            fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<Backoff, E> {
                let Length(first) = Length::try_from(text.to_owned()).map_err(E::custom)?;
                Ok(Backoff { first, factor_percent: None, max: None, jitter_percent: None })
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Backoff, A::Error> {
                let table = BackoffTable::deserialize(MapAccessDeserializer::new(map))?;
                Ok(Backoff {
                    first: table.first.0,
                    factor_percent: table.factor_percent,
                    max: table.max.map(|max| max.0),
                    jitter_percent: table.jitter_percent,
                })
            }
        }
        deserializer.deserialize_any(Either)
    }
}

/// The value of `on_worker_loss`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum OnLoss {
    #[default]
    Reclaim,
    Abandon,
}

impl From<OnLoss> for OnWorkerLoss {
    fn from(loss: OnLoss) -> Self {
        match loss {
            OnLoss::Reclaim => Self::Reclaim,
            OnLoss::Abandon => Self::Abandon,
        }
    }
}
