//! Parses YAML and JSON into values that keep their line numbers and comments.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use saphyr_parser::{Event, Parser, ScalarStyle, Span};

use crate::limits::{ALIAS_BYTES_MAX, DEPTH_MAX, NODES_MAX};
use crate::options::InputFile;

mod comments;
pub(crate) use comments::Comments;

/// A value and the lines that it spans.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Node {
    pub(crate) first: usize,
    pub(crate) last: usize,
    pub(crate) content: Content,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum Content {
    /// `null`, `~` or a missing value.
    #[default]
    None,
    Text(String),
    List(Vec<Node>),
    Map(Vec<(Name, Node)>),
}

/// A map key and its line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Name {
    pub(crate) text: String,
    pub(crate) line: usize,
}

impl Node {
    /// Removes and returns a field. The fields that remain at the end are the unsupported ones.
    pub(crate) fn take(&mut self, name: &str) -> Option<Self> {
        let Content::Map(all) = &mut self.content else { return None };
        let at = all.iter().position(|(found, _)| found.text == name)?;
        let (name, mut node) = all.remove(at);
        node.first = name.line;
        Some(node).filter(|node| node.content != Content::None)
    }

    /// Removes a scalar field and returns it with its line. Lists and maps stay in place.
    pub(crate) fn take_text(&mut self, name: &str) -> Option<(String, usize)> {
        let Content::Map(all) = &self.content else { return None };
        let (_, node) = all.iter().find(|(found, _)| found.text == name)?;
        if !matches!(node.content, Content::Text(_) | Content::None) {
            return None;
        }
        let node = self.take(name)?;
        let line = node.first;
        node.into_text().map(|text| (text, line))
    }

    /// Removes a field with a whole number, which may be written like `2.0`, and returns it with its line.
    pub(crate) fn take_number(
        &mut self,
        name: &str,
        source: &InputFile,
    ) -> Result<Option<(u64, usize)>, String> {
        let Some((text, line)) = self.take_text(name) else { return Ok(None) };
        let place = source.lines(line, line);
        let number = text.strip_suffix(".0").unwrap_or(&text).parse();
        Ok(Some((
            number.map_err(|_| format!("{place}: {name}: \"{text}\" is not a number"))?,
            line,
        )))
    }

    /// Returns a scalar field without removing it.
    pub(crate) fn get_text(&self, name: &str) -> Option<&str> {
        let Content::Map(all) = &self.content else { return None };
        all.iter().find(|(found, _)| found.text == name)?.1.as_text()
    }

    /// Returns a field without removing it.
    pub(crate) fn get_mut(&mut self, name: &str) -> Option<&mut Self> {
        let Content::Map(all) = &mut self.content else { return None };
        all.iter_mut().find(|(found, _)| found.text == name).map(|(_, node)| node)
    }

    /// Returns the entries of a map field without removing it, if all its values are scalars.
    pub(crate) fn get_text_map(&self, name: &str) -> Option<Vec<(&str, &str)>> {
        let Content::Map(all) = &self.content else { return None };
        let (_, table) = all.iter().find(|(found, _)| found.text == name)?;
        let Content::Map(pairs) = &table.content else { return None };
        pairs.iter().map(|(name, value)| Some((name.text.as_str(), value.as_text()?))).collect()
    }

    pub(crate) fn into_text(self) -> Option<String> {
        match self.content {
            Content::Text(text) => Some(text),
            Content::None | Content::List(_) | Content::Map(_) => None,
        }
    }

    pub(crate) fn as_text(&self) -> Option<&str> {
        match &self.content {
            Content::Text(text) => Some(text),
            Content::None | Content::List(_) | Content::Map(_) => None,
        }
    }

    pub(crate) fn into_list(self) -> Vec<Self> {
        match self.content {
            Content::List(all) => all,
            Content::None => Vec::new(),
            Content::Text(_) | Content::Map(_) => vec![self],
        }
    }

    /// Returns the scalars of a list. A single scalar counts as a list of one.
    pub(crate) fn into_texts(self) -> Vec<String> {
        self.into_list().into_iter().filter_map(Self::into_text).collect()
    }

