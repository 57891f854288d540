//! Compact string maps and sets. Every queued job holds them in memory on every replica, and a `BTreeMap`
//! would allocate half a kilobyte for its first entry.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use crate::record::bounds::count;
use crate::record::limits;

/// A job's parameters, sorted by name. A value can have an *encoding*, in which a client library says how to read it.
///
/// Clones share the values, because each change of a job copies its record.
#[derive(Clone, PartialEq, Eq, Default, GetSize)]
pub struct Parameters(Arc<[Entry]>);

impl Parameters {
    pub fn new() -> Self {
        Self::default()
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        let at = self.find(name).ok()?;
        self.0.get(at).map(|entry| &*entry.value)
    }

    pub fn encoding(&self, name: &str) -> Option<&str> {
        self.0.get(self.find(name).ok()?)?.encoding.as_deref()
    }

    /// Returns the parameters that have an encoding, each with it.
    pub fn encodings(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().filter_map(|entry| Some((&*entry.name, entry.encoding.as_deref()?)))
    }

    /// Sets the encoding of a parameter, and returns whether that exists.
    pub fn set_encoding(&mut self, name: &str, encoding: &str) -> bool {
        let entry = self.find(name).ok().and_then(|at| Arc::make_mut(&mut self.0).get_mut(at));
        entry.map(|entry| entry.encoding = Some(encoding.into())).is_some()
    }

    /// Returns a hash (FNV-1a) by which a command detects that they have changed. The log stores it.
    pub fn fingerprint(&self) -> u64 {
        let texts = self.iter().chain(self.encodings()).flat_map(<[_; 2]>::from);
        // No text has this byte, so it separates them.
        texts
            .flat_map(|text| text.bytes().chain([0xff]))
            .fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
                (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
            })
    }

    /// Returns the total size of the names, values and encodings.
    pub(crate) fn bytes(&self) -> u64 {
        let texts = self.iter().chain(self.encodings());
        count(texts.map(|(name, text)| name.len() + text.len()).sum())
    }

    /// Returns their approximate memory, which for many short parameters is far more than their size.
    pub(crate) fn memory_bytes(&self) -> u64 {
        self.bytes() + count(self.len()) * limits::PARAMETER_OVERHEAD_BYTES
    }

    pub fn contains_key(&self, name: &str) -> bool {
        self.find(name).is_ok()
    }

    pub fn iter(&self) -> Iter<'_> {
        self.into_iter()
    }

    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.iter().map(|(name, _)| name)
    }

    /// Adds a parameter, or replaces the value of an existing one, which loses its encoding.
    pub fn insert(&mut self, name: String, value: String) {
        let at = self.find(&name);
        let mut all = self.take_entries();
        match at {
            Ok(at) => all.splice(at..=at, [Entry::new(name, value)]).for_each(drop),
            Err(at) => all.insert(at, Entry::new(name, value)),
        }
        self.0 = all.into();
    }

    /// Adds or replaces parameters, each with its own encoding.
    pub fn overlay(&mut self, other: &Self) {
        let kept = self.0.iter().filter(|entry| !other.contains_key(&entry.name));
        let mut all: Vec<_> = kept.chain(&*other.0).cloned().collect();
        all.sort();
        self.0 = all.into();
    }

    /// Removes a parameter, and returns whether it existed.
    pub fn remove(&mut self, name: &str) -> bool {
        let had = self.contains_key(name);
        self.retain(|other, _| other != name);
        had
    }

    /// Keeps the parameters whose name and value pass `keeps`.
    pub(crate) fn retain(&mut self, keeps: impl Fn(&str, &str) -> bool) {
        self.0 = self.0.iter().filter(|entry| keeps(&entry.name, &entry.value)).cloned().collect();
    }

    /// Adds parameters whose names are all new. Unlike repeated inserts, this moves the existing ones only once.
    pub(crate) fn add_new(&mut self, new: &[(&str, &str)]) {
        let mut all = self.take_entries();
        all.extend(new.iter().map(|(name, value)| Entry::new(*name, *value)));
        all.sort();
        self.0 = all.into();
    }

    fn take_entries(&mut self) -> Vec<Entry> {
        Arc::make_mut(&mut self.0).iter_mut().map(std::mem::take).collect()
    }

    fn find(&self, name: &str) -> Result<usize, usize> {
        self.0.binary_search_by(|entry| (*entry.name).cmp(name))
    }
}

