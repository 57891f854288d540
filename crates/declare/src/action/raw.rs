//! The TOML tables of an action. `docs/reference/jobs-file.md` describes the keys.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use stint_core::{Declaration, OnWorkerLoss, Placement, Prefer, Selector};
use toml::Spanned;

use super::trigger::TriggerTable;
use super::{Action, BackoffValue, SHELL};
use crate::schema::{Amounts, StringList, Strings, Table, Text, table, value, variants};
use crate::text::{Delay, Length, Size, Time, Umask};
use crate::toml_text::{Keys, line, list, text};
use crate::{CommandLine, Container};

table! {
    /// An `[actions.NAME]` table, without its rules and schedules.
    pub struct Raw for action: Action, default Action::new(CommandLine::image_default());
    // This key stays first, because replicas remove that line from the definitions that they send to workers.
    pub(super) tags: Option<Spanned<BTreeSet<String>>> => tags,
    // This key stays second, where `application_in` finds it.
    pub(super) application: Option<Spanned<String>> => application.name,
    pub(super) code_revision: Option<Spanned<String>> => application.code_revision,
    pub(super) code_needs: Option<Spanned<BTreeSet<String>>> => application.code_needs,
    pub(super) code_version: Option<Spanned<u32>> => application.values.version,
    pub(super) code_reads_from: Option<Spanned<u32>> => application.values.reads_from,
    pub(super) large_values: Option<Spanned<bool>> => application.values.is_large,
    pub(super) describe: Option<Spanned<bool>> => application.describes,
    pub(super) submits_application: Option<Spanned<bool>> => application.submits_own,
    description: Option<Text> => description,
    #[serde(default, deserialize_with = "words")]
    pub command: Option<Spanned<Vec<String>>> = write_command(&action.command),
    pub shell: Option<Spanned<String>> = action.command.as_script().map(|(_, script)| text(script)),
    pub interpreter: Option<Spanned<String>> =
        action.command.as_script().map(|(path, _)| path).filter(|path| *path != SHELL).map(line),
    pub container: Option<Spanned<Container>> => container,
    r#where: Option<Choice<Selector>> =
        action.placement.as_ref().and_then(|it| Some(line(it.selector.as_ref()?.text()))),
    prefer: Option<Choice<Prefer>> = action.placement.as_ref().and_then(|it| Some(line(it.prefer?.name()))),
    pub(super) reuse: Option<Spanned<u32>> => reuse,
    pub(super) preload: Option<Spanned<bool>> => preloads,
    pub(super) concurrency: Option<Spanned<u32>> => traits.concurrency,
    pub working_dir: Option<Spanned<PathBuf>> => working_dir,
    #[serde(default)]
    pub(super) environment: Strings => environment,
    pub(super) environment_file: Option<Spanned<Files>> => environment_files,
    pub user: Option<Spanned<String>> => confinement.user,
    pub group: Option<Spanned<String>> => confinement.group,
    pub(super) umask: Option<Umask> => confinement.umask,
    pub(super) nice: Option<Spanned<i32>> => confinement.nice,
    pub(super) memory: Option<Spanned<Size>> => confinement.memory_bytes,
    pub(super) pids: Option<Spanned<u64>> => confinement.pids,
    pub(super) cpu_time: Option<Spanned<Length>> => confinement.cpu_time,
    pub(super) open_files: Option<Spanned<u64>> => confinement.open_files,
    pub(super) private_pids: Option<bool> => confinement.private_pids,
    deadline: Option<Time> => defaults.deadline,
    stop_timeout: Option<Time> => defaults.stop_timeout,
    pub(super) retries: Option<Spanned<u32>> => defaults.retries,
    pub(super) capacity: Option<Amounts> => defaults.capacity_map,
    on_worker_loss: Option<OnLoss> => traits.on_worker_loss,
    pub(super) disconnect_timeout: Option<Spanned<Delay>> => traits.disconnect_timeout,
    pub(super) backoff: Option<Spanned<BackoffValue>> => traits.backoff,
    pub(super) no_retry_exit_codes: Option<Spanned<BTreeSet<i32>>> => no_retry_exit_codes,
    children: Option<bool> => traits.has_children,
    pub(super) submits: Option<Spanned<BTreeSet<String>>> => submits,
    #[serde(default)]
    pub(super) parameters: BTreeMap<Spanned<String>, Parameter> =
        write_parameters(&action.declarations.parameters),
    only_declared: Option<bool> => declarations.is_closed,
    line_bytes_max: Option<usize> => output.line_bytes_max,
    lines_max: Option<u64> => output.lines_max,
    output_bytes_max: Option<u64> => output.bytes_max,
    merge_stderr: Option<bool> => merges_stderr,
    pub(super) wait_for_background: Option<bool> => waits_for_background,
    pub(super) leave_background: Option<Spanned<bool>> => leaves_background,
    pub(super) trigger: Option<Spanned<TriggerTable>> => trigger,
}

