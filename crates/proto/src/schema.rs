//! The fields of the v0 messages and their `(rule)` options, as tables that the build script generates.

use prost_types::Timestamp;

use crate::v0;

/// The `idempotency_level` of a method.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Safety {
    Read,
    /// Repeating the call has no further effect.
    Idempotent,
    /// A repetition can take effect again, or get a misleading response, unless it has an idempotency key.
    Unsafe,
}

/// One field of a message.
#[derive(Debug)]
pub struct Field {
    pub name: &'static str,
    pub json_name: &'static str,
    pub kind: Kind,
    pub rule: Rule,
}

/// The types of a field that a query string spells differently from JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Bool,
    Uint32,
    Uint64,
    List,
    Other,
}

/// A field's `(rule)` option, with `same_as` resolved. [`v0::FieldRule`] documents each part.
#[derive(Debug)]
pub struct Rule {
    pub omit_empty: bool,
    pub required: bool,
    pub duration: bool,
    pub pattern: &'static str,
    pub values: &'static [&'static str],
    pub min_length: Option<u64>,
    pub max_length: Option<u64>,
    pub minimum: Option<u64>,
    pub maximum: Option<u64>,
    pub min_items: Option<u64>,
    pub max_items: Option<u64>,
    pub default_value: &'static str,
    pub format: Option<&'static str>,
    pub closed: bool,
    pub comma_separated: bool,
    pub accepts_bool: bool,
    pub wide: bool,
}

/// A request message, or a message inside one.
pub trait Request: Sized {
    /// The fields, in the order of their declaration.
    const FIELDS: &'static [Field];

    /// Builds the message by reading each field once.
    fn read<S: FieldSource>(source: &mut S) -> Result<Self, S::Error>;
}

/// The values of a request in another format than protobuf. Each method returns `None` for an absent field.
pub trait FieldSource {
    type Error;

    fn string(&mut self, field: &Field) -> Result<Option<String>, Self::Error>;
    fn strings(&mut self, field: &Field) -> Result<Option<Vec<String>>, Self::Error>;
    fn bool(&mut self, field: &Field) -> Result<Option<bool>, Self::Error>;
    fn uint32(&mut self, field: &Field) -> Result<Option<u32>, Self::Error>;
    fn uint64(&mut self, field: &Field) -> Result<Option<u64>, Self::Error>;
    fn timestamp(&mut self, field: &Field) -> Result<Option<Timestamp>, Self::Error>;
    fn string_map(&mut self, field: &Field) -> Result<Option<v0::StringMap>, Self::Error>;
    fn capacity_map(&mut self, field: &Field) -> Result<Option<v0::CapacityMap>, Self::Error>;
    fn message<M: Request>(&mut self, field: &Field) -> Result<Option<M>, Self::Error>;
}

/// Returns the rule of a field, or `None` if there is no such field. Both names are as in `/proto`.
pub fn rule(message: &str, field: &str) -> Option<&'static Rule> {
    let (_, fields) = MESSAGES.iter().find(|(name, _)| *name == message)?;
    fields.iter().find(|known| known.name == field).map(|field| &field.rule)
}

include!(concat!(env!("OUT_DIR"), "/schema.rs"));
