//! `stint apply` and `stint export`.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{anyhow, bail};
use stint_client::{Code, DetailedError, Error, v0};
use stint_console::args::Output;
use stint_console::args::declarations::{Apply, Export};
use stint_console::exit::Exit;
use stint_declare::{Calendar, File, Problem, SourceFile};

use super::{Caller, confirm, is_interactive};
use crate::limits::LOCAL_VALIDATION_BYTES_MAX;
use crate::print::{self, counted};

mod calendars;
pub(crate) mod revision;
pub(crate) mod schema;

pub(crate) async fn export(caller: &Caller, args: Export) -> anyhow::Result<Exit> {
    let text = caller.client.declarations(&args.set.unwrap_or_default()).await?;
    match caller.printer.0 {
        Output::Table => print::text(&text)?,
        Output::Json => print::json(&v0::GetDeclarationsResponse { text, version: String::new() })?,
    }
    Ok(Exit::Done)
}

/// Checks a file without a cluster. Names that it does not declare may exist in the cluster, and so are not checked.
pub(crate) fn check(path: &Path) -> anyhow::Result<Exit> {
    let file = SourceFile::load(path).and_then(|sources| stint_declare::read(&sources));
    let file = file.map_err(|problems| report_problems(&problems))?;
    let warnings = file.warnings().chain(file.sets.iter().flat_map(File::warnings)).collect();
    warn(&v0::DeclareResponse { warnings, ..Default::default() });
    print::note("the file is valid");
    Ok(Exit::Done)
}

pub(crate) async fn apply(caller: &Caller, args: Apply) -> anyhow::Result<Exit> {
    match try_apply(caller, args).await {
        // Scripts read exit code 2 as "the dry run found changes", so usage errors must not use it.
        Err(error) if Exit::of_error(&error) == Exit::Usage => {
            print::error(&error);
            Ok(Exit::Failed)
        }
        outcome => outcome,
    }
}

pub(crate) async fn try_apply(caller: &Caller, args: Apply) -> anyhow::Result<Exit> {
    let Apply { file, dry_run, yes, prune, keep, take_over, set, offline: _ } = args;
    let input = Input::load(&file).map_err(|problems| report_problems(&problems))?;
    let set = set.unwrap_or_default();
    // A file typed on standard input needs no confirmation, and standard input is already at its end.
    let needs_confirmation = !dry_run && !yes && file != Path::new("-") && is_interactive();
    let text = input.sent.text.clone();
    let request =
        v0::DeclareRequest { text, set, dry_run, prune, keep, take_over, ..Default::default() };
    send(caller, request, &input, needs_confirmation).await
}

/// Sends a request, and prints its plan and its outcome.
async fn send(
    caller: &Caller,
    request: v0::DeclareRequest,
    input: &Input,
    needs_confirmation: bool,
) -> anyhow::Result<Exit> {
    let dry_run = request.dry_run;
    let is_table = caller.printer.0 == Output::Table;
    let declared = if needs_confirmation {
        apply_confirmed(caller, &request, input).await?
    } else {
        let declared =
            input.declare(caller, request).await.map_err(|error| input.explain(error))?;
        if is_table {
            show(caller, &declared)?;
        } else {
            warn(&declared);
        }
        declared
    };
    if !is_table {
        print::json(&declared)?;
    } else if declared.changed && !dry_run {
        print::note(&format!("done: {}", summary(&declared)));
    }
    check_decided(&declared)?;
    Ok(if dry_run && declared.changed { Exit::WouldChange } else { Exit::Done })
}

fn check_decided(planned: &v0::DeclareResponse) -> anyhow::Result<()> {
    anyhow::ensure!(
        !planned.needs_prune_or_keep,
        "the set has scheduled actions that the file lacks; remove them with --prune, or leave them with --keep"
    );
    Ok(())
}

