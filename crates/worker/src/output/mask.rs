//! Replaces the credentials in a run's secrets with `***` before its output or failure reason leaves the worker, and
//! detects them in its result.
//!
//! This guards against accidents such as `set -x`. A job that wants to reveal a secret still can. Masking a harmless
//! text costs little, but rejecting a result fails a job. So a result is not rejected for a text that is likely to be
//! there by chance.

mod credentials;
mod decode;
mod forms;
mod keys;
mod pairs;

use std::cmp::Reverse;
use std::io::{self, Read};
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use aho_corasick::{AhoCorasick, AhoCorasickKind};
use stint_core::limits::VARIABLE_BYTES_MAX;
use stint_core::{Exit, ExitCause};

use crate::handover::format::HeldBytes;
use crate::limits::{
    DERIVED_SECRET_BYTES_MIN, DIRECT_SEARCH_BYTES_MAX, DISTINCT_SECRET_BYTES_MIN, READ_BYTES,
};
use credentials::Kind;
use decode::Decoded;

/// The text that replaces a secret. It is shorter than any pattern, so masking never makes a text longer.
const REPLACEMENT: &[u8] = b"***";

/// The secrets of one run. The default has none, and changes nothing.
#[derive(Clone, Default, derive_more::Debug)]
#[debug("Mask")]
pub(crate) struct Mask(Option<Arc<Patterns>>);

struct Patterns {
    secrets: Vec<String>,
    /// Every form in which a secret is recognized, in order.
    sorted: Vec<Vec<u8>>,
    /// The kind of each form in `sorted`.
    kinds: Vec<Kind>,
    longest: usize,
    /// Built for the first long text, because that costs more than a short job.
    searcher: OnceLock<AhoCorasick>,
}

impl Mask {
    pub(crate) fn new(mut secrets: Vec<String>) -> Self {
        // A longer secret cannot be passed to a process.
        secrets.retain(|secret| secret.len() <= VARIABLE_BYTES_MAX);
        let mut all = Vec::new();
        for (text, kind) in secrets.iter().flat_map(|secret| credentials::of(secret)) {
            all.extend(forms::of(&text, kind).into_iter().map(|form| (form, Reverse(kind))));
        }
        all.sort();
        all.dedup_by(|(form, _), (earlier, _)| form == earlier);
        let (sorted, kinds): (Vec<_>, _) =
            all.into_iter().map(|(form, Reverse(kind))| (form, kind)).unzip();
        Self(sorted.iter().map(Vec::len).max().map(|longest| {
            Arc::new(Patterns { secrets, sorted, kinds, longest, searcher: OnceLock::new() })
        }))
    }

    /// Returns the secrets, so that an upgrade can pass them to the upgraded executable.
    pub(crate) fn secrets(&self) -> Vec<String> {
        self.0.as_ref().map_or_default(|patterns| patterns.secrets.clone())
    }

    /// Returns whether `text` contains a credential. A short one counts only as a whole word.
    pub(crate) fn finds_credential(&self, text: &str) -> bool {
        self.0.as_ref().is_some_and(|patterns| {
            let texts = decode::interpretations(text.as_bytes(), true);
            texts.iter().any(|text| {
                patterns.credentials_in(&text.bytes).any(|at| {
                    let (before, after) = (at.start.checked_sub(1), Some(at.end));
                    let mut around =
                        [before, after].into_iter().filter_map(|at| text.bytes.get(at?));
                    !is_short(&text.bytes, at)
                        || !around.any(|byte| byte.is_ascii_alphanumeric() || *byte == b'_')
                })
            })
        })
    }

    /// Returns whether a large or binary file contains a credential. A short one would occur by chance, and is ignored.
    pub(crate) fn finds_credential_in_file(&self, mut file: impl Read) -> io::Result<bool> {
        let Some(patterns) = &self.0 else { return Ok(false) };
        let mut bytes = Vec::new();
        // The end of each part is searched twice, so the parts are much longer than any pattern.
        let part_bytes = u64::try_from(8 * READ_BYTES.max(patterns.longest)).unwrap_or(u64::MAX);
        loop {
            let is_complete = file.by_ref().take(part_bytes).read_to_end(&mut bytes)? == 0;
            let texts = decode::interpretations(&bytes, is_complete);
            let is_found = texts.iter().any(|text| {
                patterns.credentials_in(&text.bytes).any(|at| !is_short(&text.bytes, at))
            });
            if is_found || is_complete {
                return Ok(is_found);
            }
            let end = patterns.decided_end(&texts);
            bytes.drain(..end);
        }
    }

