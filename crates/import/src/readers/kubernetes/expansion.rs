//! `$(NAME)` in the command, arguments and variables of a container.

use std::collections::BTreeMap;

use crate::limits::EXPANSION_BYTES_MAX;

/// The variables of one container that have been read so far.
#[derive(Debug, Default)]
pub(super) struct Expansion {
    pub(super) values: BTreeMap<String, String>,
    /// The total size of the substituted values.
    bytes: usize,
}

impl Expansion {
    /// Replaces `$(NAME)` with its value and `$$` with `$`. A reference to an unknown name stays as it is.
    pub(super) fn expand(&mut self, text: &str) -> Result<String, String> {
        let mut expanded = String::new();
        let mut rest = text;
        // Avoids searching for a `)` that does not exist.
        let tail_bytes = text.rsplit(')').next().map_or(0, str::len);
        while let Some((before, after)) = rest.split_once('$') {
            expanded.push_str(before);
            let inner = after.strip_prefix('(').filter(|inner| inner.len() > tail_bytes);
            let Some((name, after)) = inner.and_then(|inner| inner.split_once(')')) else {
                expanded.push('$');
                rest = after.strip_prefix('$').unwrap_or(after);
                continue;
            };
            rest = after;
            let Some(value) = self.values.get(name) else {
                expanded.extend(["$(", name, ")"]);
                continue;
            };
            self.bytes += value.len();
            if self.bytes > EXPANSION_BYTES_MAX {
                let limit = EXPANSION_BYTES_MAX >> 20;
                return Err(format!("variables expand to more than the limit of {limit} MiB"));
            }
            expanded.push_str(value);
        }
        expanded.push_str(rest);
        Ok(expanded)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_are_expanded_once_from_left_to_right() {
        let values = [("A", "$(B)"), ("B", "b")].map(|(name, value)| (name.into(), value.into()));
        let mut expansion = Expansion { values: values.into(), bytes: 0 };
        for (text, expanded) in [
            ("$(A)$(B)", "$(B)b"),
            ("$$(B) $$$(B)", "$(B) $b"),
            ("$(C $$) $B ${B} 5$$ $", "$(C $$) $B ${B} 5$ $"),
            ("$(B $$", "$(B $"),
        ] {
            assert_eq!(expansion.expand(text).as_deref(), Ok(expanded), "{text}");
        }
    }
}
