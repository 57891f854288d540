//! Fuzzes request conversion: any message is either accepted or rejected with a client error.

use prost::Message;
use stint_proto::v0;

use super::form;
use crate::api::ApiError;

/// Decodes and converts a message, and returns the conversion error, if any.
fn read<M: Message + Default, T>(
    bytes: &[u8],
    meaning: impl FnOnce(M) -> Result<T, ApiError>,
) -> Option<ApiError> {
    meaning(M::decode(bytes).ok()?).err()
}

#[test]
fn a_message_is_read_or_refused_by_the_clients_own_fault() {
    bolero::check!().for_each(|bytes| {
        let Some((choice, message)) = bytes.split_first() else { return };
        let refused = match choice % 6 {
            0 => read(message, form::submission),
            1 => read(message, form::token_request),
            2 => read(message, form::cron_form),
            3 => read(message, form::selection_of_list),
            4 => read(message, form::bulk_form),
            _ => read(message, |wanted: v0::SetWorkerCapacityRequest| {
                form::capacity(wanted.capacity_map)
            }),
        };
        if let Some(refused) = refused {
            let text = refused.to_string();
            assert!(!text.is_empty() && text.len() < 2_048, "{text}");
            let code = refused.code();
            assert!(!matches!(code, "INTERNAL_ERROR" | "NO_LEADER"), "{code}: {text}");
        }
    });
}
