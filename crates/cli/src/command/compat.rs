//! Fallbacks for released replicas. This is the only place where a command reads the wording of a replica's message.
//!
//! The releases up to ba76e9cd say only in the message which part of a request an error is about.
//!
//! Older ones also reject the `exclusive` key. The importers and the Python package write it, and their files must
//! keep working during an upgrade. So the file is sent without it, after a dry run has shown that it takes nothing
//! from another set.

use stint_client::{Error, v0};
use stint_declare::File;

use crate::command::Caller;

/// Returns the index of the job that a message such as `jobs[17]: ...` is about.
pub(super) fn job_index(message: &str) -> Option<&str> {
    Some(message.strip_prefix("jobs[")?.split_once(']')?.0)
}

/// Returns the position of each line, if the message has lines such as `text:3:11: actions.backup.uses: ...`.
pub(super) fn positions(message: &str) -> Option<Vec<&str>> {
    let all = message.lines().map(|line| Some(line.strip_prefix("text:")?.split_once(": ")?.0));
    message.starts_with("text:").then(|| all.map(Option::unwrap_or_default).collect())
}

/// Returns whether the replica has refused a file because it does not know `exclusive`.
pub(super) fn rejects_exclusive(error: &Error) -> bool {
    matches!(error, Error::Refused { message, .. } if message.contains("unknown key \"exclusive\""))
}

/// Applies `file` without the `exclusive` key. On a collision with another set, returns `refusal` with a new
/// message.
pub(super) async fn declare(
    caller: &Caller,
    request: v0::DeclareRequest,
    mut file: File,
    mut refusal: Error,
) -> Result<v0::DeclareResponse, Error> {
    let is_exclusive = file.exclusive.take() == Some(true);
    let mut request = v0::DeclareRequest { text: stint_declare::write(&file), ..request };
    if is_exclusive && !request.take_over {
        let dry_run = v0::DeclareRequest { dry_run: true, ..request.clone() };
        let planned = caller.client.declare(dry_run).await?;
        if let Some(why) = collision(&planned) {
            if let Error::Refused { message, .. } = &mut refusal {
                *message = format!("{why}; nothing was changed");
            }
            return Err(refusal);
        }
        if request.plan.is_empty() {
            request.plan = planned.plan;
        }
    }
    let mut declared = caller.client.declare(request).await?;
    if is_exclusive {
        declared.warnings.push(format!(
            "this replica is too old to store `exclusive`, so other sets can still take from the set \"{}\". \
             Apply this file again when all replicas are upgraded",
            declared.set
        ));
    }
    Ok(declared)
}

/// Describes the first declaration that the plan would take from another set.
fn collision(planned: &v0::DeclareResponse) -> Option<String> {
    let taken = planned.differences.iter().find_map(|difference| {
        let mut lines = difference.text.lines();
        let subject = lines.next()?.get(2..)?;
        let changes: Vec<_> = lines.collect();
        let owner = changes.iter().find_map(|line| line.strip_prefix("    - set = "))?;
        // Sets can share these kinds if the definitions are equal, in which case only the `set` lines differ.
        let is_shared = changes.len() == 2
            && matches!(difference.kind.as_str(), "notifier" | "limit" | "calendar");
        (!is_shared).then(|| {
            format!(
                "{subject} belongs to the set {owner}, and the set \"{}\" is exclusive: rename it, or move it \
                 with --take-over",
                planned.set
            )
        })
    });
    taken.or_else(|| {
        let why = "there are too many differences to check `exclusive` with a replica this old: upgrade it, or \
                   use --take-over";
        (planned.left_out > 0).then(|| why.to_owned())
    })
}