    pub(crate) fn into_pairs(self) -> Vec<(Name, Self)> {
        match self.content {
            Content::Map(all) => all,
            Content::None | Content::Text(_) | Content::List(_) => Vec::new(),
        }
    }

    /// Returns whether the value is neither `null` nor empty.
    pub(crate) fn has_content(&self) -> bool {
        match &self.content {
            Content::None => false,
            Content::Text(text) => !text.is_empty(),
            Content::List(all) => !all.is_empty(),
            Content::Map(all) => !all.is_empty(),
        }
    }

    /// Describes this field for a warning: its name, its lines, and its value if that fits on one short line.
    pub(crate) fn describe(&self, name: &Name, source: &InputFile) -> String {
        const CHARS_MAX: usize = 60;
        let is_short = |text: &&str| text.chars().count() <= CHARS_MAX && !text.contains('\n');
        let shown = self.as_text().filter(is_short).map_or_default(|text| format!(": {text}"));
        format!("{}{shown} ({})", name.text, source.lines(name.line, self.last))
    }

    /// Returns the value's size in memory and its nesting depth.
    fn measure(&self) -> (usize, usize) {
        let own = size_of::<(Name, Self)>();
        let add = |(bytes, levels): (usize, usize), name: &str, node: &Self| {
            let (more, below) = node.measure();
            (bytes + name.len() + more, levels.max(below + 1))
        };
        match &self.content {
            Content::None => (own, 0),
            Content::Text(text) => (own + text.len(), 0),
            Content::List(all) => all.iter().fold((own, 1), |sum, node| add(sum, "", node)),
            Content::Map(all) => {
                all.iter().fold((own, 1), |sum, (name, node)| add(sum, &name.text, node))
            }
        }
    }
}

/// A list or map that is still being parsed.
struct Open {
    node: Node,
    anchor: usize,
    /// The key of the next value.
    name: Option<Name>,
    /// Whether it uses flow style, and so ends at a bracket instead of at its last value.
    is_flow: bool,
}

/// The parser state.
#[derive(Default)]
struct ParserState {
    documents: Vec<Node>,
    open: Vec<Open>,
    anchors: BTreeMap<usize, Node>,
    count: usize,
    /// The memory of all copies made for anchors and aliases.
    alias_bytes: usize,
    /// The number of lines before the text being parsed.
    before: usize,
    /// The line ranges of multi-line scalars, in which `#` does not start a comment.
    texts: Vec<(usize, usize)>,
}

/// Parses all documents and comments in `text`. Accepts concatenated JSON objects, as `jq -c` prints them.
///
/// # Errors
/// Returns the line and the error message.
pub(crate) fn documents(text: &str) -> Result<(Vec<Node>, Comments), (usize, String)> {
    let is_json = text.trim_start().starts_with(['{', '[']);
    let plain = if is_json { decode_surrogate_pairs(text) } else { Cow::Borrowed(text) };
    let mut reading = ParserState::default();
    let mut rest: &str = &plain;
    while let Err((at, error)) = reading.read(rest) {
        let next = rest.char_indices().nth(at).and_then(|(at, _)| rest.split_at_checked(at));
        match next {
            Some((before, after))
                if is_json
                    && reading.open.is_empty()
                    && !before.is_empty()
                    && after.starts_with('{') =>
            {
                reading.before += before.matches('\n').count();
                rest = after;
            }
            Some(_) | None => return Err(error),
        }
    }
    let comments = Comments::of(&plain, &reading.texts);
    Ok((reading.documents, comments))
}

impl ParserState {
    /// Parses `text`. An error holds the character offset, the line and the message.
    fn read(&mut self, text: &str) -> Result<(), (usize, (usize, String))> {
        let mut parser = Parser::new_from_str(text);
        while let Some(event) = parser.next_event() {
            let (event, span) = event.map_err(|error| {
                let line = self.before + error.marker().line();
                (error.marker().index(), (line, error.info().to_owned()))
            })?;
            let line = self.before + span.start.line();
            self.event(event, span).map_err(|what| (usize::MAX, (line, what)))?;
        }
        Ok(())
    }

