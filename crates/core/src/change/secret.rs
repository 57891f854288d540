//! Sets and deletes stored secrets, and replaces their key.
//!
//! All values are always under the current key: a value under another key is refused, and the entry that
//! replaces the key also replaces every value.

use std::sync::Arc;

use crate::record::bounds::{at_most, count, truncated};
use crate::record::{
    Answer, Ciphertext, Event, Events, Feature, Quota, Refusal, Reply, RuleKey, SecretId,
    SecretKey, SecretRefusal, SecretsChange, SharedSecretLines, StoredSecret, limits,
};
use crate::state::State;

pub(crate) fn apply(state: &mut State, events: &mut Events, change: SecretsChange) -> Answer {
    match change {
        SecretsChange::Put { id, key, value, by } => {
            let (updated_at, updated_by) = (state.now, truncated(&by));
            put(state, events, key, StoredSecret { id, value, updated_at, updated_by })?;
        }
        SecretsChange::RefuseOversized { id } => {
            check_id(state, &id)?;
            return Err(SecretRefusal::TooLarge(id.to_string()).into());
        }
        SecretsChange::Delete { id } => {
            if state.secrets.by_id.remove(&id).is_none() {
                return Err(SecretRefusal::NoSuchSecret(truncated(&id.to_string())).into());
            }
            events.push(Event::SecretsChanged);
        }
        SecretsChange::ReplaceKey { key, values } => replace_key(state, key, values)?,
        SecretsChange::DropKey { key } => {
            check_key(state, key)?;
            set_key(state, None);
            for secret in state.secrets.by_id.values_mut() {
                Arc::make_mut(secret).value = Ciphertext::default();
            }
            events.push(Event::SecretsChanged);
        }
        SecretsChange::ReportLines(lines) => return report_lines(state, lines),
    }
    state.secrets.revision += 1;
    Ok(Reply::Ok)
}

fn report_lines(state: &mut State, new: SharedSecretLines) -> Answer {
    state.check_not_removed(new.replica)?;
    at_most("lines of a shared secret", new.ids.len(), limits::SHARED_SECRET_LINES_MAX)?;
    let others = state.credentials.lines.keys().filter(|key| **key != (new.kind, new.replica));
    at_most("reports of shared secrets", others.count() + 1, limits::SHARED_SECRET_REPORTS_MAX)?;
    state.replace_lines(new);
    Ok(Reply::Ok)
}

fn put(
    state: &mut State,
    events: &mut Events,
    key: [u8; 16],
    new: StoredSecret,
) -> Result<(), Refusal> {
    check_id(state, &new.id)?;
    check_key(state, key)?;
    if let Some(team) = &new.id.team {
        let previous = state.secret(&new.id).map(|secret| secret.value.0.len());
        state.check_team_quota(team, Quota::Secrets, previous.is_none().into())?;
        let more = new.value.0.len().saturating_sub(previous.unwrap_or(0));
        state.check_team_quota(team, Quota::SecretBytes, count(more))?;
    }
    let of_owner = state.secrets_of(new.id.team.as_ref());
    let (number, bytes) = usage(of_owner, &new);
    at_most("secrets of one team or cluster-wide", number, limits::TEAM_SECRETS_MAX)?;
    at_most("bytes of secrets of one team or cluster-wide", bytes, limits::TEAM_SECRETS_BYTES_MAX)?;
    let (number, bytes) = usage(state.secrets(), &new);
    at_most("secrets of all teams", number, limits::SECRETS_MAX)?;
    at_most("bytes of secrets of all teams", bytes, limits::SECRETS_BYTES_MAX)?;
    let previous = state.secrets.by_id.insert(new.id.clone(), Arc::new(new));
    // A shared process outlives its jobs, so its worker also has to learn of a new value.
    if previous.is_none_or(|it| it.is_lost()) || state.level.supports(Feature::SharedProcesses) {
        events.push(Event::SecretsChanged);
    }
    Ok(())
}

/// Returns the number and the total size of `secrets` once `new` is among them.
fn usage<'a>(
    secrets: impl Iterator<Item = &'a Arc<StoredSecret>>,
    new: &StoredSecret,
) -> (u64, u64) {
    let size = |secret: &StoredSecret| count(secret.value.0.len());
    let others = secrets.filter(|secret| secret.id != new.id);
    others.fold((1, size(new)), |(number, bytes), secret| (number + 1, bytes + size(secret)))
}

fn replace_key(state: &mut State, key: SecretKey, values: Vec<Ciphertext>) -> Result<(), Refusal> {
    let sizes = state.secrets().map(|secret| secret.value.0.len());
    if key.revision != state.secrets.revision || !sizes.eq(values.iter().map(|one| one.0.len())) {
        return Err(SecretRefusal::Changed.into());
    }
    recovery_id(&key).map_or(Ok(()), |id| state.check_not_retired(id))?;
    for (secret, value) in state.secrets.by_id.values_mut().zip(values) {
        Arc::make_mut(secret).value = value;
    }
    set_key(state, Some(key));
    Ok(())
}

/// Replaces the record of the key, and retires the recovery key unless that stays the same.
fn set_key(state: &mut State, key: Option<SecretKey>) {
    let previous = state.secret_key().and_then(recovery_id);
    if let Some(id) = previous
        && previous != key.as_ref().and_then(recovery_id)
    {
        state.retire(id);
    }
    state.secrets.key = key;
}

fn recovery_id(key: &SecretKey) -> Option<[u8; 16]> {
    key.wrapped.as_ref().map(|wrapped| wrapped.recovery_id)
}

/// Refuses declarations that remove a team with secrets. `changed` are the rules that they touch.
pub(crate) fn check_owners<'a>(
    state: &State,
    changed: impl Iterator<Item = &'a RuleKey>,
) -> Result<(), Refusal> {
    for key in changed {
        if let RuleKey::Team(team) = key
            && state.team(team).is_none()
            && state.secrets_of(Some(team)).next().is_some()
        {
            return Err(SecretRefusal::TeamHasSecrets(team.to_string()).into());
        }
    }
    Ok(())
}

fn check_id(state: &State, id: &SecretId) -> Result<(), Refusal> {
    id.check_name()?;
    match &id.team {
        Some(team) if state.team(team).is_none() => Err(Refusal::NoSuchTeam(truncated(team))),
        Some(_) | None => Ok(()),
    }
}

fn check_key(state: &State, id: [u8; 16]) -> Result<(), SecretRefusal> {
    let is_current = state.secret_key().is_some_and(|key| key.id == id);
    if is_current { Ok(()) } else { Err(SecretRefusal::Changed) }
}
