//! The conversion trait, and its implementations for simple values and collections.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::num::NonZeroU32;
use std::sync::Arc;

use stint_core::{
    ActionConfigId, ActionId, ActionName, BackfillId, CapacityMap, CronId, Day, Detail, Epoch,
    Generation, Incarnation, JobId, LeaseId, Level, MaintenanceId, Parameters, Prefer, Refusal,
    ScheduleName, SetName, Span, TeamId, TeamName, Timeout, Timestamp, TokenHash, TokenId,
    WorkerId,
};
use stint_proto::log::v1 as pb;

use crate::{DecodeError, Decoded, missing, wire_level};

/// A core type that is stored as `W`. One type can have several stored forms.
pub(crate) trait Convert<W>: Sized {
    fn to_wire(&self) -> W;

    /// Validates and converts a stored value.
    fn from_wire(wire: W) -> Decoded<Self>;
}

/// A conversion that a table row selects by name, because the two types do not identify it.
pub(crate) struct Format<T, W> {
    pub(crate) encode: fn(&T) -> W,
    pub(crate) decode: fn(W) -> Decoded<T>,
}

#[inline]
pub(crate) fn from_wire<T: Convert<W>, W>(wire: W) -> Decoded<T> {
    T::from_wire(wire)
}

/// Decodes a nested message that must be present.
pub(crate) fn required<T: Convert<W>, W>(wire: Option<W>, what: &'static str) -> Decoded<T> {
    from_wire(wire.ok_or_else(|| missing(what))?)
}

/// Decodes a nested message, and treats an absent one as empty.
pub(crate) fn or_default<T: Convert<W>, W: Default>(wire: Option<W>) -> Decoded<T> {
    from_wire(wire.unwrap_or_default())
}

/// Encodes a nested message, and omits it if it has the default value.
pub(crate) fn unless_default<T: Convert<W> + Default + PartialEq, W>(value: &T) -> Option<W> {
    (*value != T::default()).then(|| value.to_wire())
}

pub(crate) fn array<const N: usize>(what: &'static str, bytes: &[u8]) -> Decoded<[u8; N]> {
    bytes.try_into().map_err(|_| DecodeError::new(what, format!("{} bytes, not {N}", bytes.len())))
}

macro_rules! copied {
    ($($core:ty),*) => { convert! {$( $core => $core { |value| *value, |wire| Ok(wire) } )*} };
}

macro_rules! texts {
    ($($core:ty),*) => {
        convert! {$( $core => String { |text| str::to_owned(text), |wire| Ok(wire.into()) } )*}
    };
}

macro_rules! newtypes {
    ($($core:ty => $wire:ty),*) => {
        convert! {$( $core => $wire { |value| value.0, |wire| Ok(Self(wire)) } )*}
    };
}

macro_rules! ids {
    ($($core:ty, $what:literal;)*) => {
        convert! {$(
            $core => Vec<u8> { |id| id.to_bytes().to_vec(), |wire| array($what, &wire).map(Self::from_bytes) }
        )*}
    };
}

/// Stores `None` as zero or as an empty value. No value of these types is encoded that way.
macro_rules! empty_is_none {
    ($($core:ty => $wire:ty,)*) => {
        convert! {$(
            Option<$core> => $wire {
                |value| value.as_ref().map_or_default(Convert::<$wire>::to_wire),
                |wire| (wire != <$wire>::default()).then(|| from_wire(wire)).transpose(),
            }
        )*}
    };
}

macro_rules! lists {
    ($($list:ident $(: $bound:ident)?),*) => {$(
        impl<T: Convert<W> $(+ $bound)?, W> Convert<Vec<W>> for $list<T> {
            fn to_wire(&self) -> Vec<W> {
                self.iter().map(T::to_wire).collect()
            }

            fn from_wire(wire: Vec<W>) -> Decoded<Self> {
                wire.into_iter().map(T::from_wire).collect()
            }
        }
    )*};
}

macro_rules! pointers {
    ($($pointer:ident),*) => {$(
        impl<T: Convert<W>, W> Convert<W> for $pointer<T> {
            fn to_wire(&self) -> W {
                T::to_wire(self)
            }

            fn from_wire(wire: W) -> Decoded<Self> {
                T::from_wire(wire).map(Self::new)
            }
        }
    )*};
}