table! {
    /// The declaration of one parameter.
    pub(super) struct Parameter for declared: Declaration, default Declaration::default();
    description: Option<String> => description,
    pub(super) required: Option<bool> => is_required,
    default: Option<String> => default,
    bytes_max: Option<u64> => bytes_max,
    minimum: Option<i64> => minimum,
    maximum: Option<i64> => maximum,
    values: Option<Vec<String>> => values,
    pattern: Option<String> => pattern,
}

/// The value of `environment_file`.
#[derive(Debug)]
pub(super) struct Files(pub(super) Vec<String>);

impl<'de> Deserialize<'de> for Files {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        StringList { expected: "a path or a list of paths", allows_single: true }
            .read(from)
            .map(Self)
    }
}

value!(Files => Vec<String>, |files| files.0, |files| list(files));
variants!(OnLoss => OnWorkerLoss { Reclaim, Abandon });

/// The keys of `[defaults]` that become part of the definition of each command in the file.
#[derive(Debug, Default)]
pub(crate) struct Defaults {
    pub(crate) r#where: Option<Choice<Selector>>,
    pub(crate) prefer: Option<Choice<Prefer>>,
    pub(crate) deadline: Option<Time>,
    pub(crate) retries: Option<Spanned<u32>>,
}

impl Raw {
    /// Applies a file's defaults to the keys that the action does not set.
    pub(crate) fn inherit(&mut self, defaults: &Defaults) {
        self.r#where = self.r#where.take().or_else(|| defaults.r#where.clone());
        self.prefer = self.prefer.take().or_else(|| defaults.prefer.clone());
        self.deadline = self.deadline.take().or_else(|| defaults.deadline.clone());
        self.retries = self.retries.take().or_else(|| defaults.retries.clone());
    }

    pub(super) fn take_placement(&mut self) -> Option<Arc<Placement>> {
        let selector = self.r#where.take().and_then(|choice| choice.0);
        Placement::of(selector, self.prefer.take().and_then(|choice| choice.0))
    }
}

/// The value of `where` or `prefer`. An empty string becomes `None`, which turns the default off.
#[derive(Debug, Clone)]
pub(crate) struct Choice<T>(pub(crate) Option<T>);

impl<'de, T: FromStr<Err: Display>> Deserialize<'de> for Choice<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let text = Some(String::deserialize(from)?).filter(|text| !text.is_empty());
        text.as_deref().map(str::parse).transpose().map(Self).map_err(D::Error::custom)
    }
}

/// Deserializes `command` as a list. If it is a string, the error points to `shell`.
fn words<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Spanned<Vec<String>>>, D::Error> {
    struct Words(Vec<String>);

    impl<'de> Deserialize<'de> for Words {
        fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
            let expected = "a list like [\"/bin/backup\", \"--all\"]; for a shell command line, use the key `shell`";
            StringList { expected, allows_single: false }.read(from).map(Self)
        }
    }

    let words = Spanned::<Words>::deserialize(from)?;
    Ok(Some(Spanned::new(words.span(), words.into_inner().0)))
}

fn write_command(command: &CommandLine) -> Option<String> {
    (command.as_script().is_none() && !command.is_image_default()).then(|| list(command.elements()))
}

fn write_parameters(all: &BTreeMap<String, Declaration>) -> Keys {
    all.iter().map(|(name, one)| (name.as_str(), Parameter::write(one).into_inline())).collect()
}
