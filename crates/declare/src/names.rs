//! Validates names and capacity maps.

use std::ops::Range;

use stint_core::{CapacityMap, limits};

use crate::error::{Errors, KeyError};
use crate::limits::LABEL_BYTES_MAX;
use crate::schema::Amounts;

/// Validates a capacity map. `key` is its path, for error messages.
///
/// # Errors
/// Returns an error for the first invalid entry.
pub fn capacity(key: &str, given: Amounts) -> Result<CapacityMap, KeyError> {
    let count = given.len();
    let mut amounts = Vec::new();
    for (i, (name, amount)) in given.into_iter().enumerate() {
        let (place, value_place) = (name.span(), amount.span());
        let (name, amount) = (name.into_inner(), amount.into_inner());
        if i >= limits::CAPACITY_NAMES_MAX {
            let most = limits::CAPACITY_NAMES_MAX;
            let message = format!("{key} has {count} names; the limit is {most}");
            return Err(KeyError::new(&place, &message));
        }
        is_name("capacity", &name, &place)?;
        if amount > limits::CAPACITY_AMOUNT_MAX {
            let most = limits::CAPACITY_AMOUNT_MAX;
            let message = format!("{key}.{name}: {amount} exceeds the maximum of {most}");
            return Err(KeyError::new(&value_place, &message));
        }
        amounts.push((name, amount));
    }
    Ok(amounts.into_iter().collect())
}

/// Records an error if the `capacity` key of an action or schedule is invalid.
pub(crate) fn check_capacity(errors: &mut Errors, given: Option<&Amounts>) {
    let checked = given.map(|given| capacity(&format!("{}.capacity", errors.path), given.clone()));
    errors.all.extend(checked.and_then(Result::err));
}

/// Validates the name of a schedule, set, notifier, limit or check. These rules are stricter than for other
/// names.
pub(crate) fn check_label(name: &str) -> Result<(), String> {
    let is_of_one = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    if (1..=LABEL_BYTES_MAX).contains(&name.len()) && name.chars().all(is_of_one) {
        return Ok(());
    }
    Err(format!("a name must be 1 to {LABEL_BYTES_MAX} letters, digits, \".\", \"_\" or \"-\""))
}

/// Validates a name. It must be a single word, because it appears in URLs, tables and commands.
///
/// # Errors
/// Fails if the name is empty or too long, or contains whitespace or control characters.
pub fn is_name(what: &str, name: &str, place: &Range<usize>) -> Result<(), KeyError> {
    let most = limits::NAME_BYTES_MAX;
    let message = if name.is_empty() || name.len() > most {
        format!("the {what} name must be 1 to {most} bytes long, not {}", name.len())
    } else if name.chars().any(|c| c.is_whitespace() || c.is_control()) {
        format!("the {what} {name:?}: a name must not contain spaces or control characters")
    } else {
        return Ok(());
    };
    Err(KeyError::new(place, &message))
}
