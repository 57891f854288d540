//! Draws numbers, strings, lists and names. Most are small and collide often. Stretched ones reach their limit.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::ops::RangeInclusive;

use stint_core::{
    CapacityMap, JobId, Labels, Level, Parameters, Placement, Prefer, Selector, Span, Timeout,
    Timestamp, TokenHash, WorkerId, limits,
};

use super::Generator;
use crate::plan::Feature;

/// The end of the year 9999, which is the latest time that a client can write.
const TIME_MAX_MS: u64 = 253_402_300_799_000;

pub(super) fn worker_id(number: u64) -> WorkerId {
    WorkerId::new(number).expect("a small number")
}

pub(super) fn wide(count: usize) -> u64 {
    count.try_into().expect("a length fits in 64 bits")
}

pub(super) fn narrow(count: usize) -> u32 {
    count.try_into().expect("a small number")
}

/// Returns one of a few hashes, so that secrets collide.
pub(super) fn hash(number: u64) -> TokenHash {
    let mut hash = [0; 32];
    hash[24..].copy_from_slice(&number.to_be_bytes());
    TokenHash(hash)
}

/// Extends a name to this length.
pub(super) fn padded(name: &str, bytes: usize) -> String {
    name.to_owned() + &"_".repeat(bytes.saturating_sub(name.len()))
}

