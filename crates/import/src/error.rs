//! The error type of this crate.

use thiserror::Error;

use crate::options::Tool;

/// An error that prevents an import.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum Error {
    /// The input belongs to a different scheduler.
    #[error("`stint import {tool}` cannot read this input: it is {found}")]
    Other {
        /// The scheduler that the user named.
        tool: Tool,
        /// A description of the input and of the command that imports it.
        found: &'static str,
    },
    /// The input is invalid. Each message names a line and suggests a fix.
    #[error("{}", .0.join("\n"))]
    Invalid(Vec<String>),
}
