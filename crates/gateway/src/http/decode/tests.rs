//! Tests of parsing literal request bodies, and of the errors for invalid ones.

use stint_core::{CapacityMap, Parameters, Timestamp};

use super::*;
use crate::http::docs::document;

fn read(body: &str) -> Result<Submission, ApiError> {
    job(body.as_bytes())
}

pub(super) fn job(body: &[u8]) -> Result<Submission, ApiError> {
    let fields = body_fields(Operation::SubmitJob, v0::SubmitJobRequest::FIELDS, body)?;
    Submission::from_request(fields.into_request()?)
}

pub(super) fn put_cron(body: &[u8]) -> Result<v0::PutCronRequest, ApiError> {
    cron(body_fields(Operation::PutCron, v0::PutCronRequest::FIELDS, body)?)
}

pub(super) fn request<M: Request>(operation: Operation, body: &[u8]) -> Result<M, ApiError> {
    body_fields(operation, M::FIELDS, body)?.into_request()
}

fn bulk(body: &[u8]) -> Result<v0::BulkJobsRequest, ApiError> {
    request(Operation::BulkJobs, body)
}

#[test]
fn accepts_minimal_bodies_from_real_clients() {
    let all_default = read(r#"{"action":"poll_mirror"}"#).unwrap();
    assert_eq!(all_default.spec.action, "poll_mirror");
    assert_eq!(all_default.spec.parameters, None);
    assert_eq!(all_default.spec.capacity_map, None);
    assert_eq!(all_default.spec.deadline, None);
    assert_eq!(all_default.spec.stop_timeout, None);
    assert_eq!((all_default.retries, all_default.scheduled_at), (None, None));
    let with_nulls = r#"{"action":"poll_mirror","parameters":null,"retries":null,
        "capacityMap":null,"deadline":null,"stopTimeout":null,"scheduledAt":null,
        "unknown":{"deeper":[1,2]}}"#;
    assert_eq!(read(with_nulls).unwrap(), all_default);
    let with_empty = r#"{"action":"poll_mirror","deadline":"","stopTimeout":"","scheduledAt":""}"#;
    assert_eq!(read(with_empty).unwrap(), all_default);
}

#[test]
fn every_field_is_read() {
    let submission = read(
        r#"{"action":"scan_check_single","retries":2,"capacityMap":{"scan":1},
            "parameters":{"SHA256SUM":"1bac","Empty":null},"deadline":"1h30m","stopTimeout":"1.5s",
            "scheduledAt":"2017-02-17T03:09:47.771+02:00"}"#,
    )
    .unwrap();
    assert_eq!(submission.spec.action, "scan_check_single");
    assert_eq!(submission.retries, Some(2));
    let capacity = submission.spec.capacity_map.unwrap();
    assert_eq!(capacity.iter().collect::<Vec<_>>(), [("scan", 1)]);
    let parameters = submission.spec.parameters.unwrap();
    assert_eq!(parameters.iter().collect::<Vec<_>>(), [("Empty", ""), ("SHA256SUM", "1bac")]);
    assert_eq!(submission.spec.deadline.unwrap().text(), "1h30m");
    assert_eq!(submission.spec.stop_timeout.unwrap().span().as_ms(), 1_500);
    assert_eq!(submission.scheduled_at, Some(Timestamp::from_ms(1_487_293_787_771)));
}

