//! The web page that replicas serve: its HTML frame, JavaScript modules and style sheet.
//!
//! This crate knows nothing about clusters or HTTP. The gateway serves each [`Asset`] unchanged and fills in
//! a [`Frame`] with the signed-in user and their permissions. The modules fetch everything else from the
//! public API, except for the editor's colors, which come from [`highlight()`].
//!
//! Start at [`Page`], the list of pages, then read `assets/frame.js`, which every page loads.
#![deny(missing_docs)]

mod asset;
mod frame;
mod highlight;
mod page;

pub use asset::{Asset, VERSION};
pub use frame::{ConfirmTerminal, Frame, Login, Message, Notice};
pub use highlight::{HIGHLIGHTED_BYTES_MAX, Token, highlight};
pub use page::Page;