    /// Masks a complete text.
    pub(crate) fn text(&self, text: &str) -> String {
        String::from_utf8_lossy(&self.finish(HeldBytes::default(), text.as_bytes())).into_owned()
    }

    /// Masks the reason of a run that could not start, or whose result cannot be kept.
    pub(crate) fn exit(&self, mut exit: Exit) -> Exit {
        if let ExitCause::CouldNotStart(reason) | ExitCause::BadResult(reason) = &mut exit.cause {
            *reason = self.text(reason);
        }
        exit
    }

    /// Masks the next bytes of a stream, and returns those that are safe to pass on.
    pub(crate) fn push(&self, held: &mut HeldBytes, bytes: &[u8]) -> Vec<u8> {
        held.bytes.extend_from_slice(bytes);
        self.release(held, false)
    }

    /// Masks the last bytes of a stream.
    pub(crate) fn finish(&self, mut held: HeldBytes, bytes: &[u8]) -> Vec<u8> {
        held.bytes.extend_from_slice(bytes);
        self.release(&mut held, true)
    }

    /// Removes the held bytes that later ones cannot affect, and returns them masked. Overlapping secrets get one
    /// replacement.
    fn release(&self, held: &mut HeldBytes, is_complete: bool) -> Vec<u8> {
        let Some(patterns) = &self.0 else { return std::mem::take(&mut held.bytes) };
        let texts = decode::interpretations(&held.bytes, is_complete);
        let end = if is_complete { held.bytes.len() } else { patterns.decided_end(&texts) };
        let found = texts.iter().flat_map(|text| {
            patterns
                .find(&text.bytes)
                .into_iter()
                .map(|(_, at)| text.origin(at.start)..text.origin(at.end))
        });
        let mut found: Vec<_> = found.filter(|at| at.start < end).collect();
        found.sort_unstable_by_key(|range| range.start);
        let (mut masked, mut done) = (Vec::with_capacity(end), held.replaced);
        for range in found {
            if let Some(plain) = held.bytes.get(done..range.start) {
                masked.extend_from_slice(plain);
                masked.extend_from_slice(REPLACEMENT);
            }
            done = done.max(range.end);
        }
        masked.extend_from_slice(held.bytes.get(done..end).unwrap_or_default());
        held.replaced = done.saturating_sub(end);
        held.bytes.drain(..end);
        masked
    }
}

impl Patterns {
    /// Returns the positions of the matches that are not ambiguous.
    fn credentials_in(&self, bytes: &[u8]) -> impl Iterator<Item = Range<usize>> {
        let matches = self.find(bytes).into_iter();
        matches
            .filter(|(form, _)| self.kinds.get(*form) != Some(&Kind::Ambiguous))
            .map(|(_, at)| at)
    }

    /// Returns all matches, each with the index of its form.
    fn find(&self, bytes: &[u8]) -> Vec<(usize, Range<usize>)> {
        if bytes.len() <= DIRECT_SEARCH_BYTES_MAX && self.searcher.get().is_none() {
            let all = self.sorted.iter().enumerate().flat_map(|(index, form)| {
                let starts =
                    bytes.windows(form.len()).enumerate().filter(move |(_, it)| it == form);
                starts.map(move |(at, _)| (index, at..at + form.len()))
            });
            return all.collect();
        }
        let searcher = self.searcher.get_or_init(|| {
            // A DFA would take megabytes for one private key.
            let built = AhoCorasick::builder()
                .kind(Some(AhoCorasickKind::ContiguousNFA))
                .build(&self.sorted);
            built.expect("the size of an action bounds the patterns")
        });
        searcher
            .find_overlapping_iter(bytes)
            .map(|it| (it.pattern().as_usize(), it.range()))
            .collect()
    }

