//! The descriptions of the built-in actions, which every worker offers.

use std::collections::BTreeMap;

use stint_core::{
    ActionName, ActionOffer, ActionTraits, BUILT_IN_ACTIONS, Backoff, COMPACTION_ACTION,
    Declaration, Declarations, OnWorkerLoss,
};

use crate::limits::WEBHOOK_URL_BYTES_MAX;

/// The traits of all built-in actions.
const TRAITS: ActionTraits = ActionTraits {
    on_worker_loss: OnWorkerLoss::Reclaim,
    disconnect_timeout: None,
    backoff: Backoff::DEFAULT,
    has_children: false,
    concurrency: 0,
    process_key: 0,
};

/// The parameters of `webhook`: the name, whether it is required, and the description.
const WEBHOOK_PARAMETERS: &[(&str, bool, &str)] = &[
    ("url", true, "The https:// or http:// URL to post to."),
    ("payload", false, "The request body (default empty)."),
    ("contentType", false, "The type of the body (default application/json)."),
    ("headers", false, "Additional headers, one Name: value per line."),
    ("timeout", false, "The request timeout (default 30s, at most 10m)."),
    ("secret", false, "The name of the worker's secret that signs the request."),
];

pub(super) fn offers() -> BTreeMap<ActionName, ActionOffer> {
    BUILT_IN_ACTIONS.map(|name| (name.into(), offer(name))).into()
}

fn offer(name: &str) -> ActionOffer {
    let (description, parameters): (&str, &[(&str, bool, &str)]) = match name {
        "sleep" => {
            ("Sleeps for the given time.", &[("seconds", false, "Seconds to sleep (default 60).")])
        }
        "false" => ("Fails immediately.", &[]),
        "noop" => ("Succeeds immediately.", &[]),
        "webhook" => {
            ("Posts a payload to a URL, and succeeds on a 2xx response.", WEBHOOK_PARAMETERS)
        }
        COMPACTION_ACTION => ("Removes old jobs according to the retention settings.", &[]),
        _ => ("", &[]),
    };
    let declared = parameters.iter().map(|&(name, is_required, description)| {
        let description = description.to_owned();
        let bytes_max = u64::try_from(WEBHOOK_URL_BYTES_MAX).ok().filter(|_| name == "url");
        (
            name.to_owned(),
            Declaration { description, is_required, bytes_max, ..Declaration::default() },
        )
    });
    ActionOffer {
        traits: TRAITS,
        description: description.to_owned(),
        declarations: Declarations { parameters: declared.collect(), is_closed: false },
        ..ActionOffer::default()
    }
}