impl Generator<'_> {
    pub(super) fn below(&self, end: u64) -> u64 {
        self.rng.borrow_mut().below(end)
    }

    pub(super) fn index(&self, len: usize) -> usize {
        self.rng.borrow_mut().index(len)
    }

    pub(super) fn one_in(&self, times: u64) -> bool {
        self.below(times) == 0
    }

    pub(super) fn one_of<T: Clone>(&self, all: &[T]) -> T {
        all[self.index(all.len())].clone()
    }

    pub(super) fn pick<T>(&self, all: impl IntoIterator<Item = T>) -> Option<T> {
        let mut all: Vec<_> = all.into_iter().collect();
        (!all.is_empty()).then(|| all.swap_remove(self.index(all.len())))
    }

    /// Returns a value once in `times`.
    pub(super) fn maybe<T>(&self, times: u64, make: impl FnOnce() -> T) -> Option<T> {
        self.one_in(times).then(make)
    }

    /// Returns true once in `times` if the feature is enabled.
    pub(super) fn uses(&self, feature: Feature, times: u64) -> bool {
        self.has(feature) && self.one_in(times)
    }

    pub(super) fn is_faulty(&self, times: u64) -> bool {
        self.uses(Feature::Faults, times)
    }

    pub(super) fn is_stretched(&self) -> bool {
        self.below(8) < self.stretch
    }

    /// Returns a size that is usually the limit, and sometimes above or anywhere below it.
    pub(super) fn around(&self, max: usize) -> usize {
        match self.below(16) {
            0 => max + 1,
            1..11 => max,
            _ => 1 + self.index(max),
        }
    }

    pub(super) fn count(&self, usual: RangeInclusive<usize>, max: usize) -> usize {
        if self.is_stretched() {
            return self.around(max);
        }
        usual.start() + self.index(usual.end() - usual.start() + 1)
    }

    pub(super) fn positive(&self, usual_max: usize, max: u32) -> NonZeroU32 {
        let number = if self.is_stretched() { max } else { narrow(1 + self.index(usual_max)) };
        NonZeroU32::new(number).expect("a positive number")
    }

    pub(super) fn text(&self, bytes_max: usize) -> String {
        if self.is_stretched() {
            return self.filler(self.around(bytes_max));
        }
        self.one_of(&["", "b", "c", "two words"]).to_owned()
    }

    /// Returns a text of exactly this size. A truncation often falls inside one of its characters.
    pub(super) fn filler(&self, bytes: usize) -> String {
        let unit = self.one_of(&["x", "x", "\u{20ac}", "\u{1f600}", "\"\\"]);
        padded(&unit.repeat(bytes / unit.len()), bytes)
    }

    /// Returns up to `count_max` distinct words with up to `bytes_max` together, as many short or few long ones.
    pub(super) fn words(&self, count_max: usize, word_max: usize, bytes_max: usize) -> Vec<String> {
        let count = self.around(count_max).div_ceil(self.one_of(&[1, 1, 8, 64]));
        let bytes = (bytes_max / count).min(word_max) / self.one_of(&[1, 1, 16]);
        (0..count).map(|number| padded(&format!("w{number}"), bytes)).collect()
    }

    /// Returns a name in the form that this seed uses.
    pub(super) fn named(&self, name: &str) -> String {
        let is_long = self.plan.has_long_names && name != "sleep";
        padded(name, if is_long { limits::NAME_BYTES_MAX } else { 0 })
    }

    /// Picks the name for something that is about to be created.
    pub(super) fn name(&self, usual: &[&str]) -> String {
        if self.has_fresh_names {
            return self.named(&format!("n{}", self.below(u64::MAX)));
        }
        self.named(self.one_of(usual))
    }

    pub(super) fn secret(&self, usual_count: u64) -> TokenHash {
        hash(self.below(if self.has_fresh_names { u64::MAX } else { usual_count }))
    }

    pub(super) fn user(&self) -> String {
        self.named(self.one_of(&["ann", "bob", "admin"]))
    }

    pub(super) fn id_bytes(&self) -> [u8; 16] {
        (u128::from(self.below(u64::MAX)) << 64 | u128::from(self.below(u64::MAX))).to_be_bytes()
    }

    pub(super) fn job_id(&self) -> JobId {
        JobId::from_bytes(self.id_bytes())
    }

    /// Returns the sequence number that a gateway saw when it generated an id.
    pub(super) fn id_sequence(&self) -> u64 {
        if self.is_faulty(10) { 0 } else { self.state().sequence().saturating_sub(self.below(3)) }
    }

    pub(super) fn span(&self) -> Span {
        let longest = if self.is_stretched() {
            9_223_372_036_854
        } else {
            self.one_of(&[200, 200, 2_000, 50_000])
        };
        Span::from_ms(1 + self.below(longest))
    }

    pub(super) fn future(&self) -> Timestamp {
        Timestamp::from_ms((self.now() + self.span().as_ms()).min(TIME_MAX_MS))
    }

    pub(super) fn timeout(&self) -> Option<Timeout> {
        let text = format!("{}ms", self.span().as_ms());
        let zeros = self.count(0..=0, limits::TIMEOUT_BYTES_MAX - text.len());
        Timeout::parse(&("0".repeat(zeros) + &text)).expect("a duration")
    }

    pub(super) fn retries(&self) -> u32 {
        if self.is_faulty(30) {
            return limits::RETRIES_MAX + 1;
        }
        if self.is_stretched() { limits::RETRIES_MAX } else { narrow(self.index(3)) }
    }

    pub(super) fn parameters(&self, bytes_max: usize) -> Parameters {
        if self.is_stretched() {
            let names =
                self.words(limits::PARAMETERS_MAX - 8, limits::NAME_BYTES_MAX, bytes_max / 4);
            let left = (bytes_max - 256).saturating_sub(names.iter().map(String::len).sum());
            let bytes = (left / names.len()).min(limits::VARIABLE_BYTES_MAX - 256);
            let value = self.filler(bytes / self.one_of(&[1, 1, 16, 4_096]));
            return names.into_iter().map(|name| (name, value.clone())).collect();
        }
        let value = || match self.below(8) {
            0 if self.has(Feature::Backfills) => "{scheduled:date}",
            1 if self.has(Feature::Constraints) => self.one_of(&["7", "[1, 2]", "\0"]),
            _ => self.one_of(&["b", "b", "b", "z", "long"]),
        };
        let names = self.one_of(&[&["a"][..], &["a"], &["a", "c"], &["c"], &[]]);
        names.iter().map(|name| ((*name).to_owned(), value().to_owned())).collect()
    }

    /// Returns the encoding of a value, which need not fit it.
    pub(super) fn encoding(&self) -> Option<&'static str> {
        let all = [
            "{}",
            r#"{"type":"any","version":2}"#,
            r#"{"items":[{},{"type":"date"}],"at":[1,0,7]}"#,
            r#"{"fields":{"a":{"type":"uuid"}},"rest":3}"#,
        ];
        (self.has(Feature::Deployments) && self.is_at(Level::new(9)) && self.one_in(2))
            .then(|| self.one_of(&all))
    }

    /// Returns parameters of which some have an encoding.
    pub(super) fn encoded_parameters(&self) -> Parameters {
        let mut all = self.parameters(limits::PARAMETER_BYTES_MAX);
        let mut declared = self.state().declared_actions();
        if declared.any(|it| it.offer.values.is_large) && self.is_stretched() {
            all = [("a".to_owned(), self.filler(limits::LARGE_PARAMETER_BYTES_MAX - 256))].into();
        }
        if let Some(encoding) = self.encoding() {
            all.set_encoding("a", encoding);
        }
        all
    }

    /// Returns amounts of up to `amount_max`, for a job or a worker.
    pub(super) fn capacity(&self, amount_max: u64) -> CapacityMap {
        let mut amounts = BTreeMap::new();
        for (name, times) in [("cpu", 1), ("disk", 3), ("gpu", 12)] {
            amounts.extend(self.maybe(times, || (name.to_owned(), self.below(amount_max + 1))));
        }
        let is_large = self.state().level().supports(stint_core::Feature::LargeValues);
        let most =
            if is_large { limits::CAPACITY_AMOUNT_MAX } else { limits::SMALL_CAPACITY_AMOUNT_MAX };
        if self.is_faulty(40) {
            amounts.insert("cpu".to_owned(), most + 1);
        }
        if self.is_stretched() {
            let names = self.words(limits::CAPACITY_NAMES_MAX - 1, limits::NAME_BYTES_MAX, 1 << 20);
            let amount = self.one_of(&[0, 0, most]);
            amounts.extend(names.into_iter().map(|name| (name, amount)));
        }
        amounts.into_iter().collect()
    }

    pub(super) fn labels(&self) -> Labels {
        let mut labels = Labels::new();
        if self.has(Feature::Placement) {
            labels.insert("zone".to_owned(), self.one_of(&["eu", "us"]).to_owned());
            labels.insert("host".to_owned(), self.named(self.one_of(&["one", "two"])));
        }
        if self.is_stretched() {
            let names = self.words(limits::LABELS_MAX - 2, limits::LABEL_BYTES_MAX, 1 << 20);
            labels
                .extend(names.into_iter().map(|name| (name, self.filler(limits::LABEL_BYTES_MAX))));
        }
        labels
    }

    pub(super) fn selector(&self) -> Selector {
        let one_host = format!("host == {}", self.named("one"));
        let mut text = self.one_of(&["zone", "zone == eu", "!gpu", &one_host]).to_owned();
        if self.is_stretched() {
            text += &" || a".repeat((limits::SELECTOR_BYTES_MAX - text.len()) / 5);
        }
        text.parse().expect("a valid selector")
    }

    pub(super) fn placement(&self) -> Option<std::sync::Arc<Placement>> {
        if !self.uses(Feature::Placement, 4) {
            return None;
        }
        Placement::of(
            self.maybe(2, || self.selector()),
            self.maybe(2, || self.one_of(&Prefer::ALL)),
        )
    }
}
