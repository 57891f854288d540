//! Messages as schemas of their JSON.

use prost_types::FieldDescriptorProto;
use prost_types::field_descriptor_proto::{Label, Type};
use serde_json::{Map, Value, json};
use stint_proto::{MAPS, Presence, type_of};

use super::messages::{Message, Package};
use super::rules;
use crate::operation::Operation;

/// What messages are called in the document, where it is not their name.
const NAMES: &[(&str, &str)] = &[
    ("SubmitJobRequest", "JobSubmission"),
    ("SubmitJobsRequest", "Batch"),
    ("SubmitJobsResponse", "SubmittedJobs"),
    ("InviteWorkerRequest", "WorkerInvitationRequest"),
    ("InviteWorkerResponse", "WorkerInvitation"),
    ("ListJobAttemptsResponse", "Attempts"),
    ("GetJobLogsResponse", "LogLines"),
    ("BulkJobsRequest", "BulkForm"),
    ("BulkJobsResponse", "Bulk"),
    ("SetWorkerCapacityRequest", "WorkerCapacity"),
    ("DrainWorkerRequest", "WorkerDrain"),
    ("PauseQueueRequest", "QueuePause"),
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

/// Where a value stands, which says what is as good as none there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Usage {
    /// Nothing is.
    Answer,
    /// Null is, and the empty text.
    Body,
    /// The empty text is.
    Query,
}

/// The definitions of the document: messages that are answered or sent, and those within them.
pub(super) struct Definitions<'a> {
    pub(super) package: &'a Package,
    pub(super) made: Map<String, Value>,
}

impl<'a> Definitions<'a> {
    pub(super) fn new(package: &'a Package) -> Self {
        Self { package, made: Map::new() }
    }

    /// What an operation answers with, if it says anything.
    pub(super) fn answer(&mut self, operation: Operation, message: &str) -> Option<Value> {
        if operation == Operation::Backup {
            return Some(json!({"type": "file"}));
        }
        let is_empty = self.package.message(message).descriptor.field.is_empty();
        (!is_empty).then(|| self.reference(message, Usage::Answer, &[]))
    }

    /// What refers to the definition of a message, which is made if there is none. A body has none of the
    /// fields that are elsewhere in the request.
    pub(super) fn reference(&mut self, message: &str, place: Usage, elsewhere: &[&str]) -> Value {
        let name = NAMES.iter().find(|(of, _)| *of == message).map_or_else(
            || {
                let name = message.trim_start_matches("List").trim_start_matches("Get");
                name.trim_end_matches("Response")
            },
            |(_, name)| name,
        );
        if !self.made.contains_key(name) {
            let message = self.package.message(message);
            let schema = match message.descriptor.field.as_slice() {
                // What comes in many messages over gRPC is one array over HTTP.
                [lines] if name == "LogLines" => self.field(message, lines, place),
                _ => self.object(message, place, elsewhere),
            };
            self.made.insert(name.to_owned(), schema);
        }
        json!({"$ref": format!("#/definitions/{name}")})
    }

    fn object(&mut self, message: &'a Message, place: Usage, elsewhere: &[&str]) -> Value {
        let (mut required, mut properties) = (Vec::new(), Map::new());
        for (field, comment) in self.package.fields(message) {
            if elsewhere.contains(&field.name()) {
                continue;
            }
            let (is_there, may_be_null) = if place == Usage::Answer {
                let presence = Presence::of(&message.descriptor, field);
                (presence != Presence::IfAny, presence == Presence::OrNull)
            } else {
                let is_needed = rules::is_needed(message.descriptor.name(), field.name());
                (is_needed, !is_needed)
            };
            if is_there {
                required.push(field.json_name());
            }
            let mut schema = self.field(message, field, place);
            // What refers to a definition says nothing beside it.
            if schema.get("$ref").is_none() {
                describe(&mut schema, &said(message, field, comment, place));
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

    /// A field with all of its values, without what is said of it.
    pub(super) fn field(
        &mut self,
        message: &'a Message,
        field: &'a FieldDescriptorProto,
        place: Usage,
    ) -> Value {
        let name = message.descriptor.name();
        let entry = message.descriptor.nested_type.iter().find(|it| it.name() == type_of(field));
        let of_one = entry.and_then(|entry| entry.field.last()).unwrap_or(field);
        let mut value = self.value(of_one, place);
        let (of_value, of_all) = rules::of(name, field.name());
        put(&mut value, of_value);
        if entry.is_some() && place == Usage::Body {
            put(&mut value, json!({"x-nullable": true}));
        }
        let mut all = if entry.is_some() {
            json!({"type": "object", "additionalProperties": value})
        } else if field.label() == Label::Repeated {
            json!({"type": "array", "items": value})
        } else {
            value
        };
        put(&mut all, of_all);
        all
    }

    /// One value of the type of a field.
    fn value(&mut self, field: &'a FieldDescriptorProto, place: Usage) -> Value {
        match (field.r#type(), type_of(field)) {
            (Type::String, _) => json!({"type": "string"}),
            (Type::Bool, _) => json!({"type": "boolean"}),
            // Queries may name any number; a format would say that some are too large.
            (Type::Uint32 | Type::Uint64, _) if place == Usage::Query => {
                json!({"type": "integer", "minimum": 0})
            }
            (Type::Uint32 | Type::Uint64, _) => {
                json!({"type": "integer", "format": "int64", "minimum": 0})
            }
            (Type::Message, "Timestamp") => match place {
                Usage::Answer => rules::time(),
                // The empty text is none, which no format allows.
                Usage::Body => json!({"type": "string"}),
                Usage::Query => json!({"type": "string", "format": "date-time"}),
            },
            (Type::Message, map) if MAPS.contains(&map) => {
                let message = self.package.message(map);
                let entries = message.descriptor.field.first().expect("a map has its entries");
                self.field(message, entries, place)
            }
            (Type::Message, inner) if place == Usage::Answer => self.reference(inner, place, &[]),
            (Type::Message, inner) => self.object(self.package.message(inner), place, &[]),
            _ => json!({"type": "integer", "format": "int64"}),
        }
    }
}

/// Adds what is known besides; null takes away what is there.
fn put(schema: &mut Value, more: Value) {
    if let (Some(schema), Value::Object(more)) = (schema.as_object_mut(), more) {
        schema.extend(more);
        schema.retain(|_, value| !value.is_null());
    }
}

/// Says what it is, if there is something to say.
pub(super) fn describe(schema: &mut Value, text: &str) {
    if !text.is_empty() {
        schema["description"] = text.into();
    }
}

/// What is said of a field: its comment, and how its text is written.
pub(super) fn said(
    message: &Message,
    field: &FieldDescriptorProto,
    comment: &str,
    place: Usage,
) -> String {
    let grammar = if rules::is_duration(message.descriptor.name(), field.name()) {
        "A duration in Go's syntax, plus d for days and w for weeks (30s, 1h30m, 7d)."
    } else if type_of(field) == "Timestamp" && place == Usage::Body {
        "An RFC 3339 time. An empty string counts as absent."
    } else {
        ""
    };
    format!("{comment} {grammar}").trim().to_owned()
}
