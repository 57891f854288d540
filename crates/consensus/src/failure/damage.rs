//! Explains disk corruption to the operator.

use stint_core::WorkerId;
use stint_storage::Error;

/// Formats a storage error, and adds recovery instructions if it reports corruption.
pub fn describe(error: &Error, replica: WorkerId) -> String {
    if !error.is_damage() {
        return error.to_string();
    }
    if error.is_in_state_file() {
        return format!(
            "{error}. The other replicas keep running and have this data. Stop replica {replica} if it is \
             running, run `stint repair --from-peers --config FILE`, then start it again"
        );
    }
    format!(
        "{error}. Replica {replica} may have lost votes or acknowledged entries. No entry was changed, \
         and the other replicas keep running. Replace it: run `stint cluster remove {replica}` and \
         `stint cluster invite`, then `stint cluster join` with a new id and an empty data directory, \
         never `stint init`. If a majority of replicas is lost, see docs/operations/backup.md"
    )
}
