//! Macros that implement [`Convert`](crate::convert::Convert) in both directions from one table.
//!
//! A table lists every field of a core type, so a new field fails to compile until it has a row. The types of
//! the two fields select their conversion. Message fields without a row keep their default.
//!
//! | row | meaning |
//! |---|---|
//! | `status` | stored in the message field of the same name |
//! | `slow: slow_ms` | stored under another name |
//! | `cron: (action, name)` | stored in several fields, as a tuple |
//! | `days with DELTAS` | converted by a [`Format`](crate::convert::Format) instead of by type |
//! | `by as Retention { .. }` | a nested struct whose fields are stored in the same message |
//! | `id = TokenId::of(hash)` | not stored, but computed from earlier rows |
//!
//! Messages are looked up in the calling module's `pb`.

/// Converts structs and tuples to messages: `Parent => Parent { job, lease }`.
macro_rules! record {
    ($($core:ty => $message:ident $table:tt)*) => {
        convert! {$(
            $core => pb::$message {
                |shape!([Self] $table)| encode_fields!($table, $message),
                |wire| {
                    decode_fields!(wire, $table, $message);
                    Ok(shape!([Self] $table))
                }
            }
        )*}
    };
}

/// Converts enums without data to numbers. The text names the value in errors.
macro_rules! numbered {
    ($($core:ty, $what:literal { $($variant:ident = $number:literal),* $(,)? })*) => {
        convert! {$(
            $core => u32 {
                |value| match value { $(Self::$variant => $number,)* },
                |number| match number {
                    $($number => Ok(Self::$variant),)*
                    other => Err($crate::DecodeError::new($what, other)),
                }
            }
        )*}
    };
}

/// Converts an enum to a message with a `oneof`. `Cancel { job } => Cancel(JobRef)` stores a variant's table in
/// the named message, and `Submit(new) => Submit` converts a variant's only field as a whole. `encode` and
/// `decode` hold match arms for the variants that a table cannot describe.
macro_rules! oneof {
    ($core:ty => $outer:ident . $field:ident : $module:ident :: $cases:ident, $what:literal {
        $($variant:ident $table:tt => $case:ident $(($message:ident))?,)*
    } $(encode { $($encode:tt)* } decode { $($decode:tt)* })?) => {
        convert! {
            $core => pb::$outer {
                |value| {
                    let mut wire = pb::$outer::default();
                    wire.$field = Some(match value {$(
                        shape!([Self::$variant] $table) => {
                            pb::$module::$cases::$case(encode_fields!($table $(, $message)?))
                        }
                    )* $($($encode)*)?});
                    wire
                },
                |wire| match wire.$field.ok_or_else(|| $crate::missing($what))? {$(
                    pb::$module::$cases::$case(case) => {
                        decode_fields!(case, $table $(, $message)?);
                        Ok(shape!([Self::$variant] $table))
                    }
                )* $($($decode)*)?}
            }
        }
    };
}

/// Converts an enum to a message in which a number selects the variant, and all variants share the other
/// fields. `encode` and `decode` hold match arms for the variants that a table cannot describe.
macro_rules! tagged {
    ($core:ty => $message:ident by $wire:ident . $tag:ident, $what:literal {
        $($number:literal => $variant:ident $table:tt,)*
    } $(encode { $($encode:tt)* } decode { $($decode:tt)* })?) => {
        convert! {
            $core => pb::$message {
                |value| match value {
                    $(shape!([Self::$variant] $table) => {
                        pb::$message { $tag: $number, ..encode_fields!($table, $message) }
                    })*
                    $($($encode)*)?
                },
                |$wire| match $wire.$tag {
                    $($number => {
                        decode_fields!($wire, $table, $message);
                        Ok(shape!([Self::$variant] $table))
                    })*
                    $($($decode)*)?
                    other => Err($crate::DecodeError::new($what, other)),
                }
            }
        }
    };
}

