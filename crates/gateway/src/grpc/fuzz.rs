//! Fuzzes request conversion: any message is either accepted or rejected with a client error.

use prost::Message;
use stint_proto::v0;

use crate::api::{ApiError, Submission, selection};
use crate::parse;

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
            0 => read(message, Submission::from_request),
            1 => read(message, |it: v0::CreateTokenRequest| parse::role(&it.role)),
            2 => read(message, |it: v0::PutCronRequest| {
                parse::cron_key(&it.action, &it.name)?;
                parse::cron_policy(&it)?;
                parse::job_options(it.capacity_map, &it.deadline, &it.stop_timeout, None)
            }),
            3 => read(message, |it| selection::read(selection::filter_of(it))),
            4 => read(message, selection::read),
            _ => read(message, |it: v0::SetWorkerCapacityRequest| parse::capacity(it.capacity_map)),
        };
        if let Some(refused) = refused {
            let text = refused.to_string();
            assert!(!text.is_empty() && text.len() < 2_048, "{text}");
            let code = refused.code();
            assert!(!matches!(code, "INTERNAL_ERROR" | "NO_LEADER"), "{code}: {text}");
        }
    });
}
