//! Generates JSON schemas from protobuf messages.

use prost_types::FieldDescriptorProto;
use prost_types::field_descriptor_proto::{Label, Type};
use serde_json::{Map, Value, json};
use stint_proto::{MAPS, type_of};

use super::messages::{Message, Package};
use super::rules;
use crate::operation::Operation;

/// Definition names that are not derived from the message name.
const NAMES: &[(&str, &str)] = &[
    ("SubmitJobRequest", "JobSubmission"),
    ("SubmitJobsRequest", "Batch"),
    ("SubmitJobsResponse", "SubmittedJobs"),
    ("InviteWorkerRequest", "WorkerInvitationRequest"),
    ("InviteWorkerResponse", "WorkerInvitation"),
    ("ListJobAttemptsResponse", "Attempts"),
    ("GetJobLogsResponse", "LogLines"),
    ("GetRevisionResponse", "RevisionDetails"),
    ("ResumeJobRequest", "RunResume"),
    ("DecideJobRequest", "ApprovalDecision"),
    ("BulkJobsRequest", "BulkForm"),
    ("BulkJobsResponse", "Bulk"),
    ("SetWorkerCapacityRequest", "WorkerCapacity"),
    ("DrainWorkerRequest", "WorkerDrain"),
    ("PauseQueueRequest", "QueuePause"),
    ("StartMaintenanceRequest", "MaintenanceStart"),
    ("ListMaintenanceResponse", "MaintenanceList"),
    ("PutCronRequest", "CronCreate"),
    ("PreviewScheduleResponse", "Preview"),
    ("PutActionConfigRequest", "ActionConfigCreate"),
    ("DeclareRequest", "DeclarationsText"),
    ("DeclareResponse", "Declared"),
    ("ClusterSettings", "Settings"),
    ("ChangeSettingsRequest", "SettingsChange"),
    ("InviteReplicaRequest", "InvitationRequest"),
    ("InviteReplicaResponse", "Invitation"),
    ("CreateTokenRequest", "TokenRequest"),
    ("CreateTokenResponse", "NewToken"),
    ("WatchResponse", "WatchMessage"),
];

/// Where a value is used, which determines what counts as absent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Usage {
    /// In a response. No value counts as absent.
    Response,
    /// In a request body. Null and the empty string count as absent.
    Body,
    /// In a query string. The empty string counts as absent.
    Query,
}

/// The document's `definitions`: request, response and nested messages.
pub(super) struct Definitions<'a> {
    pub(super) package: &'a Package,
    pub(super) made: Map<String, Value>,
}

impl<'a> Definitions<'a> {
    pub(super) fn new(package: &'a Package) -> Self {
        Self { package, made: Map::new() }
    }

    /// Returns the schema of an operation's response, or `None` if it has no body.
    pub(super) fn response_schema(&mut self, operation: Operation, message: &str) -> Option<Value> {
        if operation == Operation::Backup {
            return Some(json!({"type": "file"}));
        }
        let is_empty = self.package.message(message).descriptor.field.is_empty();
        (!is_empty).then(|| self.reference(message, Usage::Response, &[]))
    }

    /// Returns a `$ref` to a message, and creates its definition if necessary. Fields that the request
    /// carries outside its body are omitted.
    pub(super) fn reference(&mut self, message: &str, usage: Usage, elsewhere: &[&str]) -> Value {
        let name = NAMES.iter().find(|(key, _)| *key == message).map_or_else(
            || {
                let name = message.trim_start_matches("List").trim_start_matches("Get");
                name.trim_end_matches("Response")
            },
            |(_, name)| name,
        );
        if !self.made.contains_key(name) {
            let message = self.package.message(message);
            let schema = match message.descriptor.field.as_slice() {
                // The gRPC stream of pages is a single array over HTTP.
                [lines] if name == "LogLines" => self.field(message, lines, usage),
                _ => self.object(message, usage, elsewhere),
            };
            self.made.insert(name.to_owned(), schema);
        }
        json!({"$ref": format!("#/definitions/{name}")})
    }

    /// Marks the definition behind a reference as accepting no other fields.
    pub(super) fn close(&mut self, reference: &Value) {
        let name = reference["$ref"].as_str().and_then(|path| path.rsplit('/').next());
        if let Some(schema) = name.and_then(|name| self.made.get_mut(name)) {
            schema["additionalProperties"] = false.into();
        }
    }

