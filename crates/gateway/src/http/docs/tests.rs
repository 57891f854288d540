//! Compares the document with the table of operations and with the JSON of each response.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "responses use only some of the protobuf kinds"
)]

use std::collections::BTreeSet;

use prost::Message as _;
use prost_reflect::{
    DescriptorPool, DynamicMessage, Kind, MapKey, MessageDescriptor, Value as Field,
};
use stint_proto::v0;

use super::*;

#[test]
fn documents_exactly_the_served_operations() {
    let document = document();
    let paths = document["paths"].as_object().unwrap();
    let described: BTreeSet<_> = paths
        .iter()
        .flat_map(|(path, methods)| {
            let methods = methods.as_object().unwrap().iter();
            methods.map(move |(method, operation)| {
                let id = operation["operationId"].as_str().unwrap().to_owned();
                (path.clone(), method.to_uppercase(), id)
            })
        })
        .collect();
    let actual: BTreeSet<_> = Operation::ALL
        .into_iter()
        .map(|operation| {
            let (method, path) = operation.http();
            (path.to_owned(), method.to_string(), operation.grpc().1.to_owned())
        })
        .collect();
    assert_eq!(described, actual);
}

#[test]
fn names_of_actions_are_not_joined_with_commas() {
    let document = document();
    let parameters = document["paths"]["/stats"]["get"]["parameters"].as_array().unwrap();
    let actions = parameters.iter().find(|it| it["name"] == "actions").unwrap();
    assert_eq!(actions["collectionFormat"], "multi");
}

