//! Output of `stint worker list` and `stint worker invite`.

use std::collections::BTreeMap;
use std::path::Path;

use stint_client::v0;
use stint_console::args::Output;
use stint_console::local;
use stint_gateway::Invitation;
use stint_server::FINISH_LIMIT_SUGGESTED;
use stint_top::{full_worker_name, worker_host};

use super::{Error, Printer, counted, json, line, note, plain, shell_word, table};
use crate::limits::WARNED_WORKERS_SHOWN;

impl Printer {
    /// Prints the workers, with their warnings and any rejected connections on standard error.
    pub(crate) fn workers(self, list: &v0::ListWorkersResponse) -> Result<(), Error> {
        if self.0 == Output::Json {
            return json(list);
        }
        if list.workers.is_empty() {
            note("no workers");
        } else {
            line(&table::workers(&list.workers, self.abbreviates()))?;
        }
        for remark in warnings(&list.workers).iter().chain(&list.refused) {
            note(&plain(remark));
        }
        if let Some(total) = list.total.filter(|_| !list.next.is_empty()) {
            note(&format!(
                "{} of {total} workers; --after {} shows the next page",
                list.workers.len(),
                list.next
            ));
        }
        Ok(())
    }

    /// Prints the command to run on the new machine. `is_local` means that all replicas have loopback
    /// addresses.
    pub(crate) fn worker_invitation(
        self,
        invited: &v0::InviteWorkerResponse,
        ca: Option<&Path>,
        is_local: bool,
    ) -> Result<(), Error> {
        if self.0 == Output::Json {
            return json(invited);
        }
        let until = invited.expires_at.as_ref().map(local::with_zone_name).unwrap_or_default();
        let workers = counted(invited.uses, "worker");
        note(&format!(
            "{workers} can join with this command until {until}; it is shown only once:"
        ));
        let invitation = shell_word(&invited.invitation);
        let command = format!("stint worker run --invitation {invitation}");
        let is_managed =
            Invitation::parse(&invited.invitation).is_ok_and(|parsed| parsed.authority.is_some());
        if is_managed {
            line(&format!("stint worker join {invitation}"))?;
        } else if let Some(ca) = ca {
            line(&format!("{command} --ca {}", shell_word(&ca.to_string_lossy())))?;
            note(&format!("copy {} to that host first", ca.display()));
        } else if is_local {
            line(&command)?;
        } else {
            line(&format!("{command} --insecure-plain-text"))?;
        }
        // Scripts pass the command to older workers, which reject this key.
        if !is_managed {
            note(&format!(
                "to let jobs finish when the worker stops, add --set worker.finish_limit={FINISH_LIMIT_SUGGESTED}"
            ));
        }
        if is_local {
            note("the replicas have loopback addresses, so this works only on their own host");
        }
        Ok(())
    }
}

/// Returns one line per distinct warning, because a thousand workers may lack the same program.
fn warnings(workers: &[v0::Worker]) -> Vec<String> {
    let mut all: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for worker in workers {
        for warning in &worker.warnings {
            all.entry(warning).or_default().push(full_worker_name(worker_host(worker), &worker.id));
        }
    }
    let lines = all.into_iter().map(|(warning, ids)| {
        let (shown, rest) = ids.split_at(ids.len().min(WARNED_WORKERS_SHOWN));
        let who = if ids.len() == 1 { "worker" } else { "workers" };
        let rest =
            if rest.is_empty() { String::new() } else { format!(" and {} more", rest.len()) };
        format!("{who} {}{rest}: {warning}", shown.join(", "))
    });
    lines.collect()
}