/// One of the [`Parameters`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default, GetSize)]
pub struct Entry {
    name: Box<str>,
    value: Box<str>,
    encoding: Option<Box<str>>,
}

impl Entry {
    fn new(name: impl Into<Box<str>>, value: impl Into<Box<str>>) -> Self {
        Self { name: name.into(), value: value.into(), encoding: None }
    }
}

/// An iterator over names and values.
pub(crate) type Iter<'a> = std::iter::Map<std::slice::Iter<'a, Entry>, fn(&Entry) -> (&str, &str)>;

impl<'a> IntoIterator for &'a Parameters {
    type Item = (&'a str, &'a str);
    type IntoIter = Iter<'a>;

    fn into_iter(self) -> Iter<'a> {
        let texts: fn(&Entry) -> (&str, &str) = |entry| (&entry.name, &entry.value);
        self.0.iter().map(texts)
    }
}

impl From<BTreeMap<String, String>> for Parameters {
    fn from(map: BTreeMap<String, String>) -> Self {
        Self(map.into_iter().map(|(name, value)| Entry::new(name, value)).collect())
    }
}

impl From<&Parameters> for BTreeMap<String, String> {
    fn from(parameters: &Parameters) -> Self {
        parameters.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }
}

impl FromIterator<(String, String)> for Parameters {
    /// If a name occurs twice, the later value wins.
    fn from_iter<I: IntoIterator<Item = (String, String)>>(all: I) -> Self {
        all.into_iter().collect::<BTreeMap<_, _>>().into()
    }
}

impl<const N: usize> From<[(String, String); N]> for Parameters {
    fn from(all: [(String, String); N]) -> Self {
        all.into_iter().collect()
    }
}

impl fmt::Debug for Parameters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let encodings = self.encodings().map(|(name, text)| (("encoding", name), text));
        f.debug_map().entries(self).entries(encodings).finish()
    }
}

/// A sorted set of names.
#[derive(Clone, PartialEq, Eq, Default, GetSize)]
pub struct Names(Box<[Box<str>]>);

impl Names {
    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn contains(&self, name: &str) -> bool {
        self.0.binary_search_by(|known| (**known).cmp(name)).is_ok()
    }

    pub fn iter(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|name| &**name)
    }
}

impl FromIterator<String> for Names {
    fn from_iter<I: IntoIterator<Item = String>>(names: I) -> Self {
        let names: std::collections::BTreeSet<_> = names.into_iter().collect();
        Self(names.into_iter().map(String::into_boxed_str).collect())
    }
}

impl fmt::Debug for Names {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(all: &[(&str, &str)]) -> Vec<(String, String)> {
        all.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn parameters_are_sorted_by_name() {
        let mut map = BTreeMap::new();
        let mut parameters = Parameters::new();
        for (name, value) in pairs(&[("b", "1"), ("a", "2"), ("c", "3"), ("b", "4"), ("", "5")]) {
            map.insert(name.clone(), value.clone());
            parameters.insert(name, value);
            assert_eq!(BTreeMap::from(&parameters), map);
            assert_eq!(parameters, map.clone().into());
        }
        assert_eq!(parameters.keys().collect::<Vec<_>>(), ["", "a", "b", "c"]);
        assert_eq!((parameters.get("b"), parameters.get("d")), (Some("4"), None));
        assert!(parameters.contains_key("") && !parameters.contains_key("aa"));
        let twice: Parameters = pairs(&[("a", "1"), ("a", "2")]).into_iter().collect();
        assert_eq!((twice.len(), twice.get("a")), (1, Some("2")));
    }

    #[test]
    fn a_clone_shares_the_values_until_it_changes() {
        let first: Parameters = pairs(&[("a", "1")]).into_iter().collect();
        let mut second = first.clone();
        assert!(std::ptr::eq(first.get("a").unwrap(), second.get("a").unwrap()));
        second.set_encoding("a", "{}");
        second.insert("b".to_owned(), "2".to_owned());
        assert_eq!((first.len(), first.get("a"), first.encoding("a")), (1, Some("1"), None));
    }

    #[test]
    fn names_are_sorted_and_deduplicated() {
        let names: Names = ["b", "a", "b"].map(str::to_owned).into_iter().collect();
        assert_eq!(names.iter().collect::<Vec<_>>(), ["a", "b"]);
        assert!(names.contains("b") && !names.contains("c"));
    }
}
