//! The `[teams.NAME]` table.

use std::collections::{BTreeMap, BTreeSet};

use stint_core::{Quota, Role, Selector, TEAM_MEMBERS_MAX, Team, limits};
use toml::Spanned;
use toml::de::DeValue;

use super::values::Count;
use crate::error::KeyError;
use crate::file::tables::table;
use crate::schema::{self, Table as _};
use crate::text::{Size, format_size};
use crate::toml_text::{Keys, line};

schema::table! {
    pub(in crate::file) struct Raw for team: Team, default Team::default();
    workers: Option<Spanned<String>> = team.workers.as_ref().map(|selector| line(selector.text())),
    users: Option<Spanned<BTreeSet<String>>> => users,
    max_running: Option<Count> => max_running,
    max_waiting: Option<Count> => max_waiting,
    quotas: Option<Spanned<BTreeMap<String, Amount>>> = write_quotas(&team.quotas),
    groups: Option<Spanned<BTreeMap<String, String>>> = write_groups(&team.groups),
}

/// The value of a quota.
#[derive(Debug, serde::Deserialize)]
#[serde(untagged, expecting = "expected a whole number from 0, or a size like \"10GiB\"")]
enum Amount {
    Count(u64),
    Size(String),
}

/// Reads the table at `path`.
pub(in crate::file) fn read(
    path: &str,
    value: Spanned<DeValue<'_>>,
    errors: &mut Vec<KeyError>,
) -> Option<Team> {
    let mut raw: Raw = table(path, value, errors)?.value;
    let workers = checked(raw.workers.take(), &format!("{path}.workers"), errors, |text| {
        text.parse::<Selector>().map_err(|error| error.to_string())
    });
    let users = checked(raw.users.take(), &format!("{path}.users"), errors, |users| {
        if users.is_empty() {
            return Err("the list is empty: name a user, or remove the key".to_owned());
        }
        check_names(users.iter()).map(|()| users)
    });
    let groups = checked(raw.groups.take(), &format!("{path}.groups"), errors, roles_of);
    let (users, groups) = (users.unwrap_or_default(), groups.unwrap_or_default());
    let quotas = checked(raw.quotas.take(), &format!("{path}.quotas"), errors, |all| {
        all.into_iter().map(|(name, amount)| quota_of(&name, amount)).collect()
    });
    let quotas: BTreeMap<_, _> = quotas.unwrap_or_default();
    Some(raw.read(Team { workers, users, quotas, groups, ..Team::default() }))
}

/// Validates the value of the key at `path`, if it is set.
fn checked<R, T>(
    raw: Option<Spanned<R>>,
    path: &str,
    errors: &mut Vec<KeyError>,
    check: impl FnOnce(R) -> Result<T, String>,
) -> Option<T> {
    let raw = raw?;
    let place = raw.span();
    let report = |why| errors.push(KeyError::new(&place, &format!("{path}: {why}")));
    check(raw.into_inner()).map_err(report).ok()
}

fn quota_of(name: &str, amount: Amount) -> Result<(Quota, u64), String> {
    let quota = Quota::named(name).ok_or_else(|| {
        format!(
            "unknown quota {name:?}; expected one of {}",
            Quota::ALL.map(Quota::name).join(", ")
        )
    })?;
    let limit = match (amount, quota.is_size()) {
        (Amount::Count(count), false) => count,
        (Amount::Size(text), true) => {
            Size::try_from(text).map_err(|why| format!("{name}: {why}"))?.0
        }
        (Amount::Count(count), true) => {
            return Err(format!("{name}: {count} has no unit: write it like \"{count}MiB\""));
        }
        (Amount::Size(_), false) => {
            return Err(format!("{name}: expected a whole number without quotes"));
        }
    };
    if limit > quota.ceiling() {
        return Err(format!(
            "{name}: a team can have at most {}",
            format_amount(quota, quota.ceiling())
        ));
    }
    Ok((quota, limit))
}

fn format_amount(quota: Quota, amount: u64) -> String {
    if quota.is_size() { format_size(amount) } else { amount.to_string() }
}

fn write_quotas(quotas: &BTreeMap<Quota, u64>) -> Option<String> {
    let all = quotas.iter().map(|(quota, limit)| (quota.name(), format_amount(*quota, *limit)));
    (!quotas.is_empty()).then(|| all.collect::<Keys>().into_inline())
}

fn roles_of(groups: BTreeMap<String, String>) -> Result<BTreeMap<String, Role>, String> {
    check_names(groups.keys())?;
    let role_of = |(group, role): (String, String)| match Role::named(&role) {
        Some(role) => Ok((group, role)),
        None => Err(format!("{group:?} has the role {role:?}; expected viewer, operator or admin")),
    };
    groups.into_iter().map(role_of).collect()
}

fn check_names<'a>(mut names: impl ExactSizeIterator<Item = &'a String>) -> Result<(), String> {
    if names.len() > TEAM_MEMBERS_MAX {
        return Err(format!("too many names ({}); the limit is {TEAM_MEMBERS_MAX}", names.len()));
    }
    let most = limits::NAME_BYTES_MAX;
    if names.any(|name| !(1..=most).contains(&name.len()) || name.contains(char::is_control)) {
        return Err(format!("a name must have 1 to {most} bytes and no control characters"));
    }
    Ok(())
}

fn write_groups(groups: &BTreeMap<String, Role>) -> Option<String> {
    let all = groups.iter().map(|(group, role)| (group.as_str(), line(role.name())));
    (!groups.is_empty()).then(|| all.collect::<Keys>().into_inline())
}
