//! Fuzzes bodies and queries: any input is either accepted or rejected with a client error.

use super::form::{self, Json};
use super::query::Query;
use super::{jobs, time};
use crate::api::ApiError;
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
        let (required, or_none) = (Json(body), Json::or_none(body));
        let read = match choice % 10 {
            0 => form::submission(required).map(drop),
            1 => form::bulk(required).map(drop),
            2 => form::cron(required).map(drop),
            3 => form::action_config(required).map(drop),
            4 => form::settings(required).map(drop),
            5 => form::capacity(required).map(drop),
            6 => form::drain_limit(or_none).map(drop),
            7 => form::invitation_time(or_none).map(drop),
            8 => form::pause_reason(or_none).map(drop),
            _ => form::token_request(required).map(drop),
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
            jobs::selection(&query)?;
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
