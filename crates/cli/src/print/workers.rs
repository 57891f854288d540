//! Output of `stint worker list`.

use std::collections::BTreeMap;

use stint_client::v0;
use stint_console::args::Output;
use stint_console::print::isolation_note;
use stint_top::{full_worker_name, worker_host};

use super::{Error, Printer, json, line, note, plain, table};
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
}

/// Returns one line per distinct warning, because a thousand workers may lack the same program.
fn warnings(workers: &[v0::Worker]) -> Vec<String> {
    let mut all: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for worker in workers {
        for warning in
            worker.warnings.iter().map(String::as_str).chain(isolation_note(&worker.labels))
        {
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
