//! Fuzzes bodies and queries: any input is either accepted or rejected with a client error.

use super::tests::{job, put_cron, request};
use super::*;
use crate::http::time;
use crate::parse;

/// Asserts that the error blames the client, and that its size does not grow with the input.
fn assert_client_error(refused: &ApiError) {
    let text = refused.to_string();
    assert!(!text.is_empty() && text.len() < 2_048, "{text}");
    let code = refused.code();
    assert!(!matches!(code, "INTERNAL_ERROR" | "NO_LEADER"), "{code}: {text}");
}

#[test]
fn a_json_body_is_read_or_refused_by_the_clients_own_fault() {
    bolero::check!().for_each(|bytes| {
        let Some((choice, body)) = bytes.split_first() else { return };
        let read = match choice % 10 {
            0 => job(body).map(drop),
            1 => request::<v0::BulkJobsRequest>(Operation::BulkJobs, body).map(drop),
            2 => put_cron(body).map(drop),
            3 => request::<v0::PutActionConfigRequest>(Operation::PutActionConfig, body).map(drop),
            4 => request::<v0::ChangeSettingsRequest>(Operation::ChangeSettings, body).map(drop),
            5 => request::<v0::SetWorkerCapacityRequest>(Operation::SetWorkerCapacity, body)
                .map(drop),
            6 => request::<v0::DrainWorkerRequest>(Operation::DrainWorker, body).map(drop),
            7 => request::<v0::InviteWorkerRequest>(Operation::InviteWorker, body).map(drop),
            8 => batch::batch(body).map(drop),
            _ => request::<v0::CreateTokenRequest>(Operation::CreateToken, body).map(drop),
        };
        if let Err(refused) = read {
            assert_client_error(&refused);
        }
    });
}

#[test]
fn a_query_is_read_or_refused_by_the_clients_own_fault() {
    bolero::check!().for_each(|bytes| {
        let text = String::from_utf8_lossy(bytes);
        let read = Query::parse(&text).and_then(|query| {
            let mut fields = Fields::default();
            for field in v0::ListJobsRequest::FIELDS {
                fields.add(field, query_value(&query, field)?);
            }
            fields.into_request::<v0::ListJobsRequest>()?;
            query.number("limit")?;
            query.boolean("stream")?;
            parse::timeout("deadline", query.text("deadline"))?;
            time::parse("at", query.text("at"))?;
            parse::job_id(query.text("id"))?;
            parse::worker_id(query.text("worker")).map(drop)
        });
        if let Err(refused) = read {
            assert_client_error(&refused);
        }
    });
}
