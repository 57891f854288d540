//! Normalizes IDs as users type them: without hyphens, in upper case, or abbreviated.

use stint_client::Error;

use super::Caller;

/// Hexadecimal digits in a full job or cron ID.
const DIGITS: usize = 32;

/// The positions of the hyphens, counted in digits.
const HYPHENS: [usize; 4] = [8, 12, 16, 20];

/// Resolves a job ID. The cluster expands an unambiguous prefix.
pub(super) async fn job(caller: &Caller, text: &str) -> Result<String, Error> {
    match canonical(text) {
        Some(id) => Ok(id),
        None => Ok(caller.client.get_job(stint_text::word(text)).await?.id),
    }
}

/// Like [`job`], but leaves an empty filter value empty.
pub(super) async fn job_or_none(caller: &Caller, text: &str) -> Result<String, Error> {
    if text.is_empty() { Ok(String::new()) } else { job(caller, text).await }
}

/// Returns the canonical form of a full ID, or `None` if `text` is not one.
pub(super) fn canonical(text: &str) -> Option<String> {
    let digits: Vec<char> = text.trim().chars().filter(|c| *c != '-').collect();
    if digits.len() != DIGITS || !digits.iter().all(char::is_ascii_hexdigit) {
        return None;
    }
    let mut id = String::new();
    for (position, digit) in digits.iter().enumerate() {
        id.extend(HYPHENS.contains(&position).then_some('-'));
        id.push(digit.to_ascii_lowercase());
    }
    Some(id)
}

/// Returns the canonical form of a worker or replica ID.
pub(crate) fn worker(text: &str) -> String {
    text.trim().to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_id_is_normalized() {
        let id = "0198f3a2-7c41-7bbb-8839-5dcb631b2f7b";
        for text in [id, &id.to_uppercase(), &id.replace('-', ""), &format!(" {id}\n")] {
            assert_eq!(canonical(text).as_deref(), Some(id), "{text}");
        }
        for text in ["", "0198f3a2", &format!("{id}0"), &id.replace('f', "g")] {
            assert_eq!(canonical(text), None, "{text}");
        }
    }
}
