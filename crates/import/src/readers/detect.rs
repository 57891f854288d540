//! Detects input that belongs to a different scheduler.

use stint_declare::foreign;

use crate::options::Tool;

/// Describes the input and the command that imports it, if it is clearly not for `tool`.
pub(crate) fn wrong_tool(tool: Tool, text: &str) -> Option<&'static str> {
    if text.lines().any(|line| line.starts_with("[actions.") || line.starts_with("[[actions.")) {
        return Some("already a stint declarations file");
    }
    let found = foreign(text)?;
    (found.import != Some(tool.name())).then_some(found.words)
}
