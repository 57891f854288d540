//! Reads the messages and methods of `/proto` and their comments from the descriptors.

use std::collections::BTreeMap;

use prost::Message as _;
use prost_types::source_code_info::Location;
use prost_types::{
    DescriptorProto, FieldDescriptorProto, FileDescriptorProto, FileDescriptorSet,
    MethodDescriptorProto,
};
use stint_proto::v0;

/// Pairs of messages. An uncommented field of the first inherits the comment of the same field in the second.
const LIKE: &[(&str, &str)] = &[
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
        let said = Comments::of(file);
        let of_messages = said.under(&[MESSAGES], file.message_type.len(), 0);
        for ((i, message), comment) in (0..).zip(&file.message_type).zip(of_messages) {
            let comments = said.under(&[MESSAGES, i, FIELDS], message.field.len(), 0);
            let described = Message { descriptor: message.clone(), comment, comments };
            self.messages.insert(message.name().to_owned(), described);
        }
        for (i, service) in (0..).zip(&file.service) {
            let comments = said.under(&[SERVICES, i, METHODS], service.method.len(), 1);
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
        let like = LIKE.iter().find(|(name, _)| *name == message.descriptor.name());
        fields.map(move |(field, comment)| {
            let namesake = like.filter(|_| comment.is_empty()).and_then(|(_, like)| {
                let mut fields = self.fields(self.message(like));
                fields.find(|(namesake, _)| namesake.name() == field.name())
            });
            (field, namesake.map_or(comment.as_str(), |(_, comment)| comment))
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

    /// Returns the comments of the first `count` children of a path, each without its last `lines_left_out`
    /// lines. After a detached comment that starts with "Beyond v0", each gets that phrase appended.
    fn under(&self, place: &[i32], count: usize, lines_left_out: usize) -> Vec<String> {
        let mut is_beyond = false;
        let comments = (0..).take(count).map(|i| {
            let place: Vec<i32> = place.iter().copied().chain([i]).collect();
            let Some(location) = self.0.get(place.as_slice()) else { return String::new() };
            let apart = &location.leading_detached_comments;
            is_beyond |= apart.iter().any(|text| text.trim_start().starts_with("Beyond v0"));
            let lines: Vec<_> = location.leading_comments().lines().map(str::trim).collect();
            let kept = lines.len().saturating_sub(lines_left_out);
            let text = lines.into_iter().take(kept).collect::<Vec<_>>().join(" ");
            if is_beyond && !text.is_empty() { text + " Beyond v0." } else { text }
        });
        comments.collect()
    }
}