    fn object(&mut self, message: &'a Message, usage: Usage, elsewhere: &[&str]) -> Value {
        let (mut required, mut properties) = (Vec::new(), Map::new());
        for (field, comment) in self.package.fields(message) {
            if elsewhere.contains(&field.name()) {
                continue;
            }
            let rule = message.rule(field);
            let (is_present, may_be_null) = if usage == Usage::Response {
                // An unset map is null. Any other unset field is omitted.
                let is_optional = field.proto3_optional();
                let is_present =
                    !rule.omit_empty && (!is_optional || MAPS.contains(&type_of(field)));
                (is_present || rule.required, is_present && is_optional)
            } else {
                (rule.required, !rule.required)
            };
            if is_present {
                required.push(field.json_name());
            }
            let mut schema = self.field(message, field, usage);
            // Swagger ignores the siblings of `$ref`.
            if schema.get("$ref").is_none() {
                describe(&mut schema, &describe_field(message, field, comment, usage));
                if may_be_null {
                    schema["x-nullable"] = true.into();
                }
            }
            properties.insert(field.json_name().to_owned(), schema);
        }
        let mut schema = json!({"type": "object", "properties": properties});
        describe(&mut schema, &message.comment);
        if !required.is_empty() {
            schema["required"] = required.into();
        }
        schema
    }

    /// Returns a field's schema without its description.
    pub(super) fn field(
        &mut self,
        message: &'a Message,
        field: &'a FieldDescriptorProto,
        usage: Usage,
    ) -> Value {
        let rule = message.rule(field);
        let entry =
            message.descriptor.nested_type.iter().find(|item| item.name() == type_of(field));
        let element = entry.and_then(|entry| entry.field.last()).unwrap_or(field);
        let mut value = self.value(element, usage);
        rules::constrain_value(&mut value, rule);
        if entry.is_some() && usage == Usage::Body {
            value["x-nullable"] = true.into();
        }
        let mut all = if entry.is_some() {
            json!({"type": "object", "additionalProperties": value})
        } else if field.label() == Label::Repeated || rule.comma_separated && usage == Usage::Query
        {
            json!({"type": "array", "items": value})
        } else {
            value
        };
        rules::constrain_field(&mut all, rule);
        all
    }

    /// Returns the schema of one element of a field.
    fn value(&mut self, field: &'a FieldDescriptorProto, usage: Usage) -> Value {
        match (field.r#type(), type_of(field)) {
            (Type::String, _) => json!({"type": "string"}),
            (Type::Bool, _) => json!({"type": "boolean"}),
            (Type::Double, _) => json!({"type": "number", "format": "double"}),
            // A query accepts any number, and a format would declare some of them too large.
            (Type::Uint32 | Type::Uint64, _) if usage == Usage::Query => {
                json!({"type": "integer", "minimum": 0})
            }
            (Type::Uint32 | Type::Uint64, _) => {
                json!({"type": "integer", "format": "int64", "minimum": 0})
            }
            (Type::Message, "Timestamp") => match usage {
                Usage::Response => rules::time(),
                // The empty string means absent, which the `date-time` format does not allow.
                Usage::Body => json!({"type": "string"}),
                Usage::Query => json!({"type": "string", "format": "date-time"}),
            },
            (Type::Message, map) if MAPS.contains(&map) => {
                let message = self.package.message(map);
                let entries =
                    message.descriptor.field.first().expect("a map wrapper has one field");
                self.field(message, entries, usage)
            }
            (Type::Message, inner) if usage == Usage::Response => self.reference(inner, usage, &[]),
            (Type::Message, inner) => self.object(self.package.message(inner), usage, &[]),
            _ => json!({"type": "integer", "format": "int64"}),
        }
    }
}

/// Sets the description, unless it is empty.
pub(super) fn describe(schema: &mut Value, text: &str) {
    if !text.is_empty() {
        schema["description"] = text.into();
    }
}

/// Returns a field's description: its comment, plus the syntax of durations and times.
pub(super) fn describe_field(
    message: &Message,
    field: &FieldDescriptorProto,
    comment: &str,
    usage: Usage,
) -> String {
    let grammar = if message.rule(field).duration {
        "A duration in Go's syntax, plus d for days and w for weeks (30s, 1h30m, 7d)."
    } else if type_of(field) == "Timestamp" && usage == Usage::Body {
        "An RFC 3339 time. An empty string counts as absent."
    } else {
        ""
    };
    format!("{comment} {grammar}").trim().to_owned()
}
