//! Programs written against the client crate of 0.4.0 or a later release still compile.
//!
//! Each module uses every public function, message field and enum variant of one release, as far as the crate's
//! compatibility rules allow. The script `client-api` generates them from that release's sources. Never edit one to
//! make it compile: change the crate back.

#![allow(clippy::all, clippy::pedantic, clippy::wildcard_enum_match_arm, reason = "generated")]
#![allow(dead_code, unused_imports, unused_qualifications, reason = "generated, and only compiled")]

#[rustfmt::skip]
mod release_c6ed6ae7;
