//! Parses the commands for crons and their ticks.

use stint_core::{
    Command, CronId, CronKey, CronPolicy, Firing, Generation, JobSpec, Missed, NewCron, Overlap,
    Passed, Span, State, Timeout, Timestamp,
};

use super::{Words, amounts, id_bytes, number, parameters, span_ms};

pub(super) fn cron(words: &mut Words<'_>, state: &State) -> Result<Command, String> {
    let key = key(words)?;
    let spec = JobSpec {
        parameters: words.named("with").map(parameters).transpose()?,
        capacity_map: words.named("needs").map(amounts).transpose()?,
        ..JobSpec::of(key.action.clone())
    };
    let anchor = state.now();
    Ok(Command::PutCron(Box::new(NewCron {
        id: CronId::from_bytes(id_bytes(words)?),
        name: key.name.clone(),
        set: words.named("set").map(Into::into),
        paused: words.named("paused").map(|word| word == "yes"),
        spec,
        retries: words.named("retries").map(super::small).transpose()?,
        schedule: words.named("schedule").unwrap_or("@hourly").to_owned(),
        time_zone: words.named("zone").map(str::to_owned),
        policy: policy(words)?,
        anchor,
        next_run: anchor.plus(Span::from_ms(span_ms(words.word("the next run")?)?)),
        undecided: undecided(words, state, key)?,
    })))
}

/// Parses a cron's action and optional name.
pub(super) fn key(words: &mut Words<'_>) -> Result<CronKey, String> {
    Ok(CronKey { action: words.action()?, name: words.named("name").map(Into::into) })
}

pub(super) fn no_cron(words: &mut Words<'_>, state: &State) -> Result<Command, String> {
    let cron = key(words)?;
    let undecided = undecided(words, state, cron.clone())?.map(Box::new);
    Ok(Command::DeleteCron { cron, undecided })
}

/// Parses the undecided ticks of a cron that is being replaced or deleted, if any are listed.
fn undecided(
    words: &mut Words<'_>,
    state: &State,
    cron: CronKey,
) -> Result<Option<Firing>, String> {
    let named = firing(words, state, cron)?;
    Ok((named.passed.is_some() || !named.ticks.is_empty()).then_some(named))
}

fn policy(words: &mut Words<'_>) -> Result<CronPolicy, String> {
    let span = |text: Option<&str>| {
        Timeout::parse(text.unwrap_or_default()).map_err(|error| error.to_string())
    };
    let unknown = |word: &str| format!("{word} is not a policy");
    let missed = match words.named("missed") {
        None => Missed::default(),
        Some(word) => {
            let found = Missed::ALL.into_iter().find(|one| one.name() == word);
            found.ok_or_else(|| unknown(word))?
        }
    };
    let overlap = match words.named("overlap") {
        None => Overlap::default(),
        Some(word) => {
            let found = Overlap::ALL.into_iter().find(|one| one.name() == word);
            found.ok_or_else(|| unknown(word))?
        }
    };
    let (window, jitter) = (span(words.named("window"))?, span(words.named("jitter"))?);
    Ok(CronPolicy { missed, window, overlap, jitter, ..CronPolicy::default() })
}

pub(super) fn fire(words: &mut Words<'_>, state: &State) -> Result<Command, String> {
    let cron = key(words)?;
    Ok(Command::Fire(vec![firing(words, state, cron)?]))
}

fn firing(words: &mut Words<'_>, state: &State, key: CronKey) -> Result<Firing, String> {
    let instant = |text: &str| span_ms(text).map(Timestamp::from_ms);
    let cron = state.cron(&key);
    let generation = cron.map_or(0, |cron| cron.generation.0);
    let generation = Generation(words.named_number("generation", generation)?);
    let cursor = match words.named("cursor") {
        Some(text) => instant(text)?,
        None => cron.and_then(|cron| cron.next_run).unwrap_or_default(),
    };
    let passed = match words.named("passed") {
        None => None,
        Some(text) => {
            let (last, count) = text.split_once(':').ok_or("passed: the count is missing")?;
            Some(Passed { last: instant(last)?, count: number(count)? })
        }
    };
    let next_run = words.named("next").map(instant).transpose()?;
    let has_more = words.named("more").is_some();
    let ticks = words.plain.by_ref().map(instant).collect::<Result<_, _>>()?;
    Ok(Firing {
        kind: None,
        cron: key,
        generation,
        cursor,
        passed,
        ticks,
        has_more,
        next_run,
        day: None,
        times: Vec::new(),
    })
}