#[test]
fn every_reference_resolves() {
    fn references(value: &Value, found: &mut Vec<String>) {
        match value {
            Value::Object(fields) => {
                found.extend(fields.get("$ref").and_then(Value::as_str).map(str::to_owned));
                fields.values().for_each(|value| references(value, found));
            }
            Value::Array(values) => values.iter().for_each(|value| references(value, found)),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
    }
    let document = document();
    let mut found = Vec::new();
    references(&document, &mut found);
    assert!(found.len() > 50, "{} references", found.len());
    for reference in found {
        let pointer = reference.strip_prefix('#').unwrap();
        assert!(document.pointer(pointer).is_some(), "{reference}");
    }
}

/// Builds a message with every field set.
fn full(message: &MessageDescriptor) -> DynamicMessage {
    let one = |kind: Kind| match kind {
        Kind::String => Field::String("x".to_owned()),
        Kind::Bool => Field::Bool(true),
        Kind::Uint32 => Field::U32(7),
        Kind::Uint64 => Field::U64(7),
        Kind::Int32 => Field::I32(7),
        Kind::Int64 => Field::I64(7),
        Kind::Double => Field::F64(7.5),
        Kind::Message(inner) => Field::Message(full(&inner)),
        other => panic!("unsupported field kind {other:?}"),
    };
    let mut instance = DynamicMessage::new(message.clone());
    for field in message.fields() {
        let value = match field.kind() {
            Kind::Message(entry) if field.is_map() => {
                let value = one(entry.map_entry_value_field().kind());
                Field::Map([(MapKey::String("x".to_owned()), value)].into())
            }
            kind if field.is_list() => Field::List(vec![one(kind)]),
            kind => one(kind),
        };
        instance.set_field(&field, value);
    }
    instance
}

/// Decodes the named response message and serializes it as JSON.
fn json_of(name: &str, bytes: &[u8]) -> Value {
    macro_rules! one_of {
        ($($response:ident)*) => {
            match name {
                $(stringify!($response) => json!(v0::$response::decode(bytes).unwrap()),)*
                _ => panic!("add the response {name} to this list"),
            }
        };
    }
    one_of!(
        Job ListJobsResponse BulkJobsResponse GetJobLogsResponse ListJobAttemptsResponse
        Run ListRunsResponse ListFailuresResponse ListWorkersResponse Queue ListQueuesResponse
        Cron ListCronsResponse GetCronHistoryResponse PreviewScheduleResponse
        Backfill StartBackfillResponse Maintenance ListMaintenanceResponse
        RunStats ListRunSummariesResponse Overview GetTimelineResponse
        Action ListActionsResponse ActionConfig ListActionConfigsResponse ClusterSettings
        GetDeclarationsResponse DeclareResponse ListRevisionsResponse GetRevisionResponse ListTeamsResponse
        GetAttentionResponse Check ListChecksResponse CreateCheckUrlResponse ListNotifiersResponse
        ListJobNotificationsResponse SubmitJobsResponse InviteWorkerResponse
        GetClusterStatusResponse GetStatisticsResponse DiagnosticsResponse InviteReplicaResponse
        ListInvitationsResponse Authority ResetTimeResponse
        ListSecretsResponse SetSecretResponse RotateSecretKeyResponse
        CreateTokenResponse ListTokensResponse Caller ListAuditResponse WatchResponse WaitJobsResponse
    )
}

/// Checks that a message, its JSON and its schema have the same fields and types.
fn compare(document: &Value, schema: &Value, json: &Value, message: &MessageDescriptor) {
    let schema = match schema["$ref"].as_str() {
        Some(reference) => document.pointer(reference.trim_start_matches('#')).unwrap(),
        None => schema,
    };
    let name = message.name();
    let is = |kind: &str| assert_eq!(schema["type"], kind, "{name}: {json}");
    match json {
        Value::String(_) => is("string"),
        Value::Bool(_) => is("boolean"),
        Value::Number(number) if number.is_f64() => is("number"),
        Value::Number(_) => is("integer"),
        Value::Null => panic!("{name} has a field without a value"),
        Value::Array(items) => {
            is("array");
            for item in items {
                compare(document, &schema["items"], item, message);
            }
        }
        Value::Object(entries) if schema["additionalProperties"].is_object() => {
            let schema = &schema["additionalProperties"];
            for entry in entries.values() {
                compare(document, schema, entry, message);
            }
        }
        Value::Object(fields) => {
            let actual: BTreeSet<_> =
                message.fields().map(|it| it.json_name().to_owned()).collect();
            let described = schema["properties"].as_object().unwrap().keys().cloned();
            let only_in_json = if message.name() == "Job" { "warnings" } else { "ignored" };
            let described = described.filter(|name| name != only_in_json).collect::<BTreeSet<_>>();
            assert_eq!(
                fields.keys().cloned().collect::<BTreeSet<_>>(),
                actual,
                "the JSON of {name}"
            );
            assert_eq!(described, actual, "the schema of {name}");
            for field in message.fields() {
                let kind = field.kind();
                let inner = kind.as_message().filter(|_| !field.is_map()).unwrap_or(message);
                let name = field.json_name();
                compare(document, &schema["properties"][name], &fields[name], inner);
            }
        }
    }
}

#[test]
fn response_schemas_match_the_json() {
    let document = document();
    let pool = DescriptorPool::decode(v0::DESCRIPTORS).unwrap();
    for operation in Operation::ALL {
        let (service, name) = operation.grpc();
        let service = pool.get_service_by_name(service).unwrap();
        let response = service.methods().find(|method| method.name() == name).unwrap().output();
        let (method, path) = operation.http();
        let described = &document["paths"][path][method.as_str().to_lowercase()];
        let responses = described["responses"].as_object().unwrap();
        let (_, success) = responses.iter().find(|(status, _)| status.starts_with('2')).unwrap();
        let schema = match &success["schema"] {
            Value::Null => {
                assert_eq!(response.fields().len(), 0, "{name}");
                continue;
            }
            file if file["type"] == "file" => continue,
            schema => schema,
        };
        let json = json_of(response.name(), &full(&response).encode_to_vec());
        if operation == Operation::GetJobLogs {
            compare(
                &document,
                schema,
                &json["lines"],
                &pool.get_message_by_name("stint.v0.LogLine").unwrap(),
            );
            continue;
        }
        compare(&document, schema, &json, &response);
        // A field must be `required` exactly if it is present even in an empty message.
        let empty = json_of(response.name(), &[]);
        let reference = schema["$ref"].as_str().unwrap().trim_start_matches('#');
        let required = document.pointer(reference).unwrap()["required"].as_array().unwrap();
        for always in empty.as_object().unwrap().keys() {
            assert!(
                required.contains(&json!(always)),
                "{}.{always} is always present but not required",
                response.name()
            );
        }
        for always in required.iter().map(|item| item.as_str().unwrap()) {
            let field = response.get_field_by_json_name(always).unwrap();
            // A required timestamp has no default value, so it is missing from an empty message.
            let is_present = empty.get(always).is_some() || field.kind().as_message().is_some();
            assert!(is_present, "{}.{always} may be absent", response.name());
        }
    }
}

fn rule(field: &str) -> &'static stint_proto::schema::Rule {
    let (message, field) = field.split_once('.').unwrap();
    stint_proto::schema::rule(message, field).unwrap()
}