#[test]
fn empty_map_differs_from_an_omitted_map() {
    let submission = read(r#"{"action":"a","capacityMap":{},"parameters":{}}"#).unwrap();
    assert_eq!(submission.spec.capacity_map, Some(CapacityMap::default()));
    assert_eq!(submission.spec.parameters, Some(Parameters::new()));
}

#[test]
fn type_errors_show_the_received_value() {
    for (field, expected, got) in [
        (r#""action":7"#, "a string", "the number 7"),
        (r#""action":["a"]"#, "a string", "an array"),
        (r#""parameters":"A=b""#, "an object of strings", r#"the string "A=b""#),
        (r#""parameters":[]"#, "an object of strings", "an array"),
        (r#""retries":"1""#, "an integer from 0 to 1000", r#"the string "1""#),
        (r#""retries":-1"#, "an integer from 0 to 1000", "the number -1"),
        (r#""retries":1.5"#, "an integer from 0 to 1000", "the number 1.5"),
        (r#""retries":4294967296"#, "an integer from 0 to 1000", "the number 4294967296"),
        (r#""capacityMap":1"#, "an object of integers", "the number 1"),
        (r#""deadline":5"#, "a string", "the number 5"),
        (r#""deadline":"5""#, "a duration like 30s, 1h30m, 7d or 300ms", r#""5""#),
        (r#""stopTimeout":"-5s""#, "a duration that is not negative", r#""-5s""#),
        (r#""stopTimeout":false"#, "a string", "the boolean false"),
        (r#""scheduledAt":0"#, "a string", "the number 0"),
        (r#""scheduledAt":{}"#, "a string", "an object"),
    ] {
        let error = read(&format!(r#"{{"action":"noop",{field}}}"#)).unwrap_err();
        let name = field.split('"').nth(1).unwrap();
        let message = format!("{name}: expected {expected}, got {got}");
        assert_eq!((error.code(), error.to_string()), ("INVALID_PARAMETERS", message));
    }
    for (field, message) in [
        (r#""parameters":{"A":1}"#, "parameters.A: expected a string, got the number 1"),
        (
            r#""capacityMap":{"scan":"1"}"#,
            r#"capacityMap.scan: expected an integer of at least 0, got the string "1""#,
        ),
        (
            r#""capacityMap":{"scan":-1}"#,
            "capacityMap.scan: expected an integer of at least 0, got the number -1",
        ),
        (
            r#""capacityMap":{"scan":1.0}"#,
            "capacityMap.scan: expected an integer of at least 0, got the number 1.0",
        ),
    ] {
        let error = read(&format!(r#"{{"action":"noop",{field}}}"#)).unwrap_err();
        assert_eq!((error.code(), error.to_string().as_str()), ("INVALID_PARAMETERS", message));
    }
}

#[test]
fn errors_truncate_long_values() {
    let long = "x".repeat(100_000);
    let body = format!(r#"{{"action":"noop","capacityMap":{{"{long}":"{long}"}}}}"#);
    let message = read(&body).unwrap_err().to_string();
    assert!(message.len() < 300, "{} bytes", message.len());
}

#[test]
fn rejects_bodies_that_are_not_objects() {
    let code = |bytes: &[u8]| job(bytes).unwrap_err();
    for (bytes, message) in [
        (&b""[..], "the body is empty; a JSON object is needed"),
        (b"[]", "the body is an array, not an object"),
        (b"null", "the body is null, not an object"),
        (b"\"x\"", "the body is the string \"x\", not an object"),
    ] {
        assert_eq!(code(bytes), ApiError::InvalidJson(message.to_owned()));
    }
    for bytes in [
        &b"{"[..],
        b"{\"action\":}",
        b"{\"action\":\"a\"} x",
        b"{'action':'a'}",
        b"{\"action\":\"\\ud800\"}",
        b"{\"action\":\"a\",}",
    ] {
        let error = code(bytes);
        assert_eq!(error.code(), "INVALID_JSON", "{error}");
        assert!(error.to_string().starts_with("the body is not JSON: "), "{error}");
    }
    for (bytes, invalid) in [(&b"{\"action\":\"\xff\"}"[..], "not UTF-8"), (b"\0", "not UTF-8")] {
        let error = code(bytes);
        assert_eq!(error.code(), "INVALID_JSON", "{error}");
        assert!(error.to_string().contains(invalid), "{error}");
    }
    let by_windows = "\u{feff}{\r\n\u{a0}\"action\": \"noop\"}\r\n";
    assert_eq!(read(by_windows).unwrap().spec.action, "noop");
}

#[test]
fn depth_limit_ignores_brackets_in_strings() {
    let nested =
        |depth: usize| format!(r#"{{"x":{}{}}}"#, "[".repeat(depth - 1), "]".repeat(depth - 1));
    assert!(read(&nested(64)).is_ok());
    let error = read(&nested(65)).unwrap_err();
    assert_eq!(error, ApiError::InvalidJson("the body is nested deeper than 64".to_owned()));
    let error = read(&"[".repeat(1_000_000)).unwrap_err();
    assert_eq!(error.code(), "INVALID_JSON");
    let harmless = format!(r#"{{"x":"\"{}\\"}}"#, "[{".repeat(1_000));
    assert!(read(&harmless).is_ok());
}

#[test]
fn unknown_fields_are_skipped_but_must_be_valid_json() {
    let large = "0,".repeat(400_000);
    assert_eq!(
        read(&format!(r#"{{"x":[{large}0],"action":"noop"}}"#)).unwrap().spec.action,
        "noop"
    );
    for (body, expected) in [
        (r#"{"x":[1,],"action":"noop"}"#, "INVALID_JSON"),
        (r#"{"action":"noop","x":{"y"}}"#, "INVALID_JSON"),
        (r#"{"action":"noop","x":nul}"#, "INVALID_JSON"),
        (r#"{"action":"noop","x":1} []"#, "INVALID_JSON"),
        (r#"[{"x":1}]"#, "INVALID_JSON"),
    ] {
        assert_eq!(read(body).unwrap_err().code(), expected, "{body}");
    }
    let last = r#"{"action":"first","x":{"action":"inner"},"action":"last"}"#;
    assert_eq!(read(last).unwrap().spec.action, "last");
}

#[test]
fn names_ignore_case_and_the_last_duplicate_wins() {
    let job =
        read(r#"{"Action":"noop","SCHEDULEDAT":"2031-01-01T00:00:00Z","Retries":3}"#).unwrap();
    assert_eq!((job.spec.action.as_str(), job.retries), ("noop", Some(3)));
    assert_eq!(job.scheduled_at, Some(Timestamp::from_ms(1_924_992_000_000)));
    let berlin = br#"{"action":"noop","schedule":"30 3 * * *","timezone":"Europe/Berlin"}"#;
    assert_eq!(put_cron(berlin).unwrap().time_zone, "Europe/Berlin");
    let twice = r#"{"retries":1,"Retries":2,"action":"a","ACTION":"b"}"#;
    let twice = read(twice).unwrap();
    assert_eq!((twice.spec.action.as_str(), twice.retries), ("b", Some(2)));
    let filter = br#"{"operation":"cancel","Filter":{"Status":"waiting"}}"#;
    assert_eq!(bulk(filter).unwrap().filter.unwrap().status, "waiting");
    // Parameter names stay case-sensitive, because the job's command reads them.
    let parameters = read(r#"{"action":"a","Parameters":{"Action":"x","action":"y"}}"#).unwrap();
    assert_eq!(parameters.spec.parameters.unwrap().len(), 2);
}

#[test]
fn misspelled_names_are_rejected_with_a_suggestion() {
    for (sent, meant) in [
        ("scheduled_at", "scheduledAt"),
        ("capacity-map", "capacityMap"),
        ("retires", "retries"),
        ("parameter", "parameters"),
        ("expires", "expiresAt"),
        ("expiresIn", "expiresAt"),
        ("sheduledAt", "scheduledAt"),
    ] {
        let error = read(&format!(r#"{{"action":"noop","{sent}":null}}"#)).unwrap_err();
        let message = format!("{sent}: there is no such field; do you mean {meant}?");
        assert_eq!((error.code(), error.to_string()), ("INVALID_PARAMETERS", message));
    }
    let error = bulk(br#"{"operation":"cancel","filter":{"statuss":"waiting"}}"#);
    let message = "filter.statuss: there is no such field; do you mean filter.status?";
    assert_eq!(error.unwrap_err().to_string(), message);
    for other in ["x", "option", "schedule", "retry_policy", "runAs", "任务", ""] {
        assert!(read(&format!(r#"{{"action":"noop","{other}":1}}"#)).is_ok(), "{other}");
    }
}

#[test]
fn responses_are_valid_request_bodies() {
    let document = document();
    let response = |name: &str| {
        let fields = document["definitions"][name]["properties"].as_object().unwrap().keys();
        let fields: serde_json::Map<_, _> = fields.map(|it| (it.clone(), Value::Null)).collect();
        serde_json::to_vec(&fields).unwrap()
    };
    for name in ["Job", "Cron"] {
        job(&response(name)).unwrap();
    }
    put_cron(&response("Cron")).unwrap();
    request::<v0::SetWorkerCapacityRequest>(Operation::SetWorkerCapacity, &response("Worker"))
        .unwrap();
    request::<v0::PutActionConfigRequest>(Operation::PutActionConfig, &response("ActionConfig"))
        .unwrap();
    // `ignored` appears only in the response to a change, and only if it is not empty.
    let (known, body) = (v0::ChangeSettingsRequest::FIELDS, response("Settings"));
    assert_eq!(body_fields(Operation::ChangeSettings, known, &body).unwrap().unknown, ["ignored"]);
}

#[test]
fn explicit_zero_retries_disable_a_crons_retries() {
    for (fields, no_retries) in [
        ("", false),
        (r#""retries":0"#, true),
        (r#""retries":2"#, false),
        (r#""retries":0,"noRetries":false"#, false),
        (r#""noRetries":true"#, true),
    ] {
        let cron = put_cron(format!("{{{fields}}}").as_bytes()).unwrap();
        assert_eq!(cron.no_retries, no_retries, "{fields}");
    }
    assert!(put_cron(br#"{"retries":2,"noRetries":true}"#).is_err());
}

#[test]
fn queries_accept_numbers_beyond_32_bits() {
    let value = |name: &str| {
        let field = v0::ListJobsRequest::FIELDS.iter().find(|field| field.name == name).unwrap();
        query_value(&Query::parse(&format!("{name}=5000000000")).unwrap(), field)
    };
    assert_eq!(value("limit"), Ok(u32::MAX.into()));
    let message = "start: expected an integer of at most 1000000, got 5000000000";
    assert_eq!(value("start").unwrap_err().to_string(), message);
}