/// Shows the plan, asks for confirmation, and applies exactly that plan. Asks again if the plan has changed.
async fn apply_confirmed(
    caller: &Caller,
    request: &v0::DeclareRequest,
    input: &Input,
) -> anyhow::Result<v0::DeclareResponse> {
    loop {
        let planned =
            input.declare(caller, v0::DeclareRequest { dry_run: true, ..request.clone() });
        let planned = planned.await.map_err(|error| input.explain(error))?;
        show(caller, &planned)?;
        check_decided(&planned)?;
        if !planned.changed {
            return Ok(planned);
        }
        if !confirm("Apply these changes? Type yes to confirm:")? {
            bail!("nothing was changed");
        }
        match input
            .declare(caller, v0::DeclareRequest { plan: planned.plan, ..request.clone() })
            .await
        {
            Err(DetailedError { error, .. }) if error.code() == Some(&Code::Conflict) => {
                print::note(
                    "not applied: the declarations were changed in the meantime. The new plan is:",
                );
            }
            Ok(declared) if !declared.changed => return show(caller, &declared).map(|()| declared),
            Ok(declared) => {
                let mut unseen = declared.clone();
                unseen.warnings.retain(|warning| !planned.warnings.contains(warning));
                unseen.remaining.retain(|line| !planned.remaining.contains(line));
                warn(&unseen);
                return Ok(declared);
            }
            Err(error) => return Err(input.explain(error)),
        }
    }
}

/// The input files, and the single text that is sent to the cluster.
struct Input {
    sent: SourceFile,
    sources: Vec<SourceFile>,
    /// The calendars as parsed locally, with their event names.
    calendars: BTreeMap<String, Calendar>,
}

impl Input {
    /// Loads the input. A single file is sent unchanged, unless it refers to local calendar files.
    fn load(path: &Path) -> Result<Self, Vec<Problem>> {
        let sources = SourceFile::load(path)?;
        if let Some(sent) = sent_unparsed(&sources).cloned() {
            return Ok(Self { sent, sources, calendars: BTreeMap::new() });
        }
        let file = stint_declare::read(&sources)?;
        let sent = match sources.as_slice() {
            [only] if is_self_contained(&file, only) => only.clone(),
            _ => SourceFile::of_text("", &stint_declare::write(&file)),
        };
        Ok(Self { sent, sources, calendars: file.calendars })
    }

    async fn declare(
        &self,
        caller: &Caller,
        request: v0::DeclareRequest,
    ) -> Result<v0::DeclareResponse, DetailedError> {
        let mut declared = caller.client.declare_detailed(request).await?;
        calendars::annotate(&mut declared, &self.calendars);
        Ok(declared)
    }

    /// Prints the cluster's validation errors with their original files and lines.
    fn explain(&self, detailed: DetailedError) -> anyhow::Error {
        if sent_unparsed(&self.sources).is_some()
            && let Err(problems) = stint_declare::read(&self.sources)
        {
            return report_problems(&problems);
        }
        let Some(mut problems) = problems_in(&detailed) else { return detailed.error.into() };
        if let [only] = self.sources.as_slice()
            && *only == self.sent
        {
            for problem in problems.iter_mut().filter(|problem| problem.line > 0) {
                problem.file.clone_from(&only.name);
            }
        } else {
            self.sent.trace(&mut problems, &self.sources);
        }
        for problem in &problems {
            print::note(&problem.to_string());
        }
        anyhow!("the cluster rejected the declarations; nothing was changed")
    }
}

/// Returns the source if it is a single large file without calendars. The cluster validates it anyway, so it
/// is only parsed locally if the cluster rejects it.
fn sent_unparsed(sources: &[SourceFile]) -> Option<&SourceFile> {
    let [only] = sources else { return None };
    (only.text.len() > LOCAL_VALIDATION_BYTES_MAX && !only.text.contains("calendars"))
        .then_some(only)
}

/// Returns the problems that the cluster has found in the text, or `None` if the error is about something else.
fn problems_in(DetailedError { error, detail, .. }: &DetailedError) -> Option<Vec<Problem>> {
    let Error::Refused { message, .. } = error else { return None };
    let positions = match (detail.get("positions"), detail.get("field")) {
        (Some(all), _) => all.split(',').collect(),
        (None, field) => (field? == "text").then(Vec::new)?,
    };
    let positions = positions.into_iter().chain(std::iter::repeat(""));
    Some(message.lines().zip(positions).map(|(text, position)| problem(text, position)).collect())
}