#[test]
fn rules_list_the_values_that_the_code_has() {
    use stint_core::{Missed, Overlap, Prefer, Role, SkipReason, Status};
    let mut statuses = Status::ALL.map(Status::name).to_vec();
    assert_eq!(rule("Job.status").values, statuses);
    statuses.retain(|name| *name != Status::Deleted.name());
    assert_eq!(rule("ListJobsRequest.status").values, statuses);
    assert_eq!(rule("Job.prefer").values, Prefer::ALL.map(Prefer::name));
    assert_eq!(rule("Cron.missed").values, Missed::ALL.map(Missed::name));
    assert_eq!(rule("Cron.overlap").values, Overlap::ALL.map(Overlap::name));
    assert_eq!(rule("CronTick.skip_reason").values, SkipReason::ALL.map(SkipReason::name));
    assert_eq!(rule("Job.when").values, stint_core::When::ALL.map(stint_core::When::name));
    let states = stint_core::StepState::ALL.map(stint_core::StepState::name);
    assert_eq!(rule("RunStep.state").values, states);
    assert_eq!(rule("Token.role").values[1..], Role::ALL.map(Role::name));
}

#[test]
fn rules_state_the_limits_that_the_code_enforces() {
    use stint_core::limits as core;

    use crate::limits;
    let check = |fields: &str, limit: &dyn std::fmt::Display| {
        for field in fields.split_whitespace() {
            let stated = rule(field).max_items.or(rule(field).max_length).or(rule(field).maximum);
            assert_eq!(stated.unwrap().to_string(), limit.to_string(), "{field}");
        }
    };
    let named = "SubmitJobRequest.action PutCronRequest.action PutActionConfigRequest.action \
                 PreviewScheduleRequest.action CreateTokenRequest.user PutCronRequest.time_zone";
    check(named, &core::NAME_BYTES_MAX);
    check("Cron.name", &core::CRON_NAME_BYTES_MAX);
    check("PutCronRequest.schedule PreviewScheduleRequest.schedule", &core::SCHEDULE_BYTES_MAX);
    check("PutCronRequest.except PutCronRequest.only", &core::CRON_CALENDARS_MAX);
    check("SubmitJobRequest.retries PutCronRequest.retries", &core::RETRIES_MAX);
    check("SubmitJobRequest.unique_key", &core::UNIQUE_KEY_BYTES_MAX);
    check("Job.priority SubmitJobRequest.priority", &stint_core::Priority::MAX.level());
    check("Job.where", &core::SELECTOR_BYTES_MAX);
    check("SubmitJobsRequest.jobs WaitJobsRequest.ids", &core::BATCH_MAX);
    check("CreateTokenRequest.description", &core::DESCRIPTION_BYTES_MAX);
    check("PauseQueueRequest.reason", &core::PAUSE_REASON_BYTES_MAX);
    check("ListJobAttemptsResponse.attempts", &core::ATTEMPTS_MAX);
    check("WaitDetail.job_ids WaitDetail.worker_ids", &core::WAIT_NAMES_MAX);
    check("SubmitJobRequest.after", &core::PREDECESSORS_MAX);
    check("DecideJobRequest.comment", &core::APPROVAL_TEXT_BYTES_MAX);
    check("Job.attempts", &limits::ATTEMPTS_SHOWN);
    check("ListRunSummariesRequest.actions ListRunSummariesRequest.crons", &limits::SUMMARIES_MAX);
    check("RunStats.runs", &stint_core::Stats::RUNS_MAX);
    check("RunStats.hours", &stint_core::Stats::HOURS_MAX);
    check("RunStats.days", &stint_core::Stats::DAYS_MAX);
    check("RunSummary.runs", &stint_core::Stats::SUMMARY_RUNS);
    check("BulkJobsResponse.ids", &limits::BULK_IDS_SHOWN);
    check("ListJobsRequest.text JobFilter.text", &limits::TEXT_BYTES_MAX);
    check("ListJobsRequest.start ListAuditRequest.start", &limits::START_MAX);
    check("PreviewScheduleRequest.count", &limits::PREVIEW_MAX);
    check("ChangeSettingsRequest.job_history_to_keep", &limits::HISTORY_TO_KEEP_MAX);
    assert_eq!(rule("ListJobsRequest.limit").default_value, limits::PAGE_DEFAULT.to_string());
}