    /// Returns the position in the output before which no incomplete secret or escape sequence starts.
    fn decided_end(&self, texts: &[Decoded<'_>]) -> usize {
        let ends = texts
            .iter()
            .map(|text| text.origin(self.partial_match(&text.bytes).unwrap_or(text.bytes.len())));
        let end = ends.min().unwrap_or_default();
        // The kinds of sequences can be nested, so the backslash, which can precede the others, comes last.
        texts.iter().rev().fold(end, |end, text| text.boundary(end))
    }

    /// Returns the start of the longest suffix of `bytes` that could be the beginning of a pattern.
    fn partial_match(&self, bytes: &[u8]) -> Option<usize> {
        (bytes.len().saturating_sub(self.longest)..bytes.len()).find(|&start| {
            let suffix = bytes.get(start..).unwrap_or_default();
            let next = self.sorted.partition_point(|pattern| pattern.as_slice() <= suffix);
            self.sorted.get(next).is_some_and(|pattern| pattern.starts_with(suffix))
        })
    }
}

/// Returns whether the credential `at` a position could also be a part of an ordinary word, a number or random data.
fn is_short(bytes: &[u8], at: Range<usize>) -> bool {
    let found = bytes.get(at).unwrap_or_default();
    let is_plain =
        found.iter().all(u8::is_ascii_alphabetic) || found.iter().all(u8::is_ascii_digit);
    found.len() < if is_plain { DERIVED_SECRET_BYTES_MIN } else { DISTINCT_SECRET_BYTES_MIN }
}

#[cfg(test)]
mod tests {
    use base64::prelude::*;

    use super::*;

    fn mask(secrets: &[&str]) -> Mask {
        Mask::new(secrets.iter().map(|&secret| secret.to_owned()).collect())
    }

