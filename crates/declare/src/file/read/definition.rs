//! Reads the definition of an action in a jobs file, which is stricter than in a worker's configuration.

use std::collections::BTreeMap;

use stint_core::{BUILT_IN_ACTIONS, CapacityMap, offers_within_limits};
use toml::Spanned;
use toml::de::DeValue;

use crate::Action;
use crate::action::{Defaults, Raw, WORKSPACE, literal};
use crate::error::KeyError;
use crate::file::rules::ACTION_RULE_KEYS;
use crate::file::tables::{Read, table};

/// Validates an action's definition, independently of any worker. `key` is its table's path below `actions`, and
/// `has_item` says that it is a step with `for_each`.
pub(super) fn action(
    name: &Spanned<String>,
    key: &str,
    value: Spanned<DeValue<'_>>,
    defaults: &Defaults,
    has_item: bool,
    errors: &mut Vec<KeyError>,
) -> Option<Action> {
    let (place, path) = (name.span(), &format!("actions.{key}"));
    if BUILT_IN_ACTIONS.contains(&name.get_ref().as_str()) {
        let what = format!(
            "{path}: this action is built in: only schedules, limits, alarms and `notify` can be set for it"
        );
        errors.push(KeyError::new(&place, &what));
        return None;
    }
    let before = errors.len();
    let read = table::<Spanned<Raw>>(path, value, errors);
    errors.iter_mut().skip(before).for_each(add_expected_rule_keys);
    let Read { mut value, is_partial } = read?;
    value.get_mut().inherit(defaults);
    literal::unescape(path, value.get_mut(), has_item, errors);
    if let Some(dir) = value
        .get_ref()
        .working_dir
        .as_ref()
        .filter(|dir| !dir.get_ref().is_absolute() && !dir.get_ref().starts_with(WORKSPACE))
        && value.get_ref().container.is_none()
    {
        let what = format!(
            "{path}.working_dir: must be an absolute path, because workers do not know where this file is"
        );
        errors.push(KeyError::new(&dir.span(), &what));
    }
    let action = match crate::action::action(key, value) {
        Ok(action) => action,
        Err(more) => {
            errors.extend(more.into_iter().filter(|err| !(is_partial && err.is_missing_key)));
            return None;
        }
    };
    check(name, path, &action, errors);
    (errors.len() == before).then_some(action)
}

/// Checks the name and the size limits of an action.
pub(super) fn check(
    name: &Spanned<String>,
    path: &str,
    action: &Action,
    errors: &mut Vec<KeyError>,
) {
    let offer = BTreeMap::from([(name.get_ref().into(), action.offer())]);
    let limits = offers_within_limits(stint_core::Level::NEWEST, &offer, &CapacityMap::default());
    let checked = action.check(name.get_ref());
    if let Err(why) = checked.and_then(|()| limits.map_err(|refusal| refusal.to_string())) {
        errors.push(KeyError::new(&name.span(), &format!("{path}: {why}")));
    }
}

/// Adds the keys for schedules, steps and rules to an unknown-key error. They were split off before parsing, so serde does
/// not list them.
fn add_expected_rule_keys(err: &mut KeyError) {
    let known = "\"interpreter\", ";
    let more = ACTION_RULE_KEYS.join("\", \"");
    err.message =
        err.message.replacen(known, &format!("{known}\"schedules\", \"steps\", \"{more}\", "), 1);
}
