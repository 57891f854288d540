//! Normalizes IDs as users type them: without hyphens, in upper case, abbreviated, or as a host name.

use std::collections::BTreeMap;

use stint_client::{Code, Error, v0};
use stint_console::usage::Usage;
use stint_core::WorkerId;
use stint_top::{NamedWorker, WorkerNames, worker_host};

use super::Caller;
use crate::print::plain;

/// Hexadecimal digits in a full job or cron ID.
const DIGITS: usize = 32;

/// The number of workers that the error for an ambiguous host name lists.
const CANDIDATES_SHOWN: u64 = 10;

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

/// Resolves a worker's ID or host name. A host with several workers is an error, even if only one of them is alive,
/// because a guess could revoke the wrong one.
pub(super) async fn named_worker(caller: &Caller, text: &str) -> anyhow::Result<NamedWorker> {
    let name = worker(text);
    let request =
        v0::ListWorkersRequest { id: name.clone(), limit: CANDIDATES_SHOWN, ..Default::default() };
    let found = caller.client.workers_where(request).await?.workers;
    if let Some(one) = found.iter().find(|one| one.id == name) {
        return Ok(one.into());
    }
    match found.as_slice() {
        [one] => Ok(one.into()),
        // The cluster decides what an operation on an unlisted worker means.
        [] if name.parse::<WorkerId>().is_ok() => Ok(NamedWorker { id: name, host: String::new() }),
        [] => Err(no_such_worker(&name).into()),
        all => {
            let all: Vec<_> =
                all.iter().map(|one| format!("{} ({})", one.id, one.status)).collect();
            let all = all.join(", ");
            Err(Usage(plain(&format!(
                "several workers are named {name}; use one of their IDs: {all}"
            )))
            .into())
        }
    }
}

/// Replaces worker IDs with names if the output is for a person. IDs stay if the workers cannot be listed.
pub(super) async fn name_workers(caller: &Caller, ids: Vec<&mut String>) {
    let mut names = NameCache::default();
    for id in ids {
        names.replace(caller, id, "").await;
    }
}

/// The names of workers by ID. The workers are listed again only when an unknown ID appears.
#[derive(Debug, Default)]
pub(super) struct NameCache(BTreeMap<String, String>);

impl NameCache {
    /// Replaces a worker's ID with its name if the output is for a person. `host` names a worker that is not listed.
    pub(super) async fn replace(&mut self, caller: &Caller, id: &mut String, host: &str) {
        if id.is_empty() || !caller.printer.abbreviates() {
            return;
        }
        if !self.0.contains_key(id.as_str()) {
            let list = caller.client.workers_where(v0::ListWorkersRequest::default()).await;
            let workers = list.map_or_default(|list| list.workers);
            let names = WorkerNames::of_workers(&workers);
            // A worker that has joined reports its host only when it registers.
            let hosts = workers.iter().map(|one| (worker_host(one), &one.id));
            let known = hosts.filter(|(host, _)| !host.is_empty());
            self.0.extend(known.map(|(host, id)| (id.clone(), names.name(host, id))));
        }
        let name = self.0.entry(id.clone()).or_default();
        if name.is_empty() {
            // An unlisted worker may share its host with a listed one, so keep the ID too.
            *id = stint_top::full_worker_name(host, id);
        } else {
            id.clone_from(name);
        }
    }
}

/// Returns the error that a replica gives for an unknown worker.
pub(super) fn no_such_worker(name: &str) -> Error {
    Error::Refused {
        code: Code::NoSuchWorker,
        message: format!("no such worker: {name}"),
        endpoint: String::new(),
        is_repetition: false,
    }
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