    #[test]
    fn masking_is_independent_of_read_size() {
        for (secrets, text, expected) in [
            (&["hunter2"][..], "hunhunter2 hunter hunter2hunter2 hun", "hun*** hunter ****** hun"),
            (&["abcd", "cdefgh"], "abcdefgh abcdef cdefgh", "*** ***ef ***"),
            (&["pass", "password"], "password passwor pass", "*** ***wor ***"),
            (&["aaaa"], "aaa aaaaaaaaa.", "aaa ***."),
            (&["first\n}\n  last\n"], "first\n}\n  last\n> last }", "***\n> *** }"),
            (&["it's \"é\""], r#"'it'\''s "é"' "it's \"é\"""#, r#"'***' "***""#),
            (&["", "abc"], "abc", "abc"),
        ] {
            assert_masks(secrets, text, expected);
        }
    }

    #[track_caller]
    fn assert_masks(secrets: &[&str], text: &str, expected: &str) {
        let mask = mask(secrets);
        assert_eq!(mask.text(text), expected);
        for size in 1..=text.len() {
            let (mut held, mut masked) = (HeldBytes::default(), Vec::new());
            for read in text.as_bytes().chunks(size) {
                masked.extend(mask.push(&mut held, read));
            }
            masked.extend(mask.finish(held, &[]));
            assert_eq!(String::from_utf8_lossy(&masked), expected, "reads of {size} bytes");
        }
    }

    #[test]
    fn escaped_secrets_are_masked() {
        let secret = r#"m&de up/pä'ss+"w\😀"#;
        for (encoder, text) in [
            ("Python json.dumps", r#"m&de up/p\u00e4'ss+\"w\\\ud83d\ude00"#),
            ("Python repr", r#"m&de up/pä\'ss+"w\\😀"#),
            ("Python ascii", r#"m&de up/p\xe4\'ss+"w\\\U0001f600"#),
            ("Python bytes", r#"m&de up/p\xc3\xa4\'ss+"w\\\xf0\x9f\x98\x80"#),
            ("JSON in JSON", r#"m&de up/p\\u00e4'ss+\\\"w\\\\\\ud83d\\ude00"#),
            ("Go", r#"m\u0026de up/pä'ss+\"w\\😀"#),
            ("PHP", r#"m&de up\/p\u00e4'ss+\"w\\\ud83d\ude00"#),
            (".NET", r"m\u0026de up/p\u00E4\u0027ss\u002B\u0022w\\\uD83D\uDE00"),
            ("Rust", r#"m&de up/p\u{e4}\'ss+\"w\\\u{1f600}"#),
            ("bash", r#"m&de up/p\303\244\'ss+"w\\\360\237\230\200"#),
            ("shlex", r#"m&de up/pä'"'"'ss+"w\😀"#),
            ("URL", "m%26de%20up/p%C3%A4%27ss%2B%22w%5C%F0%9F%98%80"),
            ("form", "m%26de+up%2fp%c3%a4%27ss%2b%22w%5c%f0%9f%98%80"),
            ("HTML", r"m&amp;de up/pä&#x27;ss+&quot;w\😀"),
            ("base64", "bSZkZSB1cC9ww6Qnc3MrIndc8J+YgA=="),
            ("echo | base64", "bSZkZSB1cC9ww6Qnc3MrIndc8J+YgAo="),
        ] {
            let line = |text: &str| format!(r"{encoder} 5% \\\\{text} &x \u12");
            assert_masks(&[secret], &line(text), &line("***"));
        }
    }

    #[test]
    fn base64_is_masked_at_every_offset() {
        let secret = "made-up???>>>password";
        for (user, expected) in
            [("me:", "bWU6***"), ("ann:", "YW5uOm***A=="), ("dora:", "ZG9yYTp***Q=")]
        {
            for engine in [BASE64_STANDARD, BASE64_URL_SAFE] {
                assert_masks(&[secret], &engine.encode(format!("{user}{secret}")), expected);
            }
        }
    }

    #[test]
    fn wrapped_base64_of_a_large_secret_is_masked() {
        let secret = (1000..3000).map(|number| number.to_string()).collect::<Vec<_>>().join(",");
        let (mask, encoded) = (mask(&[&secret]), BASE64_STANDARD.encode(&secret));
        for line in encoded.as_bytes().chunks(76) {
            assert_eq!(mask.finish(HeldBytes::default(), line), b"***");
        }
    }

    #[test]
    fn string_values_of_a_json_secret_are_masked() {
        let secret =
            r#"{"stage": "prod", "Password": "h\u00e4t2", "all": [{"pem": "line one\nline two"}]}"#;
        assert_masks(&[secret], "stage prod hät2 h%C3%A4t2 line two", "stage prod *** *** ***");
    }

    #[test]
    fn a_short_credential_counts_only_as_a_whole_word() {
        let mask = mask(&["4821", "plum", "hunter2"]);
        for text in ["4821", "pin: 4821.", r"a\nplum", "%3Aplum%40", "-phunter2"] {
            assert!(mask.finds_credential(text), "{text}");
        }
        for text in ["148210", "plumber", "plum_orders"] {
            assert!(!mask.finds_credential(text), "{text}");
        }
    }

    #[test]
    fn a_credential_is_found_across_the_parts_of_a_file() {
        let (mask, encoded) = (mask(&["4821", "made up"]), b"made%20up");
        for before in 0..=encoded.len() {
            let file = [&vec![0xff; 8 * READ_BYTES - before], encoded.as_slice()].concat();
            assert!(mask.finds_credential_in_file(file.as_slice()).unwrap(), "{before}");
        }
        assert!(!mask.finds_credential_in_file(b"\xff,4821,made".as_slice()).unwrap());
    }

    #[test]
    fn a_complete_line_with_escapes_is_not_held() {
        let line = b"100% a&b C:\\users \\\n";
        assert_eq!(mask(&["hunter2"]).push(&mut HeldBytes::default(), line), line);
    }

    #[test]
    fn only_a_possible_secret_prefix_is_buffered() {
        let (mask, mut held) = (mask(&["hunter2"]), HeldBytes::default());
        assert_eq!(mask.push(&mut held, b"Password: "), b"Password: ");
        assert_eq!(mask.push(&mut held, b"is hunt"), b"is ");
        assert_eq!(mask.push(&mut held, b"er2"), b"***");
    }
}