/// Implements `Convert` from two closures: one encodes a reference, the other decodes.
macro_rules! convert {
    ($(
        $(#[$about:meta])*
        $core:ty => $wire:ty { |$value:pat_param| $encode:expr, |$input:pat_param| $decode:expr $(,)? }
    )*) => {$(
        $(#[$about])*
        impl $crate::convert::Convert<$wire> for $core {
            #[inline]
            fn to_wire(&self) -> $wire {
                let $value = self;
                $encode
            }

            #[inline]
            fn from_wire($input: $wire) -> $crate::Decoded<Self> {
                $decode
            }
        }
    )*};
}

/// Expands to the pattern that binds a table's fields to variables, which is also the expression that builds
/// the value from them.
macro_rules! shape {
    ([Self] ($($field:ident $(: $wire:tt)?),*)) => { ($($field),*) };
    ([$($path:tt)*] ($($field:ident $(: $wire:tt)?),*)) => { $($path)*($($field),*) };
    ([$($path:tt)*] {$(
        $field:ident $(: $wire:tt)? $(with $format:ident)? $(as $nested:ident $table:tt)? $(= $value:expr)?
    ),* $(,)?}) => { $($path)* { $($field),* } };
}

/// Builds a message from the variables that `shape!` has bound.
macro_rules! encode_fields {
    (($field:ident)) => {
        $crate::convert::Convert::to_wire($field)
    };
    ({ $field:ident }) => {
        $crate::convert::Convert::to_wire($field)
    };
    ({}, $message:ident) => {
        pb::$message::default()
    };
    ($table:tt, $message:ident) => {{
        let mut wire = <pb::$message as Default>::default();
        each_row!(encode_row, wire, $table);
        wire
    }};
}

/// Decodes a message into one variable for each field.
macro_rules! decode_fields {
    ($wire:ident, ($field:ident)) => {
        let $field = $crate::convert::from_wire($wire)?;
    };
    ($wire:ident, { $field:ident }) => {
        let $field = $crate::convert::from_wire($wire)?;
    };
    ($wire:ident, {}, $message:ident) => {
        let pb::$message { .. } = $wire;
    };
    ($wire:ident, $table:tt, $message:ident) => {
        each_row!(decode_row, $wire, $table);
    };
}

macro_rules! each_row {
    ($action:ident, $message:ident, ($($rows:tt)*)) => { each_row!($action, $message, { $($rows)* }); };
    ($action:ident, $message:ident, {$(
        $field:ident $(: $wire:tt)? $(with $format:ident)? $(as $nested:ident $table:tt)? $(= $value:expr)?
    ),* $(,)?}) => {
        $($action!($message, $field $(: $wire)? $(with $format)? $(as $nested $table)? $(= $value)?);)*
    };
}

macro_rules! encode_row {
    ($message:ident, $field:ident $(: $wire:tt)?) => {
        place!($message, $field $(: $wire)?) = $crate::convert::Convert::to_wire($field);
    };
    ($message:ident, $field:ident $(: $wire:tt)? with $format:ident) => {
        place!($message, $field $(: $wire)?) = ($format.encode)($field);
    };
    ($message:ident, $field:ident as $nested:ident $table:tt) => {{
        let shape!([$nested] $table): &$nested = std::borrow::Borrow::borrow($field);
        each_row!(encode_row, $message, $table);
    }};
    ($message:ident, $field:ident = $value:expr) => { let _ = $field; };
}

macro_rules! decode_row {
    ($message:ident, $field:ident $(: $wire:tt)?) => {
        let $field = $crate::convert::from_wire(place!($message, $field $(: $wire)?))?;
    };
    ($message:ident, $field:ident $(: $wire:tt)? with $format:ident) => {
        let $field = ($format.decode)(place!($message, $field $(: $wire)?))?;
    };
    ($message:ident, $field:ident as $nested:ident $table:tt) => {
        let $field = Into::into({
            each_row!(decode_row, $message, $table);
            shape!([$nested] $table)
        });
    };
    ($message:ident, $field:ident = $value:expr) => { let $field = $value; };
}

/// Expands to the message field, or the tuple of fields, that a row names.
macro_rules! place {
    ($message:ident, $field:ident) => { $message.$field };
    ($message:ident, $field:ident: $wire:ident) => { $message.$wire };
    ($message:ident, $field:ident: ($($wire:ident),*)) => { ($($message.$wire),*) };
}