    fn event(&mut self, event: Event<'_>, span: Span) -> Result<(), String> {
        let first = self.before + span.start.line();
        let node = |content| Node { first, last: first, content };
        let open = |content, anchor| Open {
            node: node(content),
            anchor,
            name: None,
            is_flow: !span.is_empty(),
        };
        match event {
            Event::Scalar(text, style, anchor, _) => {
                let last = self.last_line(&text, style, span);
                let is_plain = style == ScalarStyle::Plain;
                let is_none = is_plain && matches!(&*text, "" | "~" | "null" | "Null" | "NULL");
                let content =
                    if is_none { Content::None } else { Content::Text(text.into_owned()) };
                self.add(Node { first, last, content }, anchor)
            }
            Event::SequenceStart(anchor, _) => self.begin(open(Content::List(Vec::new()), anchor)),
            Event::MappingStart(anchor, _) => self.begin(open(Content::Map(Vec::new()), anchor)),
            Event::SequenceEnd | Event::MappingEnd => {
                let Some(Open { mut node, anchor, is_flow, .. }) = self.open.pop() else {
                    return Ok(());
                };
                if is_flow {
                    node.last = first;
                }
                merge(&mut node);
                self.add(node, anchor)
            }
            Event::Alias(anchor) => {
                let node = self.anchors.get(&anchor).ok_or("an alias refers to itself")?;
                let mut node = copy(node, self.open.len(), &mut self.alias_bytes)?;
                (node.first, node.last) = (first, first);
                self.add(node, 0)
            }
            Event::Nothing
            | Event::StreamStart
            | Event::StreamEnd
            | Event::DocumentStart(_)
            | Event::DocumentEnd => Ok(()),
        }
    }

    /// Returns the last line of a scalar, and records its lines so that a `#` in them is not taken for a
    /// comment.
    fn last_line(&mut self, text: &str, style: ScalarStyle, span: Span) -> usize {
        let first = self.before + span.start.line();
        let last = match style {
            ScalarStyle::Literal => first + text.lines().count().max(1),
            // The span ends where the next value begins.
            ScalarStyle::Folded => (self.before + span.end.line() - 1).max(first + 1),
            // The span includes whitespace and comments after the closing quote.
            ScalarStyle::Plain | ScalarStyle::SingleQuoted | ScalarStyle::DoubleQuoted => {
                self.before + span.end.line()
            }
        };
        if last > first {
            self.texts.push((first + 1, last));
        }
        last
    }

    fn begin(&mut self, open: Open) -> Result<(), String> {
        if self.open.len() >= DEPTH_MAX {
            return Err(too_deep());
        }
        self.open.push(open);
        Ok(())
    }

    fn add(&mut self, node: Node, anchor: usize) -> Result<(), String> {
        self.count += 1;
        if self.count > NODES_MAX {
            return Err(format!("the file exceeds the limit of {NODES_MAX} values: split it"));
        }
        if anchor != 0 {
            self.anchors.insert(anchor, copy(&node, 0, &mut self.alias_bytes)?);
        }
        let Some(parent) = self.open.last_mut() else {
            self.documents.push(node);
            return Ok(());
        };
        parent.node.last = parent.node.last.max(node.last);
        match (&mut parent.node.content, parent.name.take()) {
            (Content::List(all), _) => all.push(node),
            (Content::Map(all), Some(name)) => all.push((name, node)),
            (Content::Map(_), None) => {
                let line = node.first;
                parent.name = Some(Name { text: node.into_text().unwrap_or_default(), line });
            }
            (Content::None | Content::Text(_), _) => {}
        }
        Ok(())
    }
}

/// Copies a value for an anchor or an alias inside `depth` other values, and adds its memory to `bytes`.
fn copy(node: &Node, depth: usize, bytes: &mut usize) -> Result<Node, String> {
    let (size, levels) = node.measure();
    *bytes += size;
    if *bytes > ALIAS_BYTES_MAX {
        let limit = ALIAS_BYTES_MAX >> 20;
        return Err(format!(
            "anchors and aliases expand to more than the limit of {limit} MiB: use fewer of them"
        ));
    }
    if depth + levels > DEPTH_MAX {
        return Err(too_deep());
    }
    Ok(node.clone())
}

