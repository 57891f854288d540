//! Reads the messages and methods of `/proto` and their comments from the descriptors.

use std::collections::BTreeMap;

use prost::Message as _;
use prost_types::source_code_info::Location;
use prost_types::{
    DescriptorProto, FieldDescriptorProto, FileDescriptorProto, FileDescriptorSet,
    MethodDescriptorProto,
};
use stint_proto::schema::{self, Rule};
use stint_proto::v0;

/// Pairs of messages. An uncommented field of the first inherits the comment of the same field in the second.
const SHARED_COMMENTS: &[(&str, &str)] = &[
    ("SubmitJobRequest", "Job"),
    ("JobFilter", "ListJobsRequest"),
    ("BulkJobsResponse", "BulkJobsRequest"),
    ("PutCronRequest", "Cron"),
    ("PutActionConfigRequest", "ActionConfig"),
    ("ChangeSettingsRequest", "ClusterSettings"),
    ("CreateTokenRequest", "Token"),
];

/// All messages and methods by name. Names are unique across files.
#[derive(Debug)]
pub(super) struct Package {
    messages: BTreeMap<String, Message>,
    methods: BTreeMap<String, Method>,
}

#[derive(Debug)]
pub(super) struct Message {
    pub(super) descriptor: DescriptorProto,
    pub(super) comment: String,
    /// The comment of each field, in order.
    comments: Vec<String>,
}

impl Message {
    /// Returns the `(rule)` option of one of this message's fields.
    pub(super) fn rule(&self, field: &FieldDescriptorProto) -> &'static Rule {
        schema::rule(self.descriptor.name(), field.name()).expect("the tables have every field")
    }
}

#[derive(Debug)]
pub(super) struct Method {
    pub(super) descriptor: MethodDescriptorProto,
    /// The comment without its last line, which is the HTTP route.
    pub(super) comment: String,
}

impl Package {
    pub(super) fn read() -> Self {
        let files = FileDescriptorSet::decode(v0::DESCRIPTORS)
            .expect("the build script writes valid descriptors");
        let mut all = Self { messages: BTreeMap::new(), methods: BTreeMap::new() };
        for file in files.file {
            all.add(&file);
        }
        all
    }

    fn add(&mut self, file: &FileDescriptorProto) {
        const MESSAGES: i32 = 4;
        const FIELDS: i32 = 2;
        const SERVICES: i32 = 6;
        const METHODS: i32 = 2;
        let source = Comments::of(file);
        let message_comments = source.children(&[MESSAGES], file.message_type.len(), 0);
        for ((i, message), comment) in (0..).zip(&file.message_type).zip(message_comments) {
            let comments = source.children(&[MESSAGES, i, FIELDS], message.field.len(), 0);
            let described = Message { descriptor: message.clone(), comment, comments };
            self.messages.insert(message.name().to_owned(), described);
        }
        for (i, service) in (0..).zip(&file.service) {
            let comments = source.children(&[SERVICES, i, METHODS], service.method.len(), 1);
            for (method, comment) in service.method.iter().zip(comments) {
                let described = Method { descriptor: method.clone(), comment };
                self.methods.insert(method.name().to_owned(), described);
            }
        }
    }

    pub(super) fn message(&self, name: &str) -> &Message {
        self.messages.get(name).expect("the package defines every message that it refers to")
    }

    pub(super) fn method(&self, name: &str) -> &Method {
        self.methods.get(name).expect("every operation has a method, as a test checks")
    }

    /// Returns the fields of a message with their comments.
    pub(super) fn fields<'a>(
        &'a self,
        message: &'a Message,
    ) -> impl Iterator<Item = (&'a FieldDescriptorProto, &'a str)> {
        let fields = message.descriptor.field.iter().zip(&message.comments);
        let similar = SHARED_COMMENTS.iter().find(|(name, _)| *name == message.descriptor.name());
        fields.map(move |(field, comment)| {
            let inherited = similar.filter(|_| comment.is_empty()).and_then(|(_, similar)| {
                let mut fields = self.fields(self.message(similar));
                fields.find(|(inherited, _)| inherited.name() == field.name())
            });
            (field, inherited.map_or(comment.as_str(), |(_, comment)| comment))
        })
    }
}

/// A file's comments, keyed by `SourceCodeInfo` path.
struct Comments<'a>(BTreeMap<&'a [i32], &'a Location>);

impl<'a> Comments<'a> {
    fn of(file: &'a FileDescriptorProto) -> Self {
        let all = file.source_code_info.iter().flat_map(|info| &info.location);
        Self(all.map(|location| (location.path.as_slice(), location)).collect())
    }

    /// Returns the comments of the first `count` children of a path, each without its last `skipped_lines`
    /// lines. After a detached comment that starts with "Beyond v0", each gets that phrase appended.
    fn children(&self, path: &[i32], count: usize, skipped_lines: usize) -> Vec<String> {
        let mut is_extension = false;
        let comments = (0..).take(count).map(|i| {
            let path: Vec<i32> = path.iter().copied().chain([i]).collect();
            let Some(location) = self.0.get(path.as_slice()) else { return String::new() };
            let detached = &location.leading_detached_comments;
            is_extension |= detached.iter().any(|text| text.trim_start().starts_with("Beyond v0"));
            let lines: Vec<_> = location.leading_comments().lines().map(str::trim).collect();
            let kept = lines.len().saturating_sub(skipped_lines);
            let text = lines.into_iter().take(kept).collect::<Vec<_>>().join(" ");
            if is_extension && !text.is_empty() { text + " Beyond v0." } else { text }
        });
        comments.collect()
    }
}