copied!(bool, i32, i64, u32, u64);
texts!(String, Cow<'static, str>, ActionName, ScheduleName, SetName, TeamName);
newtypes!(Day => i32, Epoch => u64, Generation => u64, Incarnation => u64, LeaseId => u64);
newtypes!(TeamId => u64);
lists!(Vec, VecDeque, BTreeSet: Ord);
pointers!(Arc, Box);

ids! {
    ActionConfigId, "action config id";
    BackfillId, "backfill id";
    CronId, "cron id";
    JobId, "job id";
    MaintenanceId, "maintenance id";
    TokenId, "token id";
}

empty_is_none! {
    JobId => Vec<u8>,
    NonZeroU32 => u32,
    Prefer => u32,
    Refusal => Vec<u8>,
    ScheduleName => String,
    TokenHash => Vec<u8>,
    TokenId => Vec<u8>,
}

convert! {
    Timestamp => u64 { |time| time.as_ms(), |ms| Ok(Self::from_ms(ms)) }
    ActionId => String { |id| id.key().to_owned(), |key| Ok(Self::from_key(key)) }
    Span => u64 { |span| span.as_ms(), |ms| Ok(Self::from_ms(ms)) }
    Level => u32 { |level| wire_level(*level), |number| Ok(Self::new(number)) }
    TokenHash => Vec<u8> { |hash| hash.0.to_vec(), |wire| array("token hash", &wire).map(Self) }
    [u8; 16] => Vec<u8> { |id| id.to_vec(), |wire| array("disk or cluster id", &wire) }
    WorkerId => u64 {
        |id| id.get(),
        |number| Self::new(number).ok_or_else(|| DecodeError::new("worker id", "more than 48 bits")),
    }
    NonZeroU32 => u32 { |limit| limit.get(), |number| Self::new(number).ok_or_else(|| missing("limit")) }
    Detail => String { |detail| detail.as_stored().to_owned(), |wire| Ok(Self::from_stored(wire)) }
    /// A duration is stored as the user wrote it.
    Option<Timeout> => String {
        |timeout| timeout.as_ref().map_or_default(ToString::to_string),
        |text| Timeout::parse(&text).map_err(|error| DecodeError::new("duration", error)),
    }
    Parameters => pb::StringMap {
        |map| pb::StringMap {
            entries: map.into(),
            encodings: map.encodings().map(|(name, text)| (name.to_owned(), text.to_owned())).collect(),
        },
        |wire| {
            let mut map = Self::from(wire.entries);
            match wire.encodings.iter().find(|(name, text)| !map.set_encoding(name, text)) {
                Some((name, _)) => Err(DecodeError::new("encoding without a parameter", name)),
                None => Ok(map),
            }
        },
    }
    Parameters => Option<pb::StringMap> { |map| Some(map.to_wire()), |wire| or_default(wire) }
    CapacityMap => pb::CapacityMap {
        |map| pb::CapacityMap { entries: map.iter().map(|(name, n)| (name.to_owned(), n)).collect() },
        |wire| Ok(wire.entries.into_iter().collect()),
    }
    CapacityMap => Option<pb::CapacityMap> { |map| Some(map.to_wire()), |wire| or_default(wire) }
}

impl<T: Convert<W>, W> Convert<Option<W>> for Option<T> {
    fn to_wire(&self) -> Option<W> {
        self.as_ref().map(T::to_wire)
    }

    fn from_wire(wire: Option<W>) -> Decoded<Self> {
        wire.map(T::from_wire).transpose()
    }
}

impl<K: Convert<L> + Ord, V: Convert<W>, L: Ord, W> Convert<BTreeMap<L, W>> for BTreeMap<K, V> {
    fn to_wire(&self) -> BTreeMap<L, W> {
        self.iter().map(|(key, value)| (key.to_wire(), value.to_wire())).collect()
    }

    fn from_wire(wire: BTreeMap<L, W>) -> Decoded<Self> {
        wire.into_iter().map(|(key, value)| Ok((from_wire(key)?, from_wire(value)?))).collect()
    }
}

/// Stores a map as a list with one message for each entry.
impl<K: Clone + Ord, V: Clone, W> Convert<Vec<W>> for BTreeMap<K, V>
where
    (K, V): Convert<W>,
{
    fn to_wire(&self) -> Vec<W> {
        self.iter().map(|(key, value)| (key.clone(), value.clone()).to_wire()).collect()
    }

    fn from_wire(wire: Vec<W>) -> Decoded<Self> {
        wire.into_iter().map(<(K, V)>::from_wire).collect()
    }
}