fn too_deep() -> String {
    format!("values are nested deeper than the limit of {DEPTH_MAX} levels, counting aliases")
}

/// Resolves a merge key: `<<: *defaults` adds the entries of another map that this one lacks.
fn merge(node: &mut Node) {
    let Some(merged) = node.take("<<") else { return };
    let Content::Map(all) = &mut node.content else { return };
    let mut names: BTreeSet<_> = all.iter().map(|(name, _)| name.text.clone()).collect();
    for (name, value) in merged.into_list().into_iter().flat_map(Node::into_pairs) {
        if names.insert(name.text.clone()) {
            all.push((name, value));
        }
    }
}

/// Decodes JSON surrogate pairs, which YAML does not support.
fn decode_surrogate_pairs(json: &str) -> Cow<'_, str> {
    if !json.contains("\\ud") && !json.contains("\\uD") {
        return Cow::Borrowed(json);
    }
    let mut whole = String::with_capacity(json.len());
    let mut rest = json;
    while let Some(at) = rest.find('\\') {
        let (before, escape) = rest.split_at(at);
        whole.push_str(before);
        let pair_text = escape.split_at_checked(12);
        if let Some((character, after)) =
            pair_text.and_then(|(two, after)| Some((decode_surrogate_pair(two)?, after)))
        {
            whole.push(character);
            rest = after;
        } else {
            let length = escape.chars().take(2).map(char::len_utf8).sum();
            let (now, after) = escape.split_at_checked(length).unwrap_or((escape, ""));
            whole.push_str(now);
            rest = after;
        }
    }
    whole.push_str(rest);
    Cow::Owned(whole)
}

fn decode_surrogate_pair(pair_text: &str) -> Option<char> {
    let unit = |text: &str| u16::from_str_radix(text.strip_prefix("\\u")?, 16).ok();
    let (first, second) = pair_text.split_at_checked(6)?;
    let first = unit(first).filter(|first| (0xd800..0xdc00).contains(first))?;
    char::decode_utf16([first, unit(second)?]).next()?.ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_keep_their_line_numbers() {
        let text = "a: 1\nb:\n  - x\n  - |\n    one # no comment\n    two\nc: {d: [1,\n  2]}\n---\ne: null\n";
        let (mut all, _) = documents(text).unwrap();
        assert_eq!(all.len(), 2);
        let b = all[0].take("b").unwrap();
        assert_eq!((b.first, b.last), (2, 6));
        assert_eq!(b.into_texts(), ["x", "one # no comment\ntwo\n"]);
        let c = all[0].take("c").unwrap();
        assert_eq!((c.first, c.last), (7, 8));
        assert_eq!(all[1].take("e"), None);
    }

    #[test]
    fn parses_surrogate_pairs_and_concatenated_json() {
        let text =
            "{\"a\": \"\\ud83d\\ude00 \\\\ud83d \\/\",\n\t\"b\": {\"c\": \"\"}}\n{\"a\": \"2\"}";
        let (mut all, _) = documents(text).unwrap();
        assert_eq!(all[0].take_text("a"), Some(("😀 \\ud83d /".to_owned(), 1)));
        assert_eq!(all[1].take_text("a"), Some(("2".to_owned(), 3)));
    }

    #[test]
    fn aliases_are_expanded_within_limits() {
        let (mut all, _) = documents("a: &x {b: 1}\nc:\n  <<: *x\n  d: 2\n").unwrap();
        let names: Vec<_> =
            all[0].take("c").unwrap().into_pairs().into_iter().map(|(n, _)| n.text).collect();
        assert_eq!(names, ["d", "b"]);
        let mut bomb = String::from("a0: &a0 [1,1,1,1,1,1,1,1,1,1]\n");
        for i in 1..10 {
            let one = format!("*a{}", i - 1);
            bomb.extend([
                "a",
                &i.to_string(),
                ": &a",
                &i.to_string(),
                " [",
                &vec![one; 10].join(","),
                "]\n",
            ]);
        }
        assert!(documents(&bomb).is_err());
        assert!(documents(&"[".repeat(10_000)).is_err());
    }
}