/// Combines one line of the cluster's error with its `LINE:COLUMN`, which the line then need not repeat.
fn problem(text: &str, position: &str) -> Problem {
    let numbers = position.split_once(':');
    let numbers = numbers.and_then(|(line, column)| line.parse().ok().zip(column.parse().ok()));
    let (line, column) = numbers.unwrap_or((0, 0));
    let prefix = if line > 0 { format!("text:{position}:") } else { "text:".to_owned() };
    let message = print::plain(text.strip_prefix(&prefix).unwrap_or(text).trim_start());
    Problem { file: String::new(), line, column, message }
}

fn report_problems(problems: &[Problem]) -> anyhow::Error {
    for problem in problems {
        print::note(&problem.to_string());
    }
    anyhow!("{}; nothing was changed", counted(problems.len(), "problem"))
}

/// Returns whether the source is self-contained, that is, it refers to no calendar files.
fn is_self_contained(file: &File, source: &SourceFile) -> bool {
    let alone = || stint_declare::read(&[SourceFile::of_text(&source.name, &source.text)]);
    file.calendars.is_empty() && file.sets.is_empty() || alone().is_ok()
}

fn show(caller: &Caller, planned: &v0::DeclareResponse) -> anyhow::Result<()> {
    if !planned.changed {
        print::note(if planned.remaining.is_empty() {
            "nothing to change: the cluster already matches the file"
        } else {
            "nothing to change, but the cluster differs from the file"
        });
        warn(planned);
        return Ok(());
    }
    let more = (planned.left_out > 0).then(|| format!("and {} more", planned.left_out));
    let lines = planned.differences.iter().flat_map(|difference| difference.text.lines());
    let lines = lines.chain(more.as_deref()).map(|line| print::plain(&line.replace('\t', "    ")));
    match caller.printer.0 {
        Output::Table => print::line(&lines.collect::<Vec<_>>().join("\n"))?,
        // The user must see the plan to confirm it, and standard output is reserved for JSON.
        Output::Json => lines.for_each(|line| print::note(&line)),
    }
    warn(planned);
    if planned.dry_run {
        print::note(&summary(planned));
    }
    Ok(())
}

fn warn(planned: &v0::DeclareResponse) {
    for warning in planned.warnings.iter().chain(&planned.remaining) {
        print::note(&format!("WARNING: {}", print::plain(warning)));
    }
}

/// Counts the added, changed and removed declarations.
fn summary(planned: &v0::DeclareResponse) -> String {
    let count = |change: &str| {
        planned.differences.iter().filter(|difference| difference.change == change).count()
    };
    let (new, changed, removed) = (count("add"), count("change"), count("remove"));
    let left = match planned.left_out {
        0 => String::new(),
        more => format!(", {more} more"),
    };
    format!("{new} new, {changed} changed, {removed} removed{left}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_clusters_problems_get_their_positions() {
        let usual = "text:3:11: a: wrong\nand 2 more";
        for (detail, message, expected) in [
            (Some(("positions", "3:11,0:0")), usual, Some("3:11: a: wrong|and 2 more")),
            (Some(("positions", "3:11")), "a is wrong", Some("3:11: a is wrong")),
            (Some(("field", "text")), "text: too deep", Some("too deep")),
            (Some(("field", "set")), usual, None),
            (None, "no such team", None),
        ] {
            let mut detailed = DetailedError::from(Error::Refused {
                code: Code::InvalidParameters,
                message: message.to_owned(),
                endpoint: String::new(),
                is_repetition: false,
            });
            detailed.detail.extend(detail.map(|(name, value)| (name.to_owned(), value.to_owned())));
            let shown = problems_in(&detailed)
                .map(|all| all.iter().map(Problem::to_string).collect::<Vec<_>>().join("|"));
            assert_eq!(shown.as_deref(), expected, "{detail:?}: {message}");
        }
    }
}
